//! Periodic anti-entropy: a node contacts one random peer, and both send what they know.
//!
//! They send their whole state, all their versions, or the versions that have changed since their last exchange.
//! A node then requests the values that it lacks (van Renesse and others, "Efficient reconciliation and flow control
//! for anti-entropy protocols", 2008). With [`Dissemination::PeriodicPush`], only the first node sends, and it sends
//! the values themselves (Enes and others, "Efficient synchronization of state-based CRDTs", 2019).

use rumormill_protocol::{Cause, Channel, NodeId};

use super::{Replication, batches::shared_digests};
use crate::{
    config::{Dissemination, StateTransfer},
    node::{Context, NodePart},
    util::{limits::DIGEST_WRITERS, mix2},
    wire::Body,
};

/// The approximate length of a version in a digest.
const VERSION_BYTES: usize = 2;

impl Replication {
    /// Whether earlier exchanges are still under way. A peer that has stopped to answer delays nothing.
    pub(crate) fn is_exchanging(&self, cx: &Context) -> bool {
        self.is_congested(cx)
            || self
                .last_exchange_peer
                .is_some_and(|peer| self.is_sending_to(peer) && !self.is_stalled(cx, peer))
    }

    /// Begins an exchange with a random peer.
    pub(crate) fn exchange(&mut self, cx: &mut Context) {
        self.last_exchange_peer = cx.random_peer(NodePart::Replication);
        let Some(peer) = self.last_exchange_peer else { return };
        self.send_exchange(cx, peer);
        if !pushes_only(cx) {
            cx.send(peer, Channel::Stream, Cause::Digest, Body::Exchange);
        }
    }

    /// Sends a peer this node's part of an exchange, now or after the next Hello.
    /// A peer gets nothing new while an earlier part still waits.
    pub(crate) fn send_exchange(&mut self, cx: &mut Context, peer: NodeId) {
        if !cx.config.has_exchanges() || self.is_sending_to(peer) || self.is_congested(cx) {
            return;
        }
        if !cx.links.has_greeted(peer) {
            return self.owe_writes(peer);
        }
        match cx.config.state {
            StateTransfer::Full { .. } => {
                let estimate_seed = mix2(cx.now.nanos(), u64::from(peer.0));
                self.queue_pages(cx, peer, self.store.state().pages(estimate_seed));
            }
            StateTransfer::Digest { .. } => self.send_versions(cx, peer),
            StateTransfer::Delta => match (pushes_only(cx), self.has_position(cx, peer)) {
                (false, true) => self.send_changes(cx, peer),
                (false, false) => self.send_versions(cx, peer),
                (true, true) => self.send_after_cursor(cx, peer),
                (true, false) => cx.send(peer, Channel::Stream, Cause::Digest, Body::AskDigest),
            },
        }
    }

    fn send_versions(&mut self, cx: &mut Context, to: NodeId) {
        self.move_to_end(to);
        let bytes = VERSION_BYTES * cx.members.count().min(DIGEST_WRITERS as usize);
        for digest in shared_digests(&self.store) {
            self.send_counted(cx, to, Cause::Digest, Body::Versions(digest), bytes);
        }
    }

    /// Leaves out the versions that the peer has told or sent itself.
    fn send_changes(&mut self, cx: &mut Context, to: NodeId) {
        let dots = self.take_unannounced(cx, to, self.log.end());
        if !dots.is_empty() {
            // Each version needs the name of its writer.
            let bytes = 2 * VERSION_BYTES * dots.len();
            self.send_counted(cx, to, Cause::Digest, Body::Changes(dots), bytes);
        }
    }
}

fn pushes_only(cx: &Context) -> bool {
    cx.config.carries_deltas() && matches!(cx.config.dissemination, Dissemination::PeriodicPush { .. })
}
