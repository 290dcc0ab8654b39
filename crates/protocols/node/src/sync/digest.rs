//! Scuttlebutt: peers exchange one version per writer and request the values they lack (van Renesse et al.,
//! "Efficient reconciliation and flow control for anti-entropy protocols", 2008).

use rumormill_protocol::{ClusterShape, MessageCategory, NodeId};

use super::{
    CostEstimate, StrategyDefinition, SyncMessage,
    periodic::{self, SyncPayload},
};
use crate::{
    context::{Config, Context, Peers},
    replication::{Reconciliation, Replica, shared_digests},
    util::limits::MAX_DIGEST_ENTRIES,
    wire::Body,
};

pub(super) const DEFINITION: StrategyDefinition = StrategyDefinition {
    name: "digest",
    description: "In each round, a node and its peer exchange all versions, then the missing values.",
    peers: &[Peers::Sticky, Peers::Uniform],
    is_periodic: true,
    settings: periodic::SETTINGS,
    messages: &[SyncMessage::SyncRequest, SyncMessage::Versions],
    reconciliation: Reconciliation::Versions,
    warm_up: periodic::push_pull_warm_up,
    cost,
    start: periodic::start::<AllVersions>,
};

/// The approximate size of a version in a digest.
pub(super) const VERSION_BYTES: usize = 2;
/// The packets of one exchange cost as much CPU time as this many bytes of full state.
pub(super) const EXCHANGE_BYTES: usize = 5_000;

#[derive(Debug, Default)]
pub(super) struct AllVersions;

impl SyncPayload for AllVersions {
    fn send(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        replica.move_to_end(peer);
        let bytes = VERSION_BYTES * cx.members.count().min(MAX_DIGEST_ENTRIES as usize);
        for digest in shared_digests(replica.store()) {
            replica.send_and_charge_window(cx, peer, MessageCategory::Digest, Body::Versions(digest), bytes);
        }
    }
}

fn cost(config: &Config, cluster: &ClusterShape) -> CostEstimate {
    let nodes = cluster.nodes;
    let exchanges = config.exchanges_per_round(nodes);

    let round_bytes = (nodes * exchanges) as f64 * (EXCHANGE_BYTES + 2 * nodes * VERSION_BYTES) as f64;
    CostEstimate {
        state_bytes_per_second: round_bytes / config.sync_interval.as_secs_f64(),
        ..CostEstimate::default()
    }
}
