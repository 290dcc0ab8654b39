//! Estimates the CPU time that a simulation takes.

use rumormill_coordinator::NodeFactory;
use rumormill_scenario::{Case, Mode};

/// CPU-seconds per idle node per simulated second.
const IDLE_NODE_FRACTION: f64 = 20e-6;
/// CPU time per delivery in a small cluster.
const DELIVERY_SECONDS: f64 = 6e-6;
/// CPU time per byte of full state, for single pages and for bundles.
const STATE_BYTE_SECONDS: f64 = 2e-11;
const BUNDLED_STATE_BYTE_SECONDS: f64 = 3e-12;
/// CPU cost of QUIC fidelity relative to message fidelity.
const QUIC_FACTOR: f64 = 4.0;

/// Estimates the CPU time per simulated second, to within a factor of about 2.
pub(crate) fn cores(case: &Case, factory: &NodeFactory) -> f64 {
    let nodes = case.cluster.nodes as f64;
    let seconds = case.expected_duration().as_secs_f64();

    let state_bytes = factory.footprint(case).state_bytes_per_second;
    let state_byte_seconds =
        if case.allows_bundles() { BUNDLED_STATE_BYTE_SECONDS } else { STATE_BYTE_SECONDS };

    let deliveries = case.random_write_count() * nodes / seconds;
    let factor = if case.mode() == Mode::Packets { QUIC_FACTOR } else { 1.0 };
    factor * (nodes * IDLE_NODE_FRACTION + deliveries * DELIVERY_SECONDS + state_bytes * state_byte_seconds)
}
