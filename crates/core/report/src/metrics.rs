//! Selects the metrics for the tables of one result, and formats them.

use rumormill_metrics::{
    Family, Item, Level, Metric, MetricSpec, Section, SpreadResult,
    Statistic::{Max, P50, P90, P99, P999},
    Summary, VariantResult, bandwidth, convergence, detection,
    statistics::Interval,
    throughput,
};
use rumormill_protocol::Unreported;

/// Marks a metric that is not valid.
pub const MARK: &str = " !";

/// Marks a lower bound, because the run ended before the event.
pub const LOWER_BOUND_MARK: &str = "> ";

/// The longest time until all nodes knew of a dead node.
const SLOWEST: MetricSpec = detection::ALL_DEAD.at(Max);

/// The longest times until half and 99 % of the nodes knew of a dead node. They replace the medians if there were few failures.
const SLOWEST_SHARES: [MetricSpec; 2] = [detection::HALF_DEAD.at(Max), detection::MOST_DEAD.at(Max)];

/// The lowest share of nodes that writes reached. Only outages need a row.
const OUTAGE: MetricSpec = convergence::LOWEST_RELIABILITY;

/// Further main metrics in a comparison of full state with deltas.
const STRATEGY_METRICS: [MetricSpec; 6] = [
    throughput::SKIPPED,
    bandwidth::BUSIEST_NODE,
    bandwidth::PER_SECOND.at(P99),
    bandwidth::CLUSTER,
    bandwidth::ZSTD_SAVED,
    SLOW_WRITES,
];

/// The main table of a comparison shows a 99th percentile only with this many samples.
pub const P99_SAMPLES_MIN: u64 = 1_000;

/// Explains ± in a comparison.
pub(crate) const INTERVAL: &str =
    "± is the 95 % confidence interval, estimated from this run. --repetitions 5 measures it.";

/// Whether there are several variants.
pub(crate) const fn is_comparison(variants: &[VariantResult]) -> bool {
    variants.len() > 1
}

/// Half of the width of an interval, such as `±1.2 %`.
pub(crate) fn margin(interval: &Interval) -> String {
    let percent = (interval.margin() * 1_000.0).ceil() / 10.0;
    format!("±{percent:.*} %", usize::from(percent < 10.0))
}

/// The interval of a metric in a comparison. Only valid headlines have one.
pub(crate) fn format_margin(
    variant: &VariantResult,
    metric: &Metric,
    variants: &[VariantResult],
) -> Option<String> {
    if !is_comparison(variants) || !variant.trusts(metric) {
        return None;
    }
    variant.intervals.get(&metric.path).map(margin)
}

/// Formats a metric with its interval, for a wide table.
pub(crate) fn format_cell(variant: &VariantResult, metric: &Metric, variants: &[VariantResult]) -> String {
    let margin = format_margin(variant, metric, variants).map(|margin| format!(" {margin}"));
    format_metric(variant, metric) + &margin.unwrap_or_default()
}

/// Whether a metric is a 99th percentile of too few samples. The deliveries of one write count once.
fn lacks_samples(metric: &Metric, variant: &VariantResult) -> bool {
    let samples = if metric.is(bandwidth::BUSY_NODES) {
        variant.nodes
    } else if metric.is(bandwidth::PER_SECOND.at(P99)) {
        variant.bandwidth.sent_bytes_per_second.count
    } else if metric.statistic == Some(P99) && metric.family == Family::Convergence {
        variant.convergence.writes
    } else {
        return false;
    };
    samples < P99_SAMPLES_MIN
}

/// A metric gets a ± only if another seed can change it by more than this share.
const SMALL_DIFFERENCE: f64 = 0.05;

/// Explains ± behind the metric of a single run.
pub(crate) const PLUS_MINUS: &str =
    "± shows how much another seed can change a metric (95 % confidence). --repetitions 5 shows the mean.";

/// The share by which another seed can change a metric, such as ` ±12 %`. Empty if it is small or unknown.
pub(crate) fn plus_minus(share: Option<f64>) -> String {
    match share.filter(|&share| share > SMALL_DIFFERENCE) {
        Some(share) if share >= 1.0 => " ±100 % or more".to_owned(),
        Some(share) => format!(" ±{:.0} %", (share * 100.0).ceil()),
        None => String::new(),
    }
}

/// If 1 % of the writes take this many times as long as the median, the median alone would mislead.
const SLOW_TAIL_RATIO: f64 = 10.0;

/// The busiest node has its own row and words, if it sends this many times the mean.
const BUSIEST_NODE_RATIO: f64 = 5.0;

/// The bytes of the busiest node per second, if it sends much more than the others.
pub(crate) fn busiest_node_rate(variant: &VariantResult) -> Option<f64> {
    let SpreadResult { mean, max, .. } = variant.bandwidth.wire_bytes_per_node_per_second;
    (max > BUSIEST_NODE_RATIO * mean).then_some(max)
}

/// The time until 99 % of the writes have reached all nodes.
pub(crate) const SLOW_WRITES: MetricSpec = convergence::T100.at(P99);

/// Whether a few writes took much longer than the others.
pub(crate) fn has_slow_writes(variant: &VariantResult) -> bool {
    let Summary { p50, p99, .. } = variant.convergence.t100_us.including_missing();
    p99 as f64 > SLOW_TAIL_RATIO * p50 as f64
}

/// Formats a metric. A variant without the metric has a dash.
pub(crate) fn format_metric(variant: &VariantResult, metric: &Metric) -> String {
    if metric.is_unreported(variant) {
        let is_blind = metric.family == Family::Detection && variant.lacks(Unreported::Deaths);
        return if is_blind { "does not detect" } else { "not reported" }.to_owned();
    }
    let Some(measured) = metric.get(variant) else { return "–".to_owned() };
    let bound = if measured.is_bound { LOWER_BOUND_MARK } else { "" };
    let mark = if variant.trusts(metric) { "" } else { MARK };
    format!("{bound}{}{mark}", metric.unit.show(measured.value))
}

/// All metrics by section. Results with few failures show the times of each failure instead of percentiles.
pub(crate) fn sections(variants: &[VariantResult]) -> Vec<Section> {
    let mut sections = rumormill_metrics::sections(variants);
    let has_few_failures = sections.iter().flat_map(|section| &section.metrics).any(describes_one_failure);
    for section in &mut sections {
        section.metrics.retain(|metric| {
            let is_headline =
                variants.iter().any(|variant| format_margin(variant, metric, variants).is_some());
            let is_percentile = matches!(metric.statistic, Some(P50 | P90 | P99 | P999)) && !is_headline;
            metric.level >= Level::Full
                && !(has_few_failures && metric.family == Family::Detection && is_percentile)
        });
    }
    sections
}

fn describes_one_failure(metric: &Metric) -> bool {
    metric.item == Some(Item::Failure)
}

fn is_among(metric: &Metric, rows: &[MetricSpec]) -> bool {
    rows.iter().any(|row| metric.is(*row))
}

/// The main metrics. Metrics about writes, failures and false deaths are left out if there were none.
pub(crate) fn key_metrics(variants: &[VariantResult]) -> Vec<Metric> {
    let mut metrics: Vec<_> = sections(variants).into_iter().flat_map(|section| section.metrics).collect();
    let has_few_failures = metrics.iter().any(describes_one_failure);
    if variants.len() > 1 {
        metrics.retain(|metric| !describes_one_failure(metric));
    }
    for metric in &mut metrics {
        if has_few_failures && (is_among(metric, &SLOWEST_SHARES) || metric.is(SLOWEST)) {
            metric.level = Level::Main;
            if variants.iter().all(|variant| variant.detection.failures <= 1) {
                metric.label = metric.label.replace(", max", "");
            }
        }
    }
    // The first sentence of a result quotes these rows.
    for metric in &mut metrics {
        let is_quoted = if metric.cause() == Some("quic-handshake") {
            is_mostly_handshakes(variants)
        } else if metric.is(bandwidth::BUSIEST_NODE) && !is_comparison(variants) {
            variants.iter().any(|only| busiest_node_rate(only).is_some())
        } else {
            is_among(metric, &STRATEGY_METRICS)
                && is_comparison(variants)
                && variants.iter().all(|variant| variant.replication.is_some())
        };
        if is_quoted {
            metric.level = Level::Main;
        }
    }
    if let Some(only) = VariantResult::only(variants)
        && let Some(slow) = metrics.iter_mut().find(|metric| metric.is(SLOW_WRITES))
        && has_slow_writes(only)
    {
        slow.level = Level::Main;
    }
    if !variants.iter().any(|variant| variant.convergence.has_outage()) {
        metrics.retain(|metric| !metric.is(OUTAGE));
    }
    let no_false_deaths = variants.iter().all(|variant| variant.detection.false_deaths == 0);
    metrics.retain(|metric| {
        let is_main = metric.level >= Level::Main || metric.level == Level::Subject;
        let has_cases = variants.iter().any(|variant| metric.cases(variant).is_none_or(|cases| cases > 0.0));
        is_main && has_cases && !(no_false_deaths && metric.is(detection::FALSE_DEATHS_OF_HEALTHY))
    });
    if is_comparison(variants) {
        metrics.retain(|metric| !variants.iter().all(|variant| lacks_samples(metric, variant)));
        // Skipped writes lower the bytes, so they stand beside them.
        metrics.sort_by_key(|metric| !is_among(metric, &[bandwidth::WIRE, throughput::SKIPPED]));
    }
    metrics
}

/// The largest share of bytes that set up connections in any variant.
pub(crate) fn share_of_handshakes(variants: &[VariantResult]) -> f64 {
    variants.iter().map(|variant| variant.bandwidth.handshake_share()).fold(0.0, f64::max)
}

/// Whether most bytes of a variant set up connections. A system with permanent connections or with UDP does not have this
/// cost.
pub(crate) fn is_mostly_handshakes(variants: &[VariantResult]) -> bool {
    share_of_handshakes(variants) > 0.5
}
