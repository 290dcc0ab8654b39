//! Delta-state replication without back-propagation or redundant state: "BP+RR" in Enes et al., "Efficient
//! synchronization of state-based CRDTs" (ICDE 2019). Unlike theirs, it also skips a value that the peer has
//! sent in the meantime, so each value crosses a link about once.

use std::time::Duration;

use rumormill_protocol::{Channel, MessageCategory, NodeId};

use super::{
    StrategyDefinition, delta,
    periodic::{self, Exchange, SyncPayload},
};
use crate::{
    context::{Config, Context},
    replication::{QueueReason, Replica},
    wire::Body,
};

pub(super) const DEFINITION: StrategyDefinition = StrategyDefinition {
    name: "delta-push",
    description: "Each round, a node pushes the values it has not yet exchanged with the peer.",
    messages: &[],
    warm_up,
    start: periodic::start::<NewValues>,
    ..delta::DEFINITION
};

#[derive(Debug, Default)]
struct NewValues;

impl SyncPayload for NewValues {
    const EXCHANGE: Exchange = Exchange::Push;

    fn send(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        if !replica.has_cursor(cx, peer) {
            cx.send(peer, Channel::Stream, MessageCategory::Digest, Body::DigestRequest);
        } else if let Some(unsent) = replica.unsent(cx, peer) {
            // A neighbor has every write before its cursor, so it is missing exactly these.
            replica.queue_pushes(cx, peer, unsent, QueueReason::Repair);
        }
    }
}

/// Push doubles the informed nodes in each round, and a value then still has to cross the remaining links.
/// With one of k neighbors picked per round, 3k rounds cover 95% (1 − e⁻³) of the links.
fn warm_up(config: &Config, nodes: usize, _writes_per_second: f64) -> Duration {
    config.sync_interval * (nodes.ilog2() + 1 + 3 * config.neighbors.min(nodes - 1) as u32)
}
