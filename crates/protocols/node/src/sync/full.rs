//! Full-state anti-entropy in both directions, like memberlist's push/pull.

use rumormill_protocol::{ClusterShape, NodeId};

use super::{
    StrategyDefinition, TrafficEstimate,
    periodic::{self, SyncPayload},
};
use crate::{
    config::{Config, Peers},
    node::Context,
    replication::{Reconciliation, Replica},
    util::mix2,
};

pub(super) const DEFINITION: StrategyDefinition = StrategyDefinition {
    name: "full",
    description: "In each round, a node and its peer send each other their whole state.",
    peers: &[Peers::Sticky, Peers::Uniform],
    is_periodic: true,
    settings: periodic::SETTINGS,
    reconciliation: Reconciliation::FullState,
    warm_up: periodic::push_pull_warm_up,
    cost,
    start: periodic::start::<FullState>,
};

/// Per-entry overhead for the key, writer and version.
const ENTRY_OVERHEAD_BYTES: f64 = 24.0;

#[derive(Debug, Default)]
pub(super) struct FullState;

impl SyncPayload for FullState {
    fn send(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        let estimate_seed = mix2(cx.now.nanos(), u64::from(peer.0));
        let state = replica.store().state();
        let pages = if cx.config.bundles_pages {
            state.bundles(estimate_seed, replica.burst_bytes(peer))
        } else {
            state.pages(estimate_seed)
        };
        replica.queue_pages(cx, peer, pages);
    }
}

fn cost(config: &Config, cluster: &ClusterShape) -> TrafficEstimate {
    let nodes = cluster.nodes;
    let transfers = 2 * config.exchanges_per_round(nodes);
    let node_bytes = cluster.state_bytes_per_node + cluster.keys_per_node * ENTRY_OVERHEAD_BYTES;

    let round_bytes = transfers as f64 * (nodes as f64).powi(2) * node_bytes;
    TrafficEstimate {
        state_bytes_per_second: round_bytes / config.sync_interval.as_secs_f64(),
        ..TrafficEstimate::default()
    }
}
