//! The answer of a comparison of full state with deltas.

use rumormill_metrics::{
    Basis, MetricSpec, ReplicationResult, RunResult, Statistic, Strategy, VariantResult,
    bandwidth::{CLUSTER, WIRE},
    convergence,
    statistics::Interval,
    throughput::SKIPPED,
    workload::CHANGED,
};
use rumormill_protocol::{text::list, units};

use crate::{
    chart::time,
    estimates::VariantRuns,
    metrics::{format_metric, margin},
    workload,
};

/// Two bandwidths count as the same if they differ by less than this share, even if the run shows less noise. Seeds differ by as much.
const BANDWIDTH_NOISE_SHARE: f64 = 0.05;
/// The same for convergence. Its noise is larger than a run shows, because the writes of one run share their exchanges.
const CONVERGENCE_NOISE_SHARE: f64 = 0.2;

/// The answer names skipped deliveries from this share on.
const SKIPPED_SHARE_MIN: f64 = 0.001;

/// The median time until all nodes have a write.
const CONVERGENCE: MetricSpec = convergence::T100.at(Statistic::P50);

/// A variant with its strategy.
#[derive(Clone, Copy)]
struct Column<'a> {
    variant: &'a VariantResult,
    replication: ReplicationResult,
}

/// The strategy as a noun.
const fn noun(strategy: Strategy) -> &'static str {
    match strategy {
        Strategy::Full => "full state",
        Strategy::Digest => "digests",
        Strategy::Delta => "deltas",
        Strategy::DeltaTree => "deltas along a tree",
        Strategy::DeltaPush => "pushed deltas",
    }
}

/// A verb in the form that follows the noun.
fn verb(strategy: Strategy, verb: &str) -> String {
    format!("{verb}{}", if strategy == Strategy::Full { "s" } else { "" })
}

/// The start of a sentence, such as `Full state needs`.
fn needs(strategy: Strategy) -> String {
    let (first, rest) = noun(strategy).split_at(1);
    format!("{}{rest} {}", first.to_uppercase(), verb(strategy, "need"))
}

/// Sorts full state and deltas first, because an answer compares the first two strategies.
const fn is_secondary(strategy: Strategy) -> bool {
    !matches!(strategy, Strategy::Full | Strategy::Delta)
}

impl Column<'_> {
    const fn noun(&self) -> &'static str {
        noun(self.replication.strategy)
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
            Some(interval_us) => format!("meets one partner every {}", time(interval_us as f64 / 1e6)),
            None => "immediately".to_owned(),
        };
        let explanation = match replication.strategy {
            Strategy::Full => format!("{when}. Both send their whole state"),
            Strategy::Digest => format!("{when}. Both send all versions, then the missing values"),
            Strategy::Delta => format!("{when}. Both send changed versions, then the missing values"),
            Strategy::DeltaPush => format!("{when}, and sends the values that have not crossed their link"),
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
    let price = price_of_cheapest(&others);
    others.sort_by_key(|column| is_secondary(column.replication.strategy));
    let mut more = others.remove(0);
    let mut less = others.remove(0);
    if more.variant.wire_rate() < less.variant.wire_rate() {
        std::mem::swap(&mut more, &mut less);
    }
    let mut sentences = vec![ratio(more, less), conditions(more)];
    sentences.extend(CHANGED.metric().value(more.variant).map(dependence));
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
        sentences.push(format!(
            "{} {}{converges}.",
            needs(other.replication.strategy),
            other.format_metric(WIRE)
        ));
    }
    sentences.extend(price);
    Some(sentences.join(" "))
}

/// The ratio of the repetitions of a comparison, with the share that it depends on. `None` if the rows compare something else.
pub(crate) fn answer_of_repetitions(rows: &[VariantRuns<'_>]) -> Option<String> {
    let mut all = Vec::new();
    for row in rows {
        let strategy: Strategy = row.variant.parse().ok().filter(|_| row.cell_settings().next().is_none())?;
        all.push((strategy, row.estimate(&WIRE.path()).filter(|estimate| estimate.is_repeated)?.interval));
    }
    all.sort_by_key(|(strategy, _)| is_secondary(*strategy));
    let pair = all.first_chunk_mut()?;
    pair.sort_by(|(_, left), (_, right)| right.mean.total_cmp(&left.mean));
    let [(more, more_rate), (less, less_rate)] = *pair;
    let interval = more_rate.relative_to(&less_rate)?;
    let ratio =
        ratio_sentence([(more, more_rate.mean), (less, less_rate.mean)], Some(interval), interval.low <= 1.0);
    let changed = rows[0].estimate(&CHANGED.path()).map(|share| dependence(share.interval.mean));
    let cheaper = rows.iter().find(|row| row.variant == less.name())?;
    let skipped = cheaper.estimate(&SKIPPED.path()).and_then(|share| skips(less, share.interval.mean));
    let price = skipped.map(|skips| format!("{} fewer bytes, but {skips}.", needs(less)));
    Some(std::iter::once(ratio).chain(changed).chain(price).collect::<Vec<_>>().join(" "))
}

fn ratio(more: Column<'_>, less: Column<'_>) -> String {
    let intervals = more.variant.intervals.get(&WIRE.path()).zip(less.variant.intervals.get(&WIRE.path()));
    let interval = intervals.and_then(|(more, less)| more.relative_to(less));
    let rates = [more, less].map(|column| (column.replication.strategy, column.variant.wire_rate()));
    ratio_sentence(rates, interval, is_same(WIRE, BANDWIDTH_NOISE_SHARE, more, less))
}

/// The sentence about two strategies with their bytes per node and second. The dearer one comes first.
fn ratio_sentence(rates: [(Strategy, f64); 2], interval: Option<Interval>, is_same: bool) -> String {
    let [(more, more_rate), (less, less_rate)] = rates;
    let relation = if is_same {
        format!("about the same bandwidth as {}", noun(less))
    } else {
        let margin = interval.map(|interval| format!(" ({})", margin(&interval))).unwrap_or_default();
        format!("{} times the bandwidth of {}{margin}", units::significant(more_rate / less_rate), noun(less))
    };
    format!(
        "{} {relation}: {} against {} per node.",
        needs(more),
        units::bytes_per_second(more_rate),
        units::bytes_per_second(less_rate)
    )
}

/// The words after the noun about skipped deliveries. `None` if there are hardly any.
fn skips(strategy: Strategy, share: f64) -> Option<String> {
    (share >= SKIPPED_SHARE_MIN)
        .then(|| format!("{} {} of the deliveries", verb(strategy, "skip"), units::percent(share)))
}

fn dependence(changed_share: f64) -> String {
    format!(
        "The ratio depends on the share of the state that changes in each second, here {}.",
        units::percent(changed_share)
    )
}

/// The drawbacks of the variant with the lowest bandwidth. `None` if it skips nothing, and no other one converges earlier.
fn price_of_cheapest(columns: &[Column<'_>]) -> Option<String> {
    let cheapest = *columns
        .iter()
        .min_by(|left, right| left.variant.wire_rate().total_cmp(&right.variant.wire_rate()))?;
    let strategy = cheapest.replication.strategy;
    let mut prices = Vec::new();
    prices.extend(SKIPPED.metric().value(cheapest.variant).and_then(|share| skips(strategy, share)));
    let converged = columns.iter().filter(|column| column.has_converged());
    if let Some(&fastest) = converged.min_by_key(|column| column.variant.convergence.t100_us.p50)
        && cheapest.has_converged()
        && !is_same(CONVERGENCE, CONVERGENCE_NOISE_SHARE, cheapest, fastest)
    {
        prices.push(format!("{} later than {}", verb(strategy, "converge"), fastest.noun()));
    }
    (!prices.is_empty()).then(|| format!("{} the fewest bytes, but {}.", needs(strategy), list(&prices)))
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
    let margin =
        |column: Column<'_>| column.variant.intervals.get(&metric.path).map_or(0.0, Interval::margin);
    let noise = margin(left).hypot(margin(right)).max(least_noise);
    match (metric.value(left.variant), metric.value(right.variant)) {
        (Some(first), Some(second)) => (first - second).abs() <= noise * first.min(second),
        _ => false,
    }
}
