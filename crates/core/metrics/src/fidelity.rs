//! Compares the same scenario in several backends, for example in the simulator and on real nodes.

use rumormill_protocol::Unit;
use serde::{Deserialize, Serialize};

use crate::{
    Metric, MetricGroup, Statistic, VariantResult,
    bandwidth::{PACKETS, WIRE},
    catalog::sections,
};

/// Percentiles of fewer samples are too noisy to compare.
const SAMPLES_MIN: u64 = 20;

/// Allowed relative difference of bytes on the wire.
const WIRE_TOLERANCE: f64 = 0.03;
/// Allowed relative difference of packets.
const PACKETS_TOLERANCE: f64 = 0.05;
/// Allowed relative difference of median times.
const LATENCY_TOLERANCE: f64 = 0.10;

/// The difference between a metric of one variant and the same metric of the reference. The two variants
/// differ only in their backend.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Difference {
    /// Name of the variant.
    pub variant: String,
    /// Name of the reference variant.
    pub reference: String,
    /// Path of the metric in a variant.
    pub metric: String,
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
pub fn differences(variants: &[VariantResult], gossip_interval_us: u64) -> Vec<Difference> {
    let Some((reference, others)) = variants.split_last() else { return Vec::new() };
    let mut metrics: Vec<_> = sections(variants).into_iter().flat_map(|section| section.metrics).collect();
    // Percentiles above the median vary too much between runs, and the machine's own costs differ between
    // backends.
    metrics.retain(|metric| {
        metric.is_compared() && !metric.is_machine_cost() && metric.statistic != Some(Statistic::P99)
    });

    let mut all = Vec::new();
    for variant in others {
        all.extend(
            metrics
                .iter()
                .filter_map(|metric| difference(metric, variant, reference, gossip_interval_us as f64)),
        );
    }
    all
}

fn difference(
    metric: &Metric,
    variant: &VariantResult,
    reference: &VariantResult,
    gossip_interval_us: f64,
) -> Option<Difference> {
    let value = metric.compared(variant)?;
    let expected = metric.compared(reference)?;

    let tolerance = match metric.unit {
        _ if metric.is(WIRE) => Some(WIRE_TOLERANCE),
        _ if metric.is(PACKETS) => Some(PACKETS_TOLERANCE),
        Unit::Micros if metric.group == MetricGroup::Convergence => {
            Some(LATENCY_TOLERANCE.max(gossip_interval_us / expected.max(1.0)))
        }
        Unit::Micros => Some(LATENCY_TOLERANCE),
        _ => None,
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
        variant: variant.name.clone(),
        reference: reference.name.clone(),
        metric: metric.path.clone(),
        value,
        expected,
        allowed,
        within,
    })
}

/// Whether a metric rests on enough independent samples, and the run didn't end before them.
fn is_reliable(metric: &Metric, variant: &VariantResult) -> bool {
    let samples = match metric.group {
        MetricGroup::Convergence => Some(variant.convergence.writes),
        // Nodes that join, leave or recover together aren't independent.
        MetricGroup::Detection if metric.statistic.is_none() => Some(1),
        MetricGroup::CatchUp | MetricGroup::Churn => Some(1),
        MetricGroup::Detection => Some(variant.detection.failures),
        MetricGroup::Consensus => variant.consensus.as_ref().map(|consensus| consensus.proposals),
        _ => None,
    };

    samples.is_none_or(|samples| samples >= SAMPLES_MIN)
        && !metric.get(variant).is_some_and(|measured| measured.is_lower_bound)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Bandwidth, Convergence, Detection, NodeDistribution, Summary};

    fn summary(count: u64, us: u64) -> Summary {
        Summary { count, p50: us, ..Summary::default() }
    }

    /// A variant with these rates of wire bytes and packets. `detection` and `convergence` are pairs of a
    /// count and a median time in µs.
    fn variant(
        name: &str,
        wire: f64,
        packets: f64,
        detection: (u64, u64),
        convergence: (u64, u64),
    ) -> VariantResult {
        let (failures, dead_us) = detection;
        let (writes, all_us) = convergence;
        VariantResult {
            name: name.into(),
            nodes: 10,
            measured_seconds: 60.0,
            bandwidth: Bandwidth {
                wire_bytes_per_node_per_second: NodeDistribution {
                    mean: wire,
                    ..NodeDistribution::default()
                },
                by_category_bytes_per_node_per_second: [("probe", wire * 0.5), ("leave", wire * 0.001)]
                    .map(|(category, bytes)| (category.to_owned(), bytes))
                    .into(),
                packets_per_node_per_second: packets,
                ..Bandwidth::default()
            },
            convergence: Convergence {
                writes,
                reach_all_us: summary(writes, all_us),
                ..Convergence::default()
            },
            detection: Detection {
                failures,
                first_dead_us: summary(failures, dead_us),
                ..Detection::default()
            },
            ..VariantResult::default()
        }
    }

    fn find<'a>(all: &'a [Difference], metric: &str) -> &'a Difference {
        all.iter()
            .find(|difference| difference.metric == metric)
            .unwrap_or_else(|| panic!("{metric} in {all:#?}"))
    }

    #[test]
    fn bytes_packets_and_latencies_have_different_tolerances() {
        let sim = variant("sim", 1_029.0, 10.6, (20, 1_090_000), (20, 390_000));
        let local = variant("local", 1_000.0, 10.0, (20, 1_000_000), (20, 200_000));
        let all = differences(&[sim, local], 200_000);

        let within = |metric| find(&all, metric).within;
        assert_eq!(within("bandwidth.wire_bytes_per_node_per_second.mean"), Some(true));
        assert_eq!(within("bandwidth.packets_per_node_per_second"), Some(false));
        assert_eq!(within("detection.first_dead_us.p50"), Some(true));
        // The difference of 190 ms is 95% of the reference, but less than one gossip interval.
        assert_eq!(within("convergence.reach_all_us.p50"), Some(true));

        let wire = find(&all, "bandwidth.wire_bytes_per_node_per_second.mean");
        assert_eq!((wire.variant.as_str(), wire.reference.as_str()), ("sim", "local"));
        assert!(wire.fraction().is_some_and(|fraction| (fraction - 0.029).abs() < 1e-9));
        assert!(wire.allowed_fraction().is_some_and(|fraction| (fraction - 0.03).abs() < 1e-9));
    }

    #[test]
    fn medians_need_enough_samples_to_be_compared() {
        let few = variant("sim", 1.0, 1.0, (19, 5_000_000), (0, 0));
        let many = variant("local", 1.0, 1.0, (20, 1_000_000), (0, 0));
        let all = differences(&[few, many], 0);
        let dead = find(&all, "detection.first_dead_us.p50");
        assert_eq!((dead.within, dead.fraction()), (None, Some(4.0)));
        assert!(all.iter().all(|difference| !difference.metric.starts_with("convergence.t")));
    }

    #[test]
    fn the_last_variant_is_the_reference_and_small_categories_are_omitted() {
        let variants = ["message", "quic", "local"].map(|name| variant(name, 1e3, 1.0, (0, 0), (0, 0)));
        let all = differences(&variants, 0);
        assert!(all.iter().all(|difference| difference.reference == "local"));
        assert_eq!(all.iter().filter(|difference| difference.variant == "quic").count() * 2, all.len());
        assert_eq!(find(&all, "bandwidth.by_category_bytes_per_node_per_second.probe").allowed, None);
        assert!(all.iter().all(|difference| !difference.metric.ends_with(".leave")));
        assert_eq!(differences(&[], 0), []);
    }

    #[test]
    fn a_difference_from_zero_has_no_fraction() {
        let mut nothing = find(&differences(&pair(), 0), "detection.undetected").clone();
        assert_eq!(nothing.fraction(), Some(0.0));
        nothing.value = 3.0;
        assert_eq!(nothing.fraction(), None);
    }

    fn pair() -> [VariantResult; 2] {
        ["sim", "local"].map(|name| variant(name, 1.0, 1.0, (0, 0), (0, 0)))
    }
}
