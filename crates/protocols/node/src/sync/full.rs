//! Full-state anti-entropy in both directions, like memberlist's push/pull.

use rumormill_protocol::{ClusterShape, NodeId};

use super::{
    CostEstimate, StrategyDefinition, SyncMessage,
    periodic::{self, SyncPayload},
};
use crate::{
    context::{Config, Context, Peers},
    replication::{Reconciliation, Replica},
};

pub(super) const DEFINITION: StrategyDefinition = StrategyDefinition {
    name: "full",
    description: "In each round, a node and its peer send each other their whole state.",
    peers: &[Peers::Sticky, Peers::Uniform],
    is_periodic: true,
    settings: periodic::SETTINGS,
    messages: &[SyncMessage::SyncRequest],
    reconciliation: Reconciliation::FullState,
    warm_up: periodic::push_pull_warm_up,
    cost,
    start: periodic::start::<FullState>,
};

/// Per-entry overhead for the key, writer and version.
pub(crate) const ENTRY_OVERHEAD_BYTES: f64 = 24.0;

#[derive(Debug, Default)]
pub(super) struct FullState;

impl SyncPayload for FullState {
    fn send(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        replica.queue_state(cx, peer);
    }
}

fn cost(config: &Config, cluster: &ClusterShape) -> CostEstimate {
    let exchanges_per_second =
        config.exchanges_per_round(cluster.nodes) as f64 / config.sync_interval.as_secs_f64();
    CostEstimate {
        state_bytes_per_second: exchanges_per_second * round_bytes(cluster),
        ..CostEstimate::default()
    }
}

/// The cluster's traffic when every node exchanges its state with one peer.
pub(super) fn round_bytes(cluster: &ClusterShape) -> f64 {
    let node_bytes = cluster.state_bytes_per_node + cluster.keys_per_node * ENTRY_OVERHEAD_BYTES;
    2.0 * (cluster.nodes as f64).powi(2) * node_bytes
}
