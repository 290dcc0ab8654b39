//! Delta-state replication without back-propagation or redundant state: "BP+RR" in Enes et al., "Efficient
//! synchronization of state-based CRDTs" (ICDE 2019). Unlike theirs, it also skips a value that the peer has
//! sent in the meantime, so each value crosses a link about once.

use std::time::Duration;

use rumormill_protocol::{Cause, Channel, NodeId};

use super::{
    Definition, delta,
    periodic::{self, Offer},
};
use crate::{
    config::Config,
    node::Context,
    replication::{Reason, Replica},
    wire::Body,
};

pub(super) const DEFINITION: Definition = Definition {
    name: "delta-push",
    description: "In each round, a node pushes the values that have not crossed the link yet, one way.",
    warm_up,
    start: periodic::start::<NewValues>,
    ..delta::DEFINITION
};

#[derive(Debug, Default)]
struct NewValues;

impl Offer for NewValues {
    const IS_PUSH_PULL: bool = false;

    fn send(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        if !replica.has_position(cx, peer) {
            cx.send(peer, Channel::Stream, Cause::Digest, Body::DigestRequest);
        } else if let Some(unsent) = replica.unsent(cx, peer) {
            // A neighbor has every write before its cursor, so these are exactly the ones it lacks.
            replica.queue_pushes(cx, peer, unsent, Reason::Repair);
        }
    }
}

/// Push doubles the informed nodes in each round, and a value then still has to cross the remaining links.
/// After three rounds per neighbor, 95% of the links have had an exchange.
fn warm_up(config: &Config, nodes: usize, _writes_per_second: f64) -> Duration {
    config.sync_interval * (nodes.ilog2() + 1 + 3 * config.neighbors.min(nodes - 1) as u32)
}
