//! Estimates the random error of a run's metrics from the run itself.

use std::collections::BTreeMap;

use rumormill_net::TrafficCounters;
use rumormill_protocol::{Cause, IpVersion};

use crate::{
    Histogram, Percentiles, Statistic,
    bandwidth::{CAUSES_OF_WRITES, PACKETS, TCP, WIRE, cause_path},
    detection::{FALSE_POSITIVES, FALSE_POSITIVES_OF_HEALTHY, FALSE_SUSPICIONS},
    statistics::{Batch, DIFFERENCE_95, error_of_sum, quantile_error, standard_error, without_writes},
    wire_bytes_by_cause,
};

/// The counts of one part of the measured phase, for all nodes together. All parts have the same length.
#[derive(Clone, Debug, Default)]
pub(crate) struct PartCounts {
    /// Traffic that was sent.
    pub(crate) traffic_counters: TrafficCounters,
    /// The part of the traffic that was sent to other zones.
    pub(crate) across_zones_bytes: u64,
    /// How long the nodes were up, in seconds over all nodes.
    pub(crate) node_seconds: f64,
    /// Applied writes, counted once per node. The bytes for writes depend on this number.
    pub(crate) applied_writes: u64,
    /// Live nodes that became suspected.
    pub(crate) false_suspicions: u64,
    /// Live nodes that were declared dead.
    pub(crate) false_positives: u64,
    /// Declarations about nodes without a fault.
    pub(crate) false_positives_of_healthy: u64,
}

/// The standard errors of the bandwidth metrics, by their paths in a variant. They come from the differences
/// between equally long parts of the measured phase. `node_seconds` is the total time that all nodes were up.
///
/// Bytes that follow from the number of writes are not noise. `rumormill diff` corrects for them too.
pub(crate) fn bandwidth_errors(
    parts: &[PartCounts],
    node_seconds: f64,
    ip: IpVersion,
) -> BTreeMap<String, f64> {
    if node_seconds <= 0.0 {
        return BTreeMap::new();
    }
    let mut batches = BTreeMap::<String, Vec<Batch>>::new();
    for part in parts {
        let writes = part.applied_writes as f64;
        for (cause, bytes) in wire_bytes_by_cause(&part.traffic_counters, ip) {
            let amount = bytes as f64;
            let for_writes = if CAUSES_OF_WRITES.contains(&cause) { amount } else { 0.0 };
            batches.entry(cause_path(cause)).or_default().push(Batch { amount, for_writes, writes });
        }
        let packets = Batch { amount: part.traffic_counters.packets as f64, for_writes: 0.0, writes };
        batches.entry(PACKETS.path()).or_default().push(packets);
    }
    batches.retain(|_, batches| batches.iter().any(|batch| batch.amount != 0.0));
    let wire_error = error_of_sum(&wire_parts(parts, node_seconds, ip)).map(|error| (WIRE.path(), error));
    let others = batches.into_iter();
    others
        .filter_map(|(path, batches)| Some((path, standard_error(&batches)? / node_seconds)))
        .chain(wire_error)
        .collect()
}

/// The contribution of each part to the bytes per node and second, corrected for the number of writes.
pub(crate) fn wire_parts(parts: &[PartCounts], node_seconds: f64, ip: IpVersion) -> Vec<f64> {
    let mut batches = Vec::new();
    for part in parts {
        let by_cause = wire_bytes_by_cause(&part.traffic_counters, ip)
            .filter(|(cause, _)| CAUSES_OF_WRITES.contains(cause));
        batches.push(Batch {
            amount: part.traffic_counters.wire_bytes(ip) as f64,
            for_writes: by_cause.map(|(_, bytes)| bytes as f64).sum(),
            writes: part.applied_writes as f64,
        });
    }
    without_writes(&batches).into_iter().map(|bytes| bytes / node_seconds).collect()
}

/// How much the mean bytes on the wire and over TCP can differ with another seed, as a share, by their paths in a variant.
/// `counters_by_node` and `seconds` have a value for each node. `suspicions_error` is the relative standard error
/// of the number of false suspicions, which depends on the seed too.
pub(crate) fn seed_differences(
    counters_by_node: &[TrafficCounters],
    seconds: &[f64],
    parts: &[PartCounts],
    suspicions_error: f64,
    ip: IpVersion,
) -> BTreeMap<String, f64> {
    let wire: Vec<f64> =
        counters_by_node.iter().map(|traffic_counters| traffic_counters.wire_bytes(ip) as f64).collect();
    let tcp: Vec<f64> =
        counters_by_node.iter().map(|traffic_counters| traffic_counters.tcp_wire_bytes(ip) as f64).collect();
    let tcp_parts: Vec<f64> =
        parts.iter().map(|part| part.traffic_counters.tcp_wire_bytes(ip) as f64).collect();
    let news_error = suspicions_error * share_of_causes(counters_by_node, &[Cause::News.name()]);
    let wire_error = relative_error(&wire, seconds, &wire_parts(parts, 1.0, ip));
    let tcp_error = relative_error(&tcp, seconds, &tcp_parts);
    let errors = [(WIRE, wire_error.map(|error| error.hypot(news_error))), (TCP, tcp_error)];
    errors.into_iter().filter_map(|(row, error)| Some((row.path(), DIFFERENCE_95 * error?))).collect()
}

/// The relative standard error of the sum of all bytes.
///
/// Differences between nodes overestimate it if nodes have different roles. Differences between parts of the phase
/// overestimate it if every run has the same bursts, for example after a planned crash.
/// So the smaller estimate counts.
fn relative_error(bytes: &[f64], seconds: &[f64], parts: &[f64]) -> Option<f64> {
    let total: f64 = bytes.iter().sum();
    let rate = total / seconds.iter().sum::<f64>();
    if total <= 0.0 || !rate.is_finite() {
        return None;
    }
    let squares: f64 =
        bytes.iter().zip(seconds).map(|(bytes, seconds)| (bytes - rate * seconds).powi(2)).sum();
    // An exchange adds bytes to two nodes, which doubles the variance.
    let between_nodes = (2.0 * squares).sqrt();
    Some(between_nodes.min(error_of_sum(parts)?) / total)
}

/// The relative standard error of the number of events that come at random times. The number has a Poisson distribution.
pub(crate) fn error_of_count(events: u64) -> f64 {
    if events == 0 { 0.0 } else { 1.0 / (events as f64).sqrt() }
}

/// The share of these causes in the bytes of all messages.
pub(crate) fn share_of_causes(counters_by_node: &[TrafficCounters], causes: &[&str]) -> f64 {
    let mut cause_bytes = 0;
    let mut all = 0;
    for traffic_counters in counters_by_node {
        for cause in Cause::ALL {
            let bytes = traffic_counters.compressed[cause.index()];
            all += bytes;
            cause_bytes += if causes.contains(&cause.name()) { bytes } else { 0 };
        }
    }
    if all == 0 { 0.0 } else { cause_bytes as f64 / all as f64 }
}

/// The standard errors of the numbers of false alarms, by their paths in a variant. False alarms come in
/// bursts, so the parts of a run differ strongly.
pub(crate) fn alarm_errors(parts: &[PartCounts]) -> BTreeMap<String, f64> {
    let suspicions = error_of_counts(parts.iter().map(|part| part.false_suspicions));
    let deaths = error_of_counts(parts.iter().map(|part| part.false_positives));
    let healthy_deaths = error_of_counts(parts.iter().map(|part| part.false_positives_of_healthy));
    [(FALSE_SUSPICIONS, suspicions), (FALSE_POSITIVES, deaths), (FALSE_POSITIVES_OF_HEALTHY, healthy_deaths)]
        .into_iter()
        .filter_map(|(row, error)| Some((row.path(), error?)))
        .collect()
}

fn error_of_counts(counts: impl Iterator<Item = u64>) -> Option<f64> {
    let batches: Vec<_> = counts.map(|count| Batch { amount: count as f64, ..Batch::default() }).collect();
    standard_error(&batches)
}

/// The standard errors of a histogram's median and 99th percentile, by their paths. `samples` is
/// the number of independent samples. A percentile with too few samples is left out.
pub(crate) fn time_errors(
    row: Percentiles,
    histogram: &Histogram,
    samples: u64,
) -> impl Iterator<Item = (String, f64)> {
    [Statistic::P50, Statistic::P99].into_iter().filter_map(move |statistic| {
        Some((row.at(statistic).path(), quantile_error(histogram, statistic.quantile()?, samples)?))
    })
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::{Cause, Sizes};

    use super::*;

    #[test]
    fn bytes_for_writes_have_no_error_and_other_rates_have_that_of_their_variation() {
        let part = |writes: u64, probes: u64| {
            let mut traffic_counters = TrafficCounters::default();
            for _ in 0..writes {
                traffic_counters.message(Cause::Delta, Sizes { payload: 100, compressed: 100 });
            }
            for _ in 0..probes {
                traffic_counters.message(Cause::Probe, Sizes { payload: 10, compressed: 10 });
            }
            PartCounts { traffic_counters, applied_writes: writes, ..PartCounts::default() }
        };
        let errors = bandwidth_errors(&[part(3, 5), part(1, 7), part(2, 3), part(4, 5)], 40.0, IpVersion::V4);
        assert!(errors[&cause_path("delta")] < 1e-9, "{errors:?}");
        assert_eq!(errors.get(&cause_path("news")), None, "never sent");
        // The variance of 50, 70, 30 and 50 is 800/3. The variance of their sum is four times that.
        let expected = (3_200.0_f64 / 3.0).sqrt() / 40.0;
        assert!((errors[&cause_path("probe")] - expected).abs() < 1e-12, "{errors:?}");
        assert_eq!(bandwidth_errors(&[part(1, 1)], 40.0, IpVersion::V4), BTreeMap::new());
    }

    /// The expected difference between two seeds for nodes that sent these bytes over TCP, in parts with these sums.
    fn difference(nodes: &[u64], parts: &[u64]) -> f64 {
        let sent = |tcp_bytes: &u64| TrafficCounters {
            tcp_bytes: *tcp_bytes,
            quic_bytes: *tcp_bytes,
            ..TrafficCounters::default()
        };
        let counters_by_node: Vec<_> = nodes.iter().map(sent).collect();
        let parts: Vec<_> = parts
            .iter()
            .map(|sum| PartCounts { traffic_counters: sent(sum), ..PartCounts::default() })
            .collect();
        let seconds = vec![1.0; nodes.len()];
        seed_differences(&counters_by_node, &seconds, &parts, 0.0, IpVersion::V4)[&WIRE.path()]
    }

    #[test]
    fn planned_bursts_and_roles_of_nodes_do_not_depend_on_the_seed() {
        // All nodes send the same, but only in one part. Then one node sends everything, equally in all parts.
        assert!(difference(&[100; 10], &[0, 0, 1_000, 0, 0]) < 1e-9);
        assert!(difference(&[1_000, 0, 0, 0, 0], &[200; 5]) < 1e-9);
        // Every other node had an exchange of 100 B, at a random time.
        let random = difference(&[100, 0, 0, 100, 0, 100, 100, 0], &[200, 0, 100, 100, 0]);
        assert!((0.5..2.0).contains(&random), "{random}");
    }

    #[test]
    fn the_error_of_a_single_burst_is_as_large_as_the_burst() {
        let part = |false_suspicions| PartCounts { false_suspicions, ..PartCounts::default() };
        let burst: Vec<_> = [0, 0, 40, 0, 0].map(part).into();
        let errors = alarm_errors(&burst);
        assert!((errors[&FALSE_SUSPICIONS.path()] - 40.0).abs() < 1e-9, "{errors:?}");
        assert!(errors[&FALSE_POSITIVES.path()].abs() < 1e-9, "{errors:?}");
    }
}
