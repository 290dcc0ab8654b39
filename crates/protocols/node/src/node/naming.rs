//! Short names for members that are in no common roster, because they joined or because one of both ends did.
//!
//! If two nodes know the same set of members, a member's rank in this set is its name. One end offers the
//! hash of its set, and the other one answers if its own hash is equal. Offers ride with messages that leave anyway.

use rumormill_protocol::{Cause, Channel, NodeId};

use crate::{
    node::{Node, Stage},
    wire::Body,
};

impl Node {
    /// Offers a peer short names, if some members have none on this connection.
    pub(super) fn offer_names(&mut self, peer: NodeId) {
        let cx = &mut self.cx;
        if cx.links.named(peer) < cx.members.ranked()
            && cx.stage == Stage::Running
            && cx.links.has_exchanged_hello(peer)
        {
            let known = cx.members.known_hash();
            let ranked = cx.members.ranked();
            cx.send(peer, Channel::Stream, Cause::Hello, Body::Names { known, ranked, answer: false });
        }
    }

    /// A peer offers short names, or accepts this node's offer.
    pub(super) fn handle_names(&mut self, from: NodeId, known: u64, their_ranked: u32, answer: bool) {
        let cx = &mut self.cx;
        if known != cx.members.known_hash() {
            return;
        }
        cx.members.rank_at_least(their_ranked);
        let ranked = cx.members.ranked();
        if !answer {
            cx.send(from, Channel::Stream, Cause::Hello, Body::Names { known, ranked, answer: true });
        }
        cx.links.set_named(from, ranked);
    }
}
