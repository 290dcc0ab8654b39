//! The answer of a comparison of full state with deltas.

use rumormill_metrics::{
    Basis, MetricSpec, ReplicationResult, RunResult, Statistic, Strategy, VariantResult,
    bandwidth::{CLUSTER, WIRE},
    convergence,
};
use rumormill_protocol::{text::list, units};

use crate::{chart::time, metrics::format_metric, workload};

/// Two bandwidths count as the same if they differ by less than this share, even if the run shows less noise. Seeds differ by as much.
const BANDWIDTH_NOISE_SHARE: f64 = 0.05;
/// The same for convergence. Its noise is larger than a run shows, because the writes of one run share their exchanges.
const CONVERGENCE_NOISE_SHARE: f64 = 0.2;

/// The median time until all nodes have a write.
const CONVERGENCE: MetricSpec = convergence::T100.at(Statistic::P50);

/// A variant with its strategy.
#[derive(Clone, Copy)]
struct Column<'a> {
    variant: &'a VariantResult,
    replication: ReplicationResult,
}

impl Column<'_> {
    /// The strategy as a noun.
    const fn noun(&self) -> &'static str {
        match self.replication.strategy {
            Strategy::Full => "full state",
            Strategy::Digest => "digests",
            Strategy::Delta => "deltas",
            Strategy::DeltaTree => "deltas along a tree",
        }
    }

    /// The noun at the start of a sentence, with a verb in the right form.
    fn subject(&self, verb: &str) -> String {
        let (first, rest) = self.noun().split_at(1);
        let ending = if self.replication.strategy == Strategy::Full { "s" } else { "" };
        format!("{}{rest} {verb}{ending}", first.to_uppercase())
    }

    fn format_metric(&self, metric: MetricSpec) -> String {
        format_metric(self.variant, &metric.metric())
    }

    /// Whether all writes reached all nodes, and the times are valid.
    fn has_converged(&self) -> bool {
        let convergence = &self.variant.convergence;
        convergence.writes > 0
            && convergence.unconverged_writes == 0
            && self.variant.verdict.trusts(Basis::Times)
    }
}

fn columns(result: &RunResult) -> Vec<Column<'_>> {
    result
        .variants
        .iter()
        .filter_map(|variant| Some(Column { variant, replication: variant.replication? }))
        .collect()
}

/// The name of each variant, with what its nodes send and when. Empty for other results.
pub(crate) fn explanations(result: &RunResult) -> Vec<(&str, String)> {
    let mut explanations = Vec::new();
    for Column { variant, replication } in columns(result) {
        let when = match replication.interval_us {
            Some(interval_us) => format!("every {} to one partner", time(interval_us as f64 / 1e6)),
            None => "immediately".to_owned(),
        };
        let explanation = match replication.strategy {
            Strategy::Full => format!("sends its whole state, {when}"),
            Strategy::Digest => format!("sends its versions, {when}. Then both send what differs"),
            Strategy::Delta => format!("sends what the partner has not acknowledged, {when}"),
            Strategy::DeltaTree => format!("sends each write once and {when}, along a tree"),
        };
        explanations.push((variant.name.as_str(), explanation));
    }
    explanations
}

/// The sentence with the warm-up of each variant. `None` for other results.
pub(crate) fn warm_ups(result: &RunResult) -> Option<String> {
    let times: Vec<_> =
        columns(result).iter().map(|column| time(column.replication.warm_up_us as f64 / 1e6)).collect();
    (!times.is_empty()).then(|| format!("Warm-up until the traffic is steady: {}.", list(&times)))
}

/// The ratio of two bandwidths with the conditions that it depends on, then convergence and the other variants. `None` if the result
/// compares something else, if its bytes are not valid, or if a variant measured nothing.
pub(crate) fn answer(result: &RunResult) -> Option<String> {
    let mut others = columns(result);
    if others.len() < 2
        || !result.verdict.trusts(Basis::Bytes)
        || others.iter().any(|column| column.variant.wire_rate() <= 0.0)
    {
        return None;
    }
    // Put full state and deltas first, because the answer compares the first two strategies.
    others.sort_by_key(|column| !matches!(column.replication.strategy, Strategy::Full | Strategy::Delta));
    let mut more = others.remove(0);
    let mut less = others.remove(0);
    if more.variant.wire_rate() < less.variant.wire_rate() {
        std::mem::swap(&mut more, &mut less);
    }
    let mut sentences = vec![ratio(more, less), conditions(more)];
    sentences.push(format!(
        "The whole cluster sends {} against {}.",
        more.format_metric(CLUSTER),
        less.format_metric(CLUSTER)
    ));
    sentences.extend(longer_interval(result));
    sentences.extend(convergence(more, less));
    for other in others {
        let converges = if other.has_converged() {
            format!(", with convergence after {}", other.format_metric(CONVERGENCE))
        } else {
            String::new()
        };
        sentences.push(format!("{} {}{converges}.", other.subject("need"), other.format_metric(WIRE)));
    }
    Some(sentences.join(" "))
}

fn ratio(more: Column<'_>, less: Column<'_>) -> String {
    let relation = if is_same(WIRE, BANDWIDTH_NOISE_SHARE, more, less) {
        "about the same bandwidth as".to_owned()
    } else {
        format!(
            "{} times the bandwidth of",
            units::significant(more.variant.wire_rate() / less.variant.wire_rate())
        )
    };
    format!(
        "{} {relation} {}: {} against {} per node.",
        more.subject("need"),
        less.noun(),
        more.format_metric(WIRE),
        less.format_metric(WIRE)
    )
}

fn conditions(Column { variant, replication }: Column<'_>) -> String {
    let writes = match variant.convergence.writes {
        0 => "no writes".to_owned(),
        writes => {
            let per_second = units::significant(writes as f64 / variant.measured_seconds);
            let writers = variant.workload.as_ref().and_then(|workload| workload.writers);
            let origin =
                writers.map(|writers| format!(" from {}", workload::nodes(writers))).unwrap_or_default();
            format!("{per_second} writes/s of {}{origin}", units::bytes(replication.write_bytes as f64))
        }
    };
    let state = units::bytes(replication.state_bytes_per_node as f64);
    format!("This holds for {} nodes, {state} of state per node, and {writes}.", units::count(variant.nodes))
}

fn longer_interval(result: &RunResult) -> Option<String> {
    let reduction = result.variants.iter().find_map(|variant| variant.bandwidth.reduction)?;
    let used = time(reduction.used_interval_us as f64 / 1e6);
    let requested_interval = time(reduction.asked_interval_us as f64 / 1e6);
    Some(format!(
        "All periodic variants send every {used} instead of every {requested_interval}, because this machine cannot send more."
    ))
}

fn convergence(left: Column<'_>, right: Column<'_>) -> Option<String> {
    if !left.has_converged() || !right.has_converged() {
        return None;
    }
    let first = left.format_metric(CONVERGENCE);
    let second = right.format_metric(CONVERGENCE);
    let times = if is_same(CONVERGENCE, CONVERGENCE_NOISE_SHARE, left, right) {
        format!("is about the same: {first} and {second}")
    } else {
        format!("is {first} with {} and {second} with {}", left.noun(), right.noun())
    };
    Some(format!("Convergence, the time until all nodes have a write, {times}."))
}

/// Whether chance can explain the difference between two variants.
fn is_same(metric: MetricSpec, least_noise: f64, left: Column<'_>, right: Column<'_>) -> bool {
    let metric = metric.metric();
    let noise = [left, right]
        .iter()
        .filter_map(|column| metric.seed_difference(column.variant))
        .fold(least_noise, f64::max);
    match (metric.value(left.variant), metric.value(right.variant)) {
        (Some(first), Some(second)) => (first - second).abs() <= noise * first.min(second),
        _ => false,
    }
}
