//! The noun phrases that several kinds of sentences share.

use rumormill_results::{Metric, Parameter, RatioMetric, Row, Summary, metric, text::list, units::pluralize};
use rumormill_scenario::{FaultKind, key};

use crate::{answer::Figure, format::cluster_sizes};

/// Further rows are only counted.
pub(super) const MAX_NAMED_ROWS: usize = 3;

/// More kinds of events are only counted.
const MAX_NAMED_EVENTS: usize = 2;

pub(super) fn amount(figure: &Figure<'_>) -> String {
    let bound = if figure.value.is_lower_bound { "more than " } else { "" };
    format!("{bound}{}", figure.metric.unit.show(figure.value.number))
}

/// A metric as a singular noun.
pub(super) fn quantity(metric: Metric) -> String {
    if metric.is_error_count() { format!("the number of {}", metric.noun()) } else { metric.noun() }
}

/// What follows an amount of traffic, to say which it is.
pub(super) const fn cost_scope(cost: RatioMetric) -> &'static str {
    match cost {
        RatioMetric::Bandwidth => "",
        RatioMetric::CrossZone => " across zones",
        RatioMetric::CatchUpBytes => " to catch up",
    }
}

/// What a cluster does in the time that a metric measures.
pub(super) fn action(metric: Metric) -> Option<&'static str> {
    Some(match metric {
        metric::CONVERGENCE => "converges",
        metric::DETECTION => "detects a crash",
        metric::CATCH_UP => "catches up",
        metric::BACK_TO_NORMAL => "is back to normal",
        metric::RECOVERY => "restores its membership",
        metric::JOIN_PROPAGATION => "spreads a join",
        metric::LEAVE_PROPAGATION => "spreads a leave",
        metric::ELECTION_LATENCY => "elects a new leader",
        metric::DECISION => "reaches a decision",
        metric::BOOT => "forms the cluster",
        _ => return None,
    })
}

pub(super) fn gossip(strategy: &str) -> String {
    format!("{} gossip", if strategy == "full" { "full-state" } else { strategy })
}

/// `40 nodes`.
pub(super) fn nodes(row: &Row) -> String {
    format!("{} nodes", sizes(row))
}

fn sizes(row: &Row) -> String {
    cluster_sizes(row.cluster().as_slice()).unwrap_or_default()
}

/// `At 40 nodes with 4 crashes`.
pub(super) fn circumstances(row: &Row) -> String {
    let is_idle =
        [metric::OFFERED, metric::CONVERGENCE, metric::DECISION].iter().all(|&load| !row.metrics.has(load));
    let size = format!("At {} {}nodes", sizes(row), if is_idle { "idle " } else { "" });
    match events(row) {
        Some(events) => format!("{size} with {events}"),
        None => size,
    }
}

/// `4 crashes and a partition`, or `None` in a calm cluster.
fn events(row: &Row) -> Option<String> {
    let faults = &row.cluster()?.faults;
    match faults.len() {
        0 => row.has_spike().then(|| "a spike of writes".to_owned()),
        1..=MAX_NAMED_EVENTS => {
            Some(list(&Vec::from_iter(faults.iter().map(|(name, &count)| event(name, count)))))
        }
        kinds => Some(format!("{kinds} kinds of events")),
    }
}

fn event(name: &str, nodes: u64) -> String {
    let kind = FaultKind::ALL.iter().find(|kind| kind.name() == name);
    let phrase = match kind {
        Some(FaultKind::Crash) => return pluralize(nodes, "crash", "crashes"),
        Some(FaultKind::Leave) => return pluralize(nodes, "leave", "leaves"),
        Some(FaultKind::Restart) => return pluralize(nodes, "restart", "restarts"),
        // A later version may have more kinds.
        None if name != "join" => return format!("a `{name}` fault"),
        // Joins aren't faults, but are listed with them.
        Some(FaultKind::JoinStorm) | None => return pluralize(nodes, "join", "joins"),
        Some(FaultKind::Pause) => "pauses",
        Some(FaultKind::Block) => "blocked I/O",
        Some(FaultKind::Partition) => "a partition",
        Some(FaultKind::Loss) => "lossy links",
        Some(FaultKind::Slow) => "slow links",
        Some(FaultKind::Filter) => "a packet filter",
        Some(FaultKind::Rekey) => "a key rotation",
        Some(FaultKind::Skew) => "clock drift",
    };
    phrase.to_owned()
}

/// A row as the subject of a sentence: `delta`, or in a sweep `delta with fanout 2`.
pub(super) fn subject(summary: &Summary, row: &Row) -> String {
    row.variant.clone() + &settings(row, &summary.parameters())
}

/// ` with fanout 2 and 100 nodes`, or nothing if the row has none of these parameters.
pub(super) fn settings(row: &Row, parameters: &[Parameter]) -> String {
    let own = parameters.iter().filter(|axis| !row.point.value(&axis.key).is_empty());
    let phrases: Vec<_> = own.map(|axis| axis.phrase(&row.point)).collect();
    if phrases.is_empty() { String::new() } else { format!(" with {}", list(&phrases)) }
}

pub(super) fn is_cluster_size(axis: &Parameter) -> bool {
    axis.key == key::NODES.path
}

/// `10 and 20 nodes` or `fanout 1 and 2`.
pub(super) fn axis_values(axis: &Parameter, labels: &str) -> String {
    if is_cluster_size(axis) {
        format!("{labels} nodes")
    } else if axis.is_total_write_rate() {
        format!("{labels} writes/s")
    } else if axis.key == key::ON.path {
        labels.to_owned()
    } else {
        format!("{} {labels}", axis.noun())
    }
}

/// What a sentence calls a parameter. Its own noun is for the heading above its values.
pub(super) fn axis_noun(axis: &Parameter) -> String {
    if is_cluster_size(axis) {
        "cluster size".to_owned()
    } else if axis.is_write_rate() {
        "write rate".to_owned()
    } else if axis.key == key::ON.path {
        "backend".to_owned()
    } else if axis.is_count() {
        format!("the number of {}", axis.noun())
    } else {
        axis.noun()
    }
}
