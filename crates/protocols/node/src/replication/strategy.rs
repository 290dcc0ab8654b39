//! The interface between the shared replica and a sync strategy.

use std::{fmt::Debug, time::Duration};

use rumormill_protocol::{Counter, Dot, NodeId, Time};

use super::{RepairTimeouts, Replica, request_timeout};
use crate::{context::Context, wire::Body};

/// Decides when a node sends writes, to whom, and in what form.
///
/// The node reports what happens through these hooks, and the strategy reacts by calling the [`Replica`],
/// which never calls back. Receiving, flow control and answering requests work the same under every strategy.
#[allow(unused_variables, reason = "most hooks do nothing by default")]
pub(crate) trait Strategy: Debug + Send {
    /// The node has started.
    fn begin(&mut self, cx: &mut Context) {}

    /// When [`handle_timeout`](Self::handle_timeout) is next due for this timer.
    fn deadline(&self, timer: SyncTimer) -> Option<Time> {
        None
    }

    fn handle_timeout(&mut self, replica: &mut Replica, cx: &mut Context) {}

    /// Handles a message that only some strategies send.
    fn handle_message(&mut self, replica: &mut Replica, cx: &mut Context, from: NodeId, body: &Body) {}

    fn link_changed(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId, change: LinkChange) {}

    /// Whether new writes still reach us through this seed, so that its connection must stay open.
    fn depends_on_seed(&self, cx: &Context, seed: NodeId) -> bool {
        false
    }

    /// Whether a live member whose Hello has this state hash can skip the digest and get only recent writes.
    fn needs_recent_only(&mut self, cx: &mut Context, their_state: u64) -> bool {
        false
    }

    /// Both ends of a connection have sent a Hello, so the peer's cursor can be placed.
    fn hello_exchanged(&mut self, replica: &mut Replica, cx: &mut Context, hello_outcome: HelloOutcome);

    /// We were cut off from `peer`, so both ends probably lack writes. It may not be connected yet.
    fn partition_healed(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {}

    /// A batch of local or received writes is about to be applied.
    fn before_writes(&mut self, replica: &Replica, cx: &Context) {}

    /// A new write has entered the log.
    fn write_logged(&mut self, replica: &Replica, cx: &mut Context) {}

    /// A batch of writes or requests is complete.
    fn flush(&mut self, replica: &mut Replica, cx: &mut Context) {}

    /// A probe, ack or gossip message is being sent to this peer, so writes can share its packet.
    fn piggyback(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {}

    /// Whether a neighbor is missing enough writes to be worth a packet in this gossip round.
    fn has_gossip_for(&self, replica: &Replica, cx: &Context, peer: NodeId) -> bool {
        false
    }

    /// Ends a gossip round with random members, and returns whether the strategy needs another.
    fn finish_gossip_round(&mut self) -> bool {
        false
    }

    /// Probes keep showing that a peer's state differs. Returns whether to exchange Hellos again.
    fn state_differs(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) -> bool {
        false
    }

    /// Pushed writes up to `last` were dropped, because earlier ones by the same writer are missing.
    fn push_out_of_order(&mut self, replica: &mut Replica, cx: &Context, from: NodeId, last: Dot) {}

    /// A message of unsolicited writes has been applied.
    fn push_applied(&mut self, replica: &mut Replica, cx: &mut Context, from: NodeId, outcome: PushOutcome) {
        if outcome.has_gap {
            replica.handle_digest_request(cx, from);
        }
    }

    /// How long to wait for an announced write. By default, values are never pushed, so we request it at
    /// once.
    fn repair_timeouts(&self, replica: &Replica, cx: &Context) -> RepairTimeouts {
        RepairTimeouts { before_request: Duration::ZERO, for_response: request_timeout(cx) }
    }

    /// Requests the announced writes that are overdue.
    fn request_missing(&mut self, replica: &mut Replica, cx: &mut Context) {
        for (peer, writers) in replica.take_due_requests(cx, self.repair_timeouts(replica, cx)) {
            replica.send_iwant(cx, peer, false, writers);
        }
    }

    /// Requested writes have been applied.
    fn repair_applied(&mut self, replica: &mut Replica, cx: &mut Context) {
        self.request_missing(replica, cx);
    }

    /// A peer that requests writes also wants future ones pushed.
    fn push_requested(&mut self, replica: &Replica, cx: &Context, peer: NodeId) {}

    /// The value of a counter that the strategy keeps.
    fn counter(&self, counter: Counter) -> u64 {
        0
    }
}

/// A strategy's timers. When several are due at once, a round runs before repair requests, and maintenance
/// after them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SyncTimer {
    Round,
    Maintenance,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkChange {
    Up,
    Down,
    /// A neighbor has failed or a member has left, although its connection may still be up.
    PeerGone,
}

/// The outcome of an exchange of Hellos.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HelloOutcome {
    pub(crate) peer: NodeId,
    /// The length of the log when the Hello was sent, if both states were equal then.
    pub(crate) equal_at: Option<u64>,
    /// See [`Strategy::needs_recent_only`].
    pub(crate) recent_only: bool,
    /// Whether the peer has just started, and is joining through this node.
    pub(crate) is_joining: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct PushOutcome {
    /// Some writes couldn't be applied because earlier ones are missing.
    pub(crate) has_gap: bool,
    /// Most of the writes were already known.
    pub(crate) is_redundant: bool,
}
