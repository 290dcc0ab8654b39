//! Compares the same scenario in several backends, for example in the simulator and on real nodes.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{Metric, MetricGroup, Run, main_message_types, metric};

/// Percentiles of fewer samples are too noisy to compare.
const MIN_SAMPLES: u64 = 20;

/// Allowed relative difference of bytes on the wire.
const WIRE_TOLERANCE: f64 = 0.03;
/// Allowed relative difference of packets.
const PACKETS_TOLERANCE: f64 = 0.05;
/// Allowed relative difference of median times.
const LATENCY_TOLERANCE: f64 = 0.10;

/// The difference between a metric of one row and the same metric of the reference. The two rows
/// differ only in their backend.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Difference {
    /// Name of the row.
    pub variant: String,
    /// Name of the reference row.
    pub reference: String,
    /// The metric.
    pub metric: Metric,
    /// The value in the variant.
    pub value: f64,
    /// The value in the reference.
    pub expected: f64,
    /// Largest allowed difference, in the unit of the metric. Absent for metrics without a tolerance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allowed: Option<f64>,
    /// Whether the difference is within the tolerance. Absent if there is no tolerance, if a median has fewer
    /// than 20 failures or writes, or if the run ended before the events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<bool>,
}

impl Difference {
    /// The difference relative to the reference. `None` if only the reference is 0.
    pub fn fraction(&self) -> Option<f64> {
        if self.value == self.expected {
            return Some(0.0);
        }
        let fraction = self.value / self.expected - 1.0;
        fraction.is_finite().then_some(fraction)
    }

    /// The largest allowed difference, relative to the reference.
    pub fn allowed_fraction(&self) -> Option<f64> {
        self.allowed.map(|allowed| allowed / self.expected).filter(|fraction| fraction.is_finite())
    }
}

/// Compares all variants with the last one, metric by metric. The allowed difference of convergence times is
/// at least one gossip interval because a write waits up to that long.
pub fn differences(runs: &[&Run], gossip_interval: Duration) -> Vec<Difference> {
    let Some((reference, others)) = runs.split_last() else { return Vec::new() };

    // Percentiles above the median vary too much between runs.
    let mut metrics: Vec<_> =
        Metric::all().filter(|metric| metric.is_compared() && metric.tail_quantile().is_none()).collect();
    metrics.extend(main_message_types(&Vec::from_iter(runs.iter().map(|run| &run.metrics))));

    let mut all = Vec::new();
    for run in others {
        all.extend(metrics.iter().filter_map(|&metric| difference(metric, run, reference, gossip_interval)));
    }
    all
}

fn difference(
    metric: Metric,
    variant: &Run,
    reference: &Run,
    gossip_interval: Duration,
) -> Option<Difference> {
    let value = variant.metrics.number(metric)?;
    let expected = reference.metrics.number(metric)?;

    let tolerance = match metric {
        metric::BANDWIDTH => Some(WIRE_TOLERANCE),
        metric::PACKETS => Some(PACKETS_TOLERANCE),
        _ if !metric.is_latency() => None,
        // Both take their latencies from the same model, so agreement would prove nothing.
        _ if !variant.conditions.is_real_time() && !reference.conditions.is_real_time() => None,
        _ if metric.group == MetricGroup::Convergence => {
            Some(LATENCY_TOLERANCE.max(gossip_interval.as_secs_f64() / expected.max(1e-6)))
        }
        _ => Some(LATENCY_TOLERANCE),
    };
    let allowed = tolerance.map(|tolerance| tolerance * expected);

    let within = if let Some(allowed) = allowed
        && is_reliable(metric, variant)
        && is_reliable(metric, reference)
    {
        Some((value - expected).abs() <= allowed)
    } else {
        None
    };

    Some(Difference {
        variant: variant.labels.point.row_name(&variant.labels.variant),
        reference: reference.labels.point.row_name(&reference.labels.variant),
        metric,
        value,
        expected,
        allowed,
        within,
    })
}

/// Whether a metric rests on enough independent samples, and the run didn't end before them.
fn is_reliable(metric: Metric, variant: &Run) -> bool {
    let samples = match metric.group {
        MetricGroup::Convergence => Some(variant.metrics.count(metric::WRITES)),
        // Nodes that join, leave or recover together aren't independent.
        MetricGroup::Detection if metric.statistic.is_none() => Some(1),
        MetricGroup::CatchUp | MetricGroup::Churn | MetricGroup::Election => Some(1),
        MetricGroup::Detection => Some(variant.metrics.count(metric::FAILURES)),
        MetricGroup::Consensus => Some(variant.metrics.count(metric::PROPOSALS)),
        _ => None,
    };

    samples.is_none_or(|samples| samples >= MIN_SAMPLES)
        && !variant.metrics.get(metric).is_some_and(|measured| measured.is_lower_bound)
}

#[cfg(test)]
mod tests {

    use super::*;

    /// A variant with these rates of wire bytes and packets. `detection` and `convergence` are pairs of a
    /// count and a median time in µs.
    fn variant(name: &str, wire: f64, packets: f64, detection: (u64, u64), convergence: (u64, u64)) -> Run {
        let (failures, dead_us) = detection;
        let (writes, all_us) = convergence;
        let mut run = Run::default();
        run.labels.variant = name.into();
        run.metrics.set(metric::BANDWIDTH, wire);
        run.metrics.set(metric::BANDWIDTH_FOR.of_type("probe"), wire * 0.5);
        run.metrics.set(metric::BANDWIDTH_FOR.of_type("quic-close"), wire * 0.001);
        run.metrics.set(metric::PACKETS, packets);
        run.metrics.set(metric::WRITES, writes);
        run.metrics.set(metric::CONVERGENCE, Duration::from_micros(all_us));
        run.metrics.set(metric::FAILURES, failures);
        run.metrics.set(metric::FIRST_DEAD, Duration::from_micros(dead_us));
        run.metrics.set(metric::UNDETECTED, 0);
        run
    }

    fn find<'a>(all: &'a [Difference], metric: &str) -> &'a Difference {
        all.iter()
            .find(|difference| difference.metric.name() == metric)
            .unwrap_or_else(|| panic!("{metric} in {all:#?}"))
    }

    #[test]
    fn bytes_packets_and_latencies_have_different_tolerances() {
        let sim = variant("sim", 1_029.0, 10.6, (20, 1_090_000), (20, 390_000));
        let local = variant("local", 1_000.0, 10.0, (20, 1_000_000), (20, 200_000));
        let all = differences(&[&sim, &local], Duration::from_millis(200));

        let within = |metric| find(&all, metric).within;
        assert_eq!(within("bandwidth-mean"), Some(true));
        assert_eq!(within("packets"), Some(false));
        assert_eq!(within("first-dead-p50"), Some(true));
        // The difference of 190 ms is 95% of the reference, but less than one gossip interval.
        assert_eq!(within("convergence-p50"), Some(true));

        let wire = find(&all, "bandwidth-mean");
        assert_eq!((wire.variant.as_str(), wire.reference.as_str()), ("sim", "local"));
        assert!(wire.fraction().is_some_and(|fraction| (fraction - 0.029).abs() < 1e-9));
        assert!(wire.allowed_fraction().is_some_and(|fraction| (fraction - 0.03).abs() < 1e-9));
    }

    #[test]
    fn medians_need_enough_samples_to_be_compared() {
        let few = variant("sim", 1.0, 1.0, (19, 5_000_000), (0, 0));
        let many = variant("local", 1.0, 1.0, (20, 1_000_000), (0, 0));
        let all = differences(&[&few, &many], Duration::ZERO);
        let dead = find(&all, "first-dead-p50");
        assert_eq!((dead.within, dead.fraction()), (None, Some(4.0)));
    }

    #[test]
    fn the_last_variant_is_the_reference_and_small_categories_are_omitted() {
        let variants = ["message", "quic", "local"].map(|name| variant(name, 1e3, 1.0, (0, 0), (0, 0)));
        let all = differences(&variants.each_ref(), Duration::ZERO);
        assert!(all.iter().all(|difference| difference.reference == "local"));
        assert_eq!(all.iter().filter(|difference| difference.variant == "quic").count() * 2, all.len());
        assert_eq!(find(&all, "bandwidth-for-probe").allowed, None);
        assert!(all.iter().all(|difference| !difference.metric.name().ends_with("quic-close")));
        assert_eq!(differences(&[], Duration::ZERO), []);
    }

    #[test]
    fn a_difference_from_zero_has_no_fraction() {
        let mut nothing = find(&differences(&pair().each_ref(), Duration::ZERO), "undetected").clone();
        assert_eq!(nothing.fraction(), Some(0.0));
        nothing.value = 3.0;
        assert_eq!(nothing.fraction(), None);
    }

    fn pair() -> [Run; 2] {
        ["sim", "local"].map(|name| variant(name, 1.0, 1.0, (0, 0), (0, 0)))
    }
}
