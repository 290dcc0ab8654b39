//! Lays out a summary with a single row, which leaves room for percentiles and histograms.

use rumormill_protocol::{printable, units};
use rumormill_results::{Histograms, Metric, Row, Statistic, Summary, format::NO_VALUE, metric};

use super::{
    Block, Card, Fact, Table,
    extras::{cell, extras, node_hours},
    with_warning_markers,
};
use crate::distribution::Distribution;

const PERCENTILES: [Statistic; 4] = [Statistic::P50, Statistic::P90, Statistic::P99, Statistic::Max];

/// Four key figures, starting with failure detection if the scenario crashes nodes.
pub(super) fn cards(summary: &Summary, row: &Row) -> Vec<Card> {
    let card = |label, metric, detail: Option<String>| {
        Some(Card::new(label, cell(row, metric)?, detail.unwrap_or_default()))
    };
    let detail = |label: &str, metric| Some(format!("{label} {}", without_stddev(row, metric)?));

    let bandwidth = card(
        "bandwidth sent per node",
        metric::BANDWIDTH,
        detail("whole cluster", metric::BANDWIDTH_CLUSTER),
    );
    let convergence =
        card("convergence p50", metric::CONVERGENCE, detail("p99", metric::CONVERGENCE.at(Statistic::P99)));
    let detection =
        card("detection p50", metric::DETECTION, detail("max", metric::DETECTION.at(Statistic::Max)));

    let cards = if summary.has_crashes() {
        let observed = node_hours(row).map(|hours| format!("in {hours} node-hours"));
        [detection, card("false positives", metric::FALSE_POSITIVES, observed), bandwidth, convergence]
    } else {
        [
            bandwidth,
            convergence,
            detection,
            card("delivered writes/s", metric::DELIVERED, detail("offered", metric::OFFERED)),
        ]
    };
    cards.into_iter().flatten().collect()
}

pub(super) fn blocks(summary: &Summary, row: &Row, histograms: Option<&Histograms>) -> Vec<Block> {
    let has_crashes = summary.has_crashes();
    let bandwidth = bandwidth_table(row);
    let latency = latency_table(row, has_crashes);
    let mut tables = if has_crashes { vec![latency, bandwidth] } else { vec![bandwidth, latency] };
    let mut distributions = Distribution::ALL;
    distributions.sort_by_key(|distribution| has_crashes && *distribution != Distribution::Detection);

    tables.retain(|table| !table.is_empty());
    if let Some(first) = tables.first_mut() {
        first.title = printable(&with_warning_markers(&row.variant, &[row.name()], &summary.warnings));
    }

    let mut blocks: Vec<_> = tables.into_iter().map(Block::Table).collect();
    blocks.push(Block::Facts(facts(row)));
    for distribution in distributions {
        let histogram = histograms.and_then(|all| all.get(distribution.metric()));
        blocks.extend(histogram.map(|histogram| Block::Histogram(distribution, histogram.clone())));
    }
    blocks
}

/// The percentiles are those of one-second samples, so only the first line has them.
fn bandwidth_table(row: &Row) -> Table {
    let mut table = Table::new("", ["mean", "p50", "p90", "p99", "1 s peak"]);
    if let Some(cells) = statistics(row, metric::BANDWIDTH) {
        table.row("bandwidth sent/node", cells);
    }

    for (label, metric) in
        [("busiest node", metric::BANDWIDTH_NODE_MAX), ("whole cluster", metric::BANDWIDTH_CLUSTER)]
    {
        if let Some(mean) = cell(row, metric) {
            table.row(label, [mean].into_iter().chain(PERCENTILES.map(|_| String::new())).collect());
        }
    }
    table
}

fn latency_table(row: &Row, has_crashes: bool) -> Table {
    let mut lines = [
        ("convergence", metric::CONVERGENCE, row.samples.timed_writes),
        ("delivery/node", metric::DELIVERY, row.samples.deliveries),
        ("detection", metric::DETECTION, row.samples.crashes),
    ];
    lines.sort_by_key(|&(label, ..)| has_crashes && label != "detection");

    let mut table =
        Table::new("", ["mean"].into_iter().chain(PERCENTILES.map(Statistic::key)).chain(["samples"]));
    for (label, metric, samples) in lines {
        if let Some(mut cells) = statistics(row, metric) {
            cells.push(units::count(samples));
            table.row(label, cells);
        }
    }
    table
}

/// A distribution's mean and percentiles, or `None` if it has none. Only the mean has room for its standard
/// deviation.
fn statistics(row: &Row, distribution: Metric) -> Option<Vec<String>> {
    let mut cells = vec![cell(row, distribution.at(Statistic::Mean))];
    cells.extend(PERCENTILES.map(|percentile| without_stddev(row, distribution.at(percentile))));

    let is_measured = cells.iter().any(Option::is_some);
    is_measured.then(|| cells.into_iter().map(|cell| cell.unwrap_or_else(|| NO_VALUE.to_owned())).collect())
}

fn without_stddev(row: &Row, metric: Metric) -> Option<String> {
    Some(row.metrics.get(metric)?.show(metric.unit))
}

fn facts(row: &Row) -> Vec<Fact> {
    let mut facts = Vec::new();
    facts.extend(throughput(row).map(|text| Fact::new("throughput", text)));
    facts.extend(consistency(row).map(|text| Fact::new("consistency", text)));
    if let Some(count) = cell(row, metric::FALSE_POSITIVES) {
        let observed = node_hours(row).map(|hours| format!(" in {hours} node-hours"));
        facts.push(Fact::new("false positives", count + &observed.unwrap_or_default()));
    }

    for (metric, heading) in extras(&[row]) {
        if metric != metric::SUPERSEDED && metric != metric::FALSE_POSITIVES {
            facts.extend(cell(row, metric).map(|text| Fact::new(heading.join(" "), text)));
        }
    }
    facts
}

fn throughput(row: &Row) -> Option<String> {
    let [delivered, offered, superseded] =
        [metric::DELIVERED, metric::OFFERED, metric::SUPERSEDED].map(|metric| without_stddev(row, metric));
    let superseded = superseded.map(|fraction| format!(", {fraction} superseded")).unwrap_or_default();
    Some(format!("{} of {} writes/s{superseded}", delivered?, offered?))
}

/// Returns `None` if replicas diverged or lost keys, because those counts get their own lines.
fn consistency(row: &Row) -> Option<String> {
    let counts = [metric::DIVERGED, metric::LOST_KEYS].map(|metric| row.metrics.get(metric));
    if counts.iter().flatten().any(|count| count.number > 0.0) {
        return None;
    }

    let scope = if counts[0].is_some() { " in every run" } else { "" };
    Some(match (row.not_checked, counts[0]) {
        (Some(reason), _) => format!("not checked{scope}: {reason}"),
        // Checksums vouch for each delivery, but don't show which keys a library's nodes end up with.
        (None, Some(count)) if !count.is_lower_bound && counts[1].is_none() => {
            "all received values match their checksums".to_owned()
        }
        (None, Some(count)) if !count.is_lower_bound => "all replicas equal".to_owned(),
        (None, _) => format!("not checked{scope}"),
    })
}
