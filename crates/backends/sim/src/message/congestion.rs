//! Finds results that QUIC's congestion control would change. The model of messages has none.

use rumormill_metrics::{Problem, VariantResult};
use rumormill_net::MAX_PACKET_BYTES;
use rumormill_scenario::Scenario;

/// A result gets a warning if the mean node sends more than this share of the limit of one connection. Messages come
/// in bursts, and can all use the same connection.
const WARNING_FRACTION: f64 = 0.25;

/// The warning, if the loss of the network would limit the connections.
///
/// A connection carries √(3 / (2 · loss)) packets per round trip (Mathis and others, "The macroscopic behavior of the
/// TCP congestion avoidance algorithm", 1997).
pub(crate) fn warning(scenario: &Scenario, result: &VariantResult) -> Option<Problem> {
    let round_trip_seconds = 2.0 * scenario.latency_max().as_secs_f64();
    let window_bytes = f64::from(MAX_PACKET_BYTES) * (1.5 / scenario.network.loss).sqrt();
    let limit_bytes_per_second = window_bytes / round_trip_seconds;
    let sent_bytes_per_second = result.wire_rate();
    (sent_bytes_per_second > limit_bytes_per_second * WARNING_FRACTION)
        .then_some(Problem::NoCongestionControl { limit_bytes_per_second, sent_bytes_per_second })
}

/// The sentence for a result whose writes had to catch up after a cut.
pub(crate) fn omission(scenario: &Scenario) -> Option<String> {
    let has_healed_partition =
        scenario.faults.iter().any(|fault| fault.kind.is_partition() && fault.duration.is_some());
    (has_healed_partition && scenario.has_writes()).then(|| {
        "This simulation has no congestion control. After a cut, real QUIC can need some seconds longer for the missed writes. \
         --fidelity quic shows this."
            .to_owned()
    })
}
