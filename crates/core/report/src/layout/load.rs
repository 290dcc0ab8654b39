//! The tables of a load test.

use itertools::Itertools;
use rumormill_results::{
    GrowingState, LimitCause, Row, Status, Summary, metric,
    units::{self, short_bytes, time, write_rate, writes_per_second},
};

use super::{Block, Cell, Detail, Fact, Priority, Table, Tone};
use crate::{format::range, link::row_links};

const STATE_HEADING: [&str; 2] = ["cluster", "state"];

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
        .filter_map(|test| Some(Fact::new(test.name(), format!("bottleneck: {}", test.show_bottleneck()?))));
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
        tests.clone().map(|test| (test.highest_passing > 0.0).then(|| test.show_rate(test.highest_passing)));
    table.column(["highest", "passing"], highest);
    let peaks =
        tests.clone().map(|test| Some(metric::DELIVERIES_PER_CPU.unit.show(test.peak_deliveries_per_cpu?)));
    table.ranked_column(Priority::High, ["peak deliveries", "per CPU-second"], peaks);

    let passing =
        tests.clone().map(|test| summary.reported_step(test).filter(|row| row.status == Status::Pass));
    table.ranked_column(
        Priority::High,
        STATE_HEADING,
        passing.clone().map(|row| growing_state(summary, row?)),
    );
    for metric in [metric::CONVERGENCE_P99, metric::BANDWIDTH] {
        table.ranked_column(
            Priority::High,
            metric.heading(),
            passing.clone().map(|row| Cell::of(summary, row?, metric)),
        );
    }
    let link = row_links(summary);
    for (line, test) in table.rows.iter_mut().zip(tests) {
        line.link = summary.reported_step(test).and_then(&link);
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
    table.ranked_column(Priority::Low, STATE_HEADING, rows.iter().map(|row| growing_state(summary, row)));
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
    let link = row_links(summary);
    for ((line, step), row) in table.rows.iter_mut().zip(steps).zip(rows) {
        line.link = link(row);
        let rate = writes_per_second(step.rate);
        line.tone = Some(Tone::from_passed(step.has_passed()));
        line.is_best =
            summary.load_tests()[test].confirmed && summary.load_tests()[test].sustained == step.rate;
        if !step.has_passed() {
            reasons.push(Fact::new(format!("fails at {rate}"), step.problems.join("; ")));
        } else if step.rate > summary.load_tests()[test].highest_passing {
            line.tone = Some(Tone::Warning);
            let doubt = match summary.load_tests()[test].cause {
                Some(LimitCause::Capacity { rate, .. }) if step.rate >= rate => "a later step didn't fit",
                _ => "too briefly to count",
            };
            reasons.push(Fact::new(format!("unsure at {rate}"), format!("passed, but {doubt}")));
        }
    }
    vec![Block::Table(table), Block::Facts(reasons)]
}

/// The size of a step's whole state, if it depends on the rate.
fn growing_state(summary: &Summary, row: &Row) -> Option<String> {
    summary.load_tests().get(row.step.as_ref()?.test)?.growing_state?;
    let cluster = row.cluster()?;
    Some(short_bytes(cluster.workload.state_bytes_per_node? * cluster.nodes as f64))
}

/// How the state grows with the rate, unless the user fixed it or the nodes keep none.
pub(super) fn state_rule(summary: &Summary) -> Option<String> {
    summary.rows.iter().find_map(|row| growing_state(summary, row))?;

    let tests = summary.load_tests();
    let interval = range(tests.iter().filter_map(|test| Some(test.growing_state?.rewrite_seconds)), time)?;
    let mut text = format!("grows with the rate, so that a key is rewritten about every {interval}");

    let capped = (0..tests.len()).filter_map(|index| summary.capped_state(index));
    let keys = range(capped.clone().map(|state| state.keys_max as f64), |keys| units::count(keys as u64));
    if let Some((keys, rate)) = keys.zip(range(capped.map(GrowingState::capped_rate), write_rate)) {
        text += &format!("; capped at {keys} keys above {rate} writes/s");
    }
    Some(text)
}

/// What a step has to do to pass.
pub(super) fn criteria(summary: &Summary) -> String {
    let limits = summary.load_tests().iter().filter_map(|test| test.convergence_limit).map(|limit| {
        let origin = if limit > 1.0 { " (twice the slowest p99 at a light load)" } else { "" };
        format!("{} ≤ {}{origin}", metric::CONVERGENCE_P99, time(limit))
    });
    let own = summary.load_tests().iter().flat_map(|test| test.step_thresholds.iter().cloned());
    limits.chain(own).chain(["no backlog grows".to_owned()]).unique().join(", ")
}
