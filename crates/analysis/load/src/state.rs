//! Sizes the state of each step, so that it grows with the write rate.
//!
//! With a fixed state, a fast protocol ends up overwriting its writes in flight, and full-state gossip costs the same
//! at every rate. Neither would have a limit to find.

use std::time::Duration;

use rumormill_results::GrowingState;
use rumormill_scenario::{Case, MAX_KEYS_PER_NODE};

/// The mean time between two writes to a key, unless gossip is slow.
const REWRITE_SECONDS: f64 = 120.0;

/// With slow gossip, that time is this multiple of the p99 convergence latency at a light load.
const REWRITE_LATENCIES: f64 = 5.0;

/// With bursts, it is this multiple of their interval, so that a burst overwrites only 2% of its own writes.
const REWRITE_BURSTS: f64 = 25.0;

/// The most bytes of values, and the most keys × nodes. They are fixed, so that all machines run the same steps.
const MAX_STATE_BYTES: usize = 500_000_000;
const MAX_REPLICATED_KEYS: usize = 50_000_000;

/// Libraries and programs share no memory between their nodes, and get their initial keys one write at a time.
const MAX_EXTERNAL_KEYS: usize = 4_096;

/// The rule for a case. Pass `has_external_code` if any variant of the test is a library or a program.
pub(crate) fn growing_state(case: &Case, has_external_code: bool) -> GrowingState {
    let value_bytes = case.cluster.value_bytes.max(case.workload.write_bytes).max(1);
    let mut stored_keys = (MAX_STATE_BYTES / value_bytes).min(MAX_REPLICATED_KEYS / case.total_nodes());
    if has_external_code {
        stored_keys = stored_keys.min(MAX_EXTERNAL_KEYS);
    }

    // Nodes that join later own keys too, and `cluster.constant_bytes` may take one.
    let per_owner = stored_keys / case.owner_count().max(writers(case));
    let keys_max = writers(case) * per_owner.clamp(1, MAX_KEYS_PER_NODE - 1);
    let rewrite_seconds = REWRITE_SECONDS.max(REWRITE_BURSTS * case.workload.burst_interval.as_secs_f64());
    GrowingState { rewrite_seconds, keys_max }
}

/// Makes rewrites rare enough for a protocol with this p99 convergence latency.
pub(crate) fn allow_for_latency(state: &mut GrowingState, p99: Duration) {
    state.rewrite_seconds = state.rewrite_seconds.max(rewrite_seconds_for(p99.as_secs_f64()));
}

/// The time between rewrites that a p99 convergence latency calls for, rounded up to ten seconds.
pub(crate) fn rewrite_seconds_for(p99_seconds: f64) -> f64 {
    (REWRITE_LATENCIES * p99_seconds / 10.0).ceil() * 10.0
}

/// The keys of each writer at a rate in writes per second.
pub(crate) fn keys_per_node(state: GrowingState, case: &Case, rate: f64) -> usize {
    let keys = rate.min(state.capped_rate()) * state.rewrite_seconds;
    ((keys / writers(case) as f64).round() as usize).max(1)
}

fn writers(case: &Case) -> usize {
    case.writers().len().max(1)
}
