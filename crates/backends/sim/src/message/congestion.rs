//! Flags results that congestion control would change, since message fidelity doesn't model it.

use rumormill_metrics::{Problem, VariantResult};
use rumormill_net::MAX_PACKET_BYTES;
use rumormill_scenario::Scenario;

/// Warn when the mean per-node bandwidth exceeds this fraction of one connection's throughput limit.
/// The margin allows for bursts that all use the same connection.
const WARNING_FRACTION: f64 = 0.25;

/// Returns a warning if packet loss would throttle real connections.
///
/// A connection carries √(3 / (2 · loss)) packets per round trip (Mathis et al., "The macroscopic
/// behavior of the TCP congestion avoidance algorithm", 1997).
pub(crate) fn warning(scenario: &Scenario, result: &VariantResult) -> Option<Problem> {
    let round_trip_seconds = 2.0 * scenario.latency_max().as_secs_f64();
    let window_bytes = f64::from(MAX_PACKET_BYTES) * (1.5 / scenario.network.loss).sqrt();
    let limit_bytes_per_second = window_bytes / round_trip_seconds;
    let sent_bytes_per_second = result.wire_rate();
    (sent_bytes_per_second > limit_bytes_per_second * WARNING_FRACTION)
        .then_some(Problem::NoCongestionControl { limit_bytes_per_second, sent_bytes_per_second })
}

/// Returns a caveat for scenarios in which writes catch up after a partition heals.
pub(crate) fn limitation(scenario: &Scenario) -> Option<String> {
    let has_healed_partition =
        scenario.faults.iter().any(|fault| fault.kind.is_partition() && fault.duration.is_some());
    (has_healed_partition && scenario.has_writes()).then(|| {
        "This simulation doesn't model congestion control, so real QUIC may take a few seconds longer to \
         catch up after a partition. Use `--fidelity quic` to measure this."
            .to_owned()
    })
}
