//! The tables of a load test.

use rumormill_protocol::units;
use rumormill_results::{
    LimitCause, Metric, Statistic, Status, Summary,
    format::{distinct, write_rate, writes_per_second},
    metric,
};

use super::{
    Block, Card, Detail, Fact, Table,
    extras::{cell, extras},
    stages::RATE_COLUMNS,
};

const P99: Metric = metric::CONVERGENCE.at(Statistic::P99);

/// Steps are listed only for a single test, or on request. The HTML report always has them.
pub(super) fn blocks(summary: &Summary, detail: Detail) -> Vec<Block> {
    let mut blocks = Vec::new();
    for (index, test) in summary.load.iter().enumerate() {
        if summary.load.len() == 1 {
            blocks.push(Block::Table(step_table(summary, index)));
        } else if detail == Detail::AllMetrics {
            blocks.push(Block::Facts(vec![Fact::new("steps of", test.name())]));
            blocks.push(Block::Table(step_table(summary, index)));
        }
    }
    blocks.push(Block::Table(table(summary)));

    let mut facts = Vec::new();
    for limit in distinct(summary.load.iter().filter_map(|test| test.convergence_limit)) {
        if limit > 1.0 {
            facts.push(Fact::new(
                "limit",
                format!("{P99} <= {limit}s, twice the slowest p99 at a light load"),
            ));
        }
    }
    for (index, test) in summary.load.iter().enumerate() {
        let errors = test.errors.iter().filter(|(_, count)| **count > 0);
        let counts: Vec<_> = errors.map(|(name, count)| format!("{name} {count}")).collect();
        if !counts.is_empty() {
            facts.push(Fact::new(
                test.name(),
                format!("errors in {} writes: {}", units::count(test.writes), counts.join(", ")),
            ));
        }
        facts.extend(first_failure(summary, index).filter(|_| summary.parameters().is_empty()));
    }
    blocks.push(Block::Facts(facts));
    blocks
}

/// Each test at its sustained rate.
fn table(summary: &Summary) -> Table {
    let tests = summary.load.iter();
    let reported = tests.clone().map(|test| summary.reported_step(test));
    let sustained =
        |metric| reported.clone().map(move |row| cell(row.filter(|row| row.status == Status::Pass)?, metric));
    let rates = tests.clone().map(|test| match test.is_conclusive() {
        true => Some(test.show_sustained()),
        false => (test.sustained > 0.0).then(|| test.show_sustained() + " !"),
    });

    let names: Vec<_> = tests.clone().map(|test| (&test.point, test.variant.as_str())).collect();
    let mut table = Table::with_variants(&names, &summary.warnings);
    table.fidelity_column(reported.clone().map(|row| row?.cluster()));
    table.column(["sustained", "writes/s"], rates);
    table.column(
        ["highest", "passing"],
        tests.clone().map(|test| (test.highest_passing > 0.0).then(|| write_rate(test.highest_passing))),
    );
    table.column(["convergence", "p99"], sustained(P99));
    table.column(["bandwidth", "sent per node"], sustained(metric::BANDWIDTH));
    table.column(
        ["", "bottleneck"],
        tests.clone().map(|test| test.status.is_valid().then(|| test.limited_by.to_string())),
    );
    table.column(["deliveries", "per CPU-s"], sustained(metric::DELIVERIES_PER_CPU));
    table.caveat_columns(
        reported.clone().map(|row| row.map_or((None, None), |row| (row.cluster(), row.not_checked))),
    );
    if tests.len() > 1 && summary.status >= Status::Fail {
        table.column(["", "status"], tests.map(|test| Some(test.status.to_string())));
    }
    table
}

/// The last step at each rate of the test with this index.
pub(crate) fn step_table(summary: &Summary, test: usize) -> Table {
    let (steps, rows): (Vec<_>, Vec<_>) = summary.steps_by_rate(test).into_iter().unzip();
    let percent = |fraction: f64| format!("{:.0}%", fraction * 100.0);

    let mut table = Table::with_labels("offered", steps.iter().map(|step| write_rate(step.rate)));
    for (metric, heading) in RATE_COLUMNS {
        table.column(heading, rows.iter().map(|row| cell(row, metric)));
    }
    table.column(["link", "use"], steps.iter().map(|step| step.link_utilization.map(percent)));
    table.column(["CPU", "use"], steps.iter().map(|step| step.cpu_utilization.map(percent)));

    for (metric, heading) in extras(&rows) {
        if [metric::UNDELIVERED, metric::SUPERSEDED, metric::REJECTED_WRITES, metric::DIVERGED]
            .contains(&metric)
        {
            table.column(heading, rows.iter().map(|row| cell(row, metric)));
        }
    }
    table.column(["", "step"], rows.iter().map(|row| Some(row.status.to_string().to_lowercase())));
    table
}

/// The key figures of a single test, or `None` if they need the table's caveats.
pub(super) fn cards(summary: &Summary) -> Option<Vec<Card>> {
    let [test] = &summary.load[..] else { return None };
    let row = summary
        .reported_step(test)
        .filter(|_| test.is_comparable && test.errors.values().all(|count| *count == 0))?;
    Some(vec![
        Card::new(
            "sustained writes/s",
            test.show_sustained(),
            format!("highest passing {}", write_rate(test.highest_passing)),
        ),
        Card::new("convergence p50", cell(row, metric::CONVERGENCE)?, format!("p99 {}", cell(row, P99)?)),
        Card::new("bandwidth sent per node", cell(row, metric::BANDWIDTH)?, ""),
        Card::new("bottleneck", test.limited_by.to_string(), ""),
    ])
}

pub(super) fn headlines(summary: &Summary) -> impl Iterator<Item = String> {
    summary.load.iter().filter(|test| test.is_comparable && summary.parameters().is_empty()).filter_map(
        |test| {
            let bottleneck =
                test.cause.as_ref().map_or("none up to --max-rate".to_owned(), LimitCause::to_string);
            Some(format!(
                "{} sustains {} writes/s for {} (highest passing: {}); bottleneck: {bottleneck}",
                test.variant,
                test.show_sustained(),
                units::seconds(summary.reported_step(test)?.cluster()?.measured_seconds),
                write_rate(test.highest_passing),
            ))
        },
    )
}

/// Why the lowest failing step above the sustained rate failed.
fn first_failure(summary: &Summary, index: usize) -> Option<Fact> {
    let test = &summary.load[index];
    let mut steps = summary.steps_by_rate(index).into_iter();
    let (step, _) = steps.find(|(step, _)| !step.has_passed() && step.rate > test.sustained)?;
    Some(Fact::new(
        &test.variant,
        format!("fails at {}: {}", writes_per_second(step.rate), step.problems.join("; ")),
    ))
}
