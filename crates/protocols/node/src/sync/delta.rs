//! Scuttlebutt with delta-encoded digests: neighbors exchange only the versions that changed since they last synced.

use rumormill_protocol::{Cause, ClusterShape, NodeId};

use super::{
    Cost, Definition,
    digest::{AllVersions, VERSION_BYTES},
    periodic::{self, Offer},
};
use crate::{
    config::{Config, Peers},
    node::Context,
    replication::{Reconciliation, Replica},
    wire::Body,
};

pub(super) const DEFINITION: Definition = Definition {
    name: "delta",
    description: "In each round, a node and its peer exchange changed versions, then the missing values.",
    peers: &[Peers::Sticky],
    is_periodic: true,
    settings: periodic::SETTINGS,
    reconciliation: Reconciliation::Log,
    warm_up: periodic::push_pull_warm_up,
    cost,
    start: periodic::start::<ChangedVersions>,
};

#[derive(Debug, Default)]
pub(super) struct ChangedVersions;

impl Offer for ChangedVersions {
    fn send(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        // The peer is new, or has fallen further behind than the log reaches.
        if !replica.has_position(cx, peer) {
            return AllVersions.send(replica, cx, peer);
        }

        let dots = replica.take_unannounced(cx, peer, replica.log_end());
        if !dots.is_empty() {
            // Unlike a digest, this list has to name the writer of each version.
            let bytes = 2 * VERSION_BYTES * dots.len();
            replica.send_counted(cx, peer, Cause::Digest, Body::Changes(dots), bytes);
        }
    }
}

fn cost(config: &Config, cluster: &ClusterShape) -> Cost {
    let exchanges_per_second =
        config.exchanges_per_round(cluster.nodes) as f64 / config.sync_interval.as_secs_f64();
    Cost {
        packets_per_write: Cost::PACKETS_PER_FLOODED_WRITE,
        write_packets_per_second_max: Cost::PACKETS_PER_FLOODED_WRITE * exchanges_per_second,
        state_exchange: None,
    }
}
