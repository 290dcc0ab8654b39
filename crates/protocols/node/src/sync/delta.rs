//! Scuttlebutt with delta-encoded digests: neighbors exchange only the versions that changed since they last
//! synced.

use rumormill_protocol::{ClusterShape, MessageCategory, NodeId};

use super::{
    CostEstimate, StrategyDefinition, SyncMessage,
    digest::{AllVersions, VERSION_BYTES},
    periodic::{self, SyncPayload},
};
use crate::{
    context::{Config, Context, Peers},
    replication::{Reconciliation, Replica},
    wire::Body,
};

pub(super) const DEFINITION: StrategyDefinition = StrategyDefinition {
    name: "delta",
    description: "In each round, a node and its peer exchange changed versions, then the missing values.",
    peers: &[Peers::Sticky],
    is_periodic: true,
    settings: periodic::SETTINGS,
    messages: &[SyncMessage::SyncRequest, SyncMessage::Versions, SyncMessage::ChangedVersions],
    reconciliation: Reconciliation::Log,
    warm_up: periodic::push_pull_warm_up,
    cost,
    start: periodic::start::<ChangedVersions>,
};

#[derive(Debug, Default)]
pub(super) struct ChangedVersions;

impl SyncPayload for ChangedVersions {
    fn send(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        // The peer is new, or has fallen behind the start of the log.
        if !replica.has_cursor(cx, peer) {
            return AllVersions.send(replica, cx, peer);
        }

        let dots = replica.take_unannounced(cx, peer, replica.log_end());
        if !dots.is_empty() {
            // Unlike a digest, this list has to name the writer of each version.
            let bytes = 2 * VERSION_BYTES * dots.len();
            replica.send_and_charge_window(
                cx,
                peer,
                MessageCategory::Digest,
                Body::ChangedVersions(dots),
                bytes,
            );
        }
    }
}

fn cost(config: &Config, cluster: &ClusterShape) -> CostEstimate {
    let exchanges_per_second =
        config.exchanges_per_round(cluster.nodes) as f64 / config.sync_interval.as_secs_f64();
    CostEstimate {
        packets_per_write: CostEstimate::PACKETS_PER_FLOODED_WRITE,
        write_packets_per_second_max: CostEstimate::PACKETS_PER_FLOODED_WRITE * exchanges_per_second,
        ..CostEstimate::default()
    }
}
