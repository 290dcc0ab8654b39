//! The tables and the answer of a load test.

use rumormill_results::{
    Bottleneck, LimitCause, LoadResult, Status, Summary,
    format::{distinct, time, write_rate, writes_per_second},
    metric,
    text::list,
    units,
};

use super::{Block, Cell, Detail, Fact, Priority, Table, Tone};

/// With more tests, a title names only the extremes.
const MAX_NAMED_TESTS: usize = 3;

/// Several tests are compared in one table, and list their steps only on request.
pub(super) fn blocks(summary: &Summary, detail: Detail) -> Vec<Block> {
    if let [test] = summary.load_tests() {
        // The title only gives a rate that can be taken at face value.
        let doubtful = (!test.is_comparable && test.sustained > 0.0).then(|| Block::Table(table(summary)));
        return doubtful.into_iter().chain(steps(summary, 0)).collect();
    }

    let causes = summary
        .load_tests()
        .iter()
        .filter_map(|test| Some(Fact::new(test.name(), format!("bottleneck: {}", bottleneck(test)?))));
    let mut blocks = vec![Block::Table(table(summary)), Block::Facts(causes.collect())];
    if detail == Detail::AllMetrics {
        blocks.extend(all_steps(summary));
    }
    blocks
}

pub(crate) fn all_steps(summary: &Summary) -> impl Iterator<Item = Block> {
    summary.load_tests().iter().enumerate().flat_map(|(index, test)| {
        [vec![Block::Facts(vec![Fact::new("steps of", test.name())])], steps(summary, index)].concat()
    })
}

/// Each test at its sustained rate.
fn table(summary: &Summary) -> Table {
    let tests = summary.load_tests().iter();
    let names = tests.clone().map(|test| {
        (&test.point, test.variant.as_str(), summary.reported_step(test).and_then(|row| row.cluster()))
    });
    let mut table = Table::with_variants(summary, &Vec::from_iter(names));

    let rates = tests.clone().map(|test| match test.is_conclusive() {
        true => Some(test.show_sustained()),
        false => (test.sustained > 0.0).then(|| test.show_sustained() + " !"),
    });
    table.column(["sustained", "writes/s"], rates);
    let highest =
        tests.clone().map(|test| (test.highest_passing > 0.0).then(|| write_rate(test.highest_passing)));
    table.column(["highest", "passing"], highest);

    let passing =
        tests.clone().map(|test| summary.reported_step(test).filter(|row| row.status == Status::Pass));
    for metric in [metric::CONVERGENCE_P99, metric::BANDWIDTH, metric::DELIVERIES_PER_CPU] {
        table.ranked_column(
            Priority::High,
            metric.heading(),
            passing.clone().map(|row| Cell::of(summary, row?, metric)),
        );
    }
    for (line, test) in table.rows.iter_mut().zip(tests) {
        line.tone = Some(Tone::from_passed(test.status == Status::Pass));
    }
    table
}

/// The last step at each rate of the test with this index, and every reason why one failed.
fn steps(summary: &Summary, test: usize) -> Vec<Block> {
    let (steps, rows): (Vec<_>, Vec<_>) = summary.steps_by_rate(test).into_iter().unzip();
    let mut table = Table::with_labels("offered/s", steps.iter().map(|step| write_rate(step.rate)));

    let durations = rows.iter().map(|row| Some(time(row.cluster()?.measured_seconds)));
    table.ranked_column(Priority::High, ["", "duration"], durations);
    let resources = [metric::BANDWIDTH, metric::UPLINK, metric::DOWNLINK];
    for metric in [metric::DELIVERED, metric::CONVERGENCE_P99].into_iter().chain(resources) {
        table.ranked_column(
            Priority::High,
            metric.heading(),
            rows.iter().map(|row| Cell::of(summary, row, metric)),
        );
    }
    let cpus = steps.iter().map(|step| step.cpu_utilization.map(units::percent));
    table.ranked_column(Priority::High, ["busiest", "CPU"], cpus);
    for metric in metric::DATA_LOSSES
        .into_iter()
        .filter(|&metric| summary.rows.iter().any(|row| row.metrics.count(metric) > 0))
    {
        table.ranked_column(
            Priority::Threshold,
            metric.heading(),
            rows.iter().map(|row| Cell::of(summary, row, metric)),
        );
    }

    let mut reasons = Vec::new();
    for (line, step) in table.rows.iter_mut().zip(steps) {
        let rate = writes_per_second(step.rate);
        line.tone = Some(Tone::from_passed(step.has_passed()));
        line.is_best =
            summary.load_tests()[test].confirmed && summary.load_tests()[test].sustained == step.rate;
        if !step.has_passed() {
            reasons.push(Fact::new(format!("fails at {rate}"), step.problems.join("; ")));
        } else if step.rate > summary.load_tests()[test].highest_passing {
            line.tone = Some(Tone::Warning);
            reasons.push(Fact::new(format!("unsure at {rate}"), "passed, but too briefly to count"));
        }
    }
    vec![Block::Table(table), Block::Facts(reasons)]
}

/// What a step has to do to pass.
pub(super) fn criteria(summary: &Summary) -> String {
    let limits = summary.load_tests().iter().filter_map(|test| test.convergence_limit).map(|limit| {
        let origin = if limit > 1.0 { " (twice the slowest p99 at a light load)" } else { "" };
        format!("{} ≤ {}{origin}", metric::CONVERGENCE_P99, time(limit))
    });
    let own = summary.load_tests().iter().flat_map(|test| test.step_thresholds.iter().cloned());
    distinct(limits.chain(own).chain(["no backlog grows".to_owned()])).join(", ")
}

/// The title, if the tests have rates that can be taken at face value.
pub(crate) fn answer(summary: &Summary, nodes: &str) -> Option<String> {
    match summary.load_tests() {
        all if all.iter().all(|test| test.sustained == 0.0) => {
            Some(format!("No write rate passes on {nodes} nodes"))
        }
        all if all.iter().any(|test| test.sustained > 0.0 && !test.is_comparable) => None,
        [test] => {
            let limit = match (&test.cause, test.limited_by) {
                (Some(LimitCause::Resource { resource, .. }), _) => format!(", limited by the {resource}"),
                (_, Bottleneck::None | Bottleneck::Unknown) => String::new(),
                (_, other) => format!(", limited by the {other}"),
            };
            let duration = time(summary.reported_step(test)?.cluster()?.measured_seconds);
            Some(format!("{nodes} nodes sustain {} for {duration}{limit}", sustained(test)))
        }
        all => {
            let parameters = summary.parameters();
            let name = |test: &LoadResult| {
                let settings = Vec::from_iter(parameters.iter().map(|axis| axis.phrase(&test.point)));
                let with = if settings.is_empty() { "" } else { " with " };
                format!("{}{with}{}", test.variant, list(&settings))
            };
            if all.len() <= MAX_NAMED_TESTS && parameters.len() <= 1 {
                let claims = all.iter().map(|test| match test.sustained {
                    0.0 => format!("no rate passes for {}", name(test)),
                    _ => format!("{} sustains {}", name(test), sustained(test)),
                });
                return Some(format!("At {nodes} nodes, {}", list(&Vec::from_iter(claims))));
            }

            let by_rate =
                |left: &&LoadResult, right: &&LoadResult| left.sustained.total_cmp(&right.sustained);
            let [low, high] = [all.iter().min_by(by_rate)?, all.iter().max_by(by_rate)?];
            let [low, high] = [low, high].map(|test| format!("{} for {}", sustained(test), name(test)));
            Some(format!("The {} tests range from {low} to {high}", all.len()))
        }
    }
}

fn sustained(test: &LoadResult) -> String {
    if test.sustained == 0.0 {
        return "no passing rate".to_owned();
    }
    let bound = if test.is_lower_bound() { "at least " } else { "" };
    format!("{bound}{}", writes_per_second(test.sustained))
}

/// The margin and the bottleneck of a single test.
pub(crate) fn remark(test: &LoadResult) -> Option<String> {
    let mut text = format!("Bottleneck of {}: {}.", test.variant, bottleneck(test)?);
    if test.confirmed && test.highest_passing > test.sustained {
        let highest = writes_per_second(test.highest_passing);
        text += &format!(" The sustained rate leaves a margin below {highest}, the highest that passed.");
    }
    Some(text)
}

fn bottleneck(test: &LoadResult) -> Option<String> {
    let cause = test.cause.as_ref().map_or("none up to --max-rate".to_owned(), LimitCause::to_string);
    test.status.is_valid().then_some(cause)
}
