//! Lays out a summary with a single row, which leaves room for percentiles and histograms.

use rumormill_metrics::{Histograms, consistency, detection::FALSE_POSITIVES, throughput};

use super::{
    Block, Card, Fact, Table,
    extras::{cell, extras, named, shown_value},
    with_warning_markers,
};
use crate::{
    distribution::Distribution,
    format::NO_VALUE,
    summary::{Row, Warning},
};

const STATISTICS: [&str; 5] = ["mean", "p50", "p90", "p99", "max"];

/// The label of each line, the prefix of its metrics, and the name of its mean.
const LINES: [(&str, &str, &str); 3] = [
    ("bandwidth sent/node", "bandwidth", "bandwidth"),
    ("convergence", "convergence", "convergence-mean"),
    ("detection", "detection", "detection-mean"),
];

/// The label and metric of each card, followed by those of its detail.
const CARDS: [[&str; 4]; 4] = [
    ["bandwidth sent per node", "bandwidth", "busiest node", "bandwidth-node-max"],
    ["convergence p50", "convergence", "max", "convergence-max"],
    ["detection p50", "detection", "max", "detection-max"],
    ["delivered writes/s", "delivered", "offered", "offered"],
];

pub(super) fn cards(row: &Row) -> Vec<Card> {
    let card = |[label, metric, detail_label, detail]: [&'static str; 4]| {
        let detail = cell(row, &named(detail)).map(|value| format!("{detail_label} {value}"));
        Some(Card::new(label, cell(row, &named(metric))?, detail.unwrap_or_default()))
    };
    CARDS.into_iter().filter_map(card).collect()
}

pub(super) fn blocks(row: &Row, warnings: &[Warning], histograms: Option<&Histograms>) -> Vec<Block> {
    let mut table = Table::new(&with_warning_markers(&row.variant, &[row.name()], warnings), STATISTICS);
    for (label, prefix, mean) in LINES {
        let cells = STATISTICS.map(|statistic| {
            // Only the mean has room for its standard deviation.
            if statistic == "mean" {
                return cell(row, &named(mean));
            }
            let metric = named(&format!("{prefix}-{statistic}"));
            Some(shown_value(row, &metric)?.show(metric.unit))
        });
        if cells.iter().any(Option::is_some) {
            table.row(label, cells.map(|cell| cell.unwrap_or_else(|| NO_VALUE.to_owned())).into());
        }
    }

    let mut blocks = vec![Block::Table(table), Block::Facts(facts(row))];
    for distribution in Distribution::ALL {
        let histogram = histograms.and_then(|all| all.get(distribution.metric()));
        blocks.extend(histogram.map(|histogram| Block::Histogram(distribution, histogram.clone())));
    }
    blocks
}

fn facts(row: &Row) -> Vec<Fact> {
    let mut facts = Vec::new();
    facts.extend(throughput(row).map(|text| Fact::new("throughput", text)));
    facts.extend(consistency(row).map(|text| Fact::new("consistency", text)));
    facts.extend(cell(row, &FALSE_POSITIVES.metric()).map(|text| Fact::new("false positives", text)));

    for (metric, heading) in extras(std::slice::from_ref(row)) {
        if !metric.is(throughput::SUPERSEDED) && !metric.is(FALSE_POSITIVES) {
            facts.extend(cell(row, &metric).map(|text| Fact::new(heading.join(" "), text)));
        }
    }
    facts
}

fn throughput(row: &Row) -> Option<String> {
    let [delivered, offered, superseded] =
        [throughput::DELIVERED, throughput::OFFERED, throughput::SUPERSEDED].map(|spec| {
            let metric = spec.metric();
            Some(row.values.get(&metric)?.show(metric.unit))
        });
    let superseded = superseded.map(|fraction| format!(", {fraction} superseded")).unwrap_or_default();
    Some(format!("{} of {} writes/s{superseded}", delivered?, offered?))
}

/// Returns `None` if replicas diverged or lost keys, because those counts get their own lines.
fn consistency(row: &Row) -> Option<String> {
    let counts = [consistency::DIVERGED, consistency::LOST_KEYS].map(|spec| row.values.get(&spec.metric()));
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
