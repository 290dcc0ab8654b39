//! Detects divergence that gossip failed to repair.
//!
//! Updates are only transmitted a limited number of times, so some get lost. Every probe therefore carries a
//! checksum of the sender's member table and state. If two nodes still differ after gossip has had time to
//! converge, they fall back to a full anti-entropy exchange.

use std::time::Duration;

use rumormill_protocol::{NodeId, Status};

use crate::{
    context::{Context, Peers},
    node::Node,
    wire::StateChecksum,
};

/// Number of gossip intervals without changes after which a mismatch implies lost updates.
const QUIET_INTERVALS: u32 = 10;

/// If our member table hasn't matched any peer's for this long, reconcile it even with updates in flight.
const TABLE_COMPARISON_INTERVAL: Duration = Duration::from_secs(10);

/// If our state hasn't matched any uniform peer's for this long, reconcile it even with writes in flight,
/// like memberlist's push/pull. Raised to four times the expected propagation time if that is longer.
const STATE_INTERVAL: Duration = Duration::from_secs(30);

/// Like [`STATE_INTERVAL`], but shorter because writes propagate faster between sticky peers. Backs off
/// exponentially while in-flight writes keep the states from matching.
const STATE_INTERVAL_STICKY: Duration = Duration::from_secs(5);
/// Maximum backoff exponent for [`STATE_INTERVAL_STICKY`].
const MAX_DOUBLINGS: u32 = 4;

impl Node {
    /// Compares a peer's checksum with ours, and starts a Hello exchange if a mismatch persists.
    pub(super) fn compare(&mut self, from: NodeId, salt: u16, theirs: StateChecksum) {
        let cx = &mut self.cx;
        let mine = cx.checksum(salt);
        let members_differ = mine.members != theirs.members;
        let state_differs = mine.state != theirs.state;

        if !members_differ {
            cx.members_divergence.record_match(cx.now);
        }
        if !state_differs {
            cx.state_divergence.record_match(cx.now);
        }

        if !members_differ {
            self.replication.replica.compare_ended_generations(cx, from, state_differs);
        }
        if !(members_differ || state_differs) || !cx.links.has_exchanged_hello(from) {
            return;
        }

        let members_differ = members_differ && self.record_members_mismatch();
        // A mismatch is expected while we still have writes to deliver to the peer.
        let state_differs = state_differs
            && self.replication.replica.is_caught_up(&self.cx, from)
            && self.cx.record_state_mismatch();

        if state_differs {
            self.quorum.send_decisions(&mut self.cx, from);
        }
        let needs_hello = state_differs
            && self.replication.strategy.state_differs(&mut self.replication.replica, &mut self.cx, from);
        if needs_hello || members_differ {
            self.cx.send_hello(from, false);
        }
    }

    /// Decides whether to send our member table to a peer whose table differs, and records the decision.
    ///
    /// A joining or reconnecting peer always gets it, because we can't know what it missed. For other peers,
    /// most mismatches are just updates in flight, unless the cluster is still forming.
    pub(super) fn decide_table_transfer(&mut self, peer: NodeId, joins: bool) -> bool {
        let was_apart = self.cx.members.status(peer) != Status::Alive;
        let sends =
            joins || was_apart || self.cx.neighbors.were_chosen_early || self.record_members_mismatch();
        if sends {
            self.cx.members_divergence.record_match(self.cx.now);
        }
        sends
    }

    /// Records a member table mismatch, and returns whether it needs repair.
    fn record_members_mismatch(&mut self) -> bool {
        let quiet = if self.membership.has_updates() { Duration::MAX } else { quiet_period(&self.cx) };
        self.cx.members_divergence.record_mismatch(self.cx.now);
        self.cx.members_divergence.needs_repair(self.cx.now, quiet, TABLE_COMPARISON_INTERVAL)
    }
}

impl Context {
    /// Records a state mismatch, and returns whether it needs repair.
    pub(crate) fn record_state_mismatch(&mut self) -> bool {
        self.state_divergence.record_mismatch(self.now);
        self.state_divergence.needs_repair(self.now, quiet_period(self), state_interval(self))
    }

    /// Returns whether we have to request missing writes ourselves, and if so backs off the next comparison.
    /// In an idle cluster the peer notices the mismatch too, but under a steady write load it may not.
    pub(crate) fn begin_state_repair(&mut self) -> bool {
        let requests = self.state_divergence.is_unmatched(self.now, state_interval(self));
        if requests {
            self.state_divergence.record_request(self.now);
        }
        requests
    }
}

/// How long our state may go without matching any peer's before we force a repair.
fn state_interval(cx: &Context) -> Duration {
    match cx.config.peers {
        Peers::Sticky => STATE_INTERVAL_STICKY * (1 << cx.state_divergence.requests.min(MAX_DOUBLINGS)),
        Peers::Uniform => STATE_INTERVAL.max(4 * quiet_period(cx)),
    }
}

/// How long a change may take to propagate. Mismatches are expected during this time.
fn quiet_period(cx: &Context) -> Duration {
    let rounds = match cx.config.peers {
        Peers::Sticky => 0,
        Peers::Uniform => cx.config.retransmissions(cx.members.count()) as u32,
    };
    cx.config.gossip_interval * QUIET_INTERVALS.max(rounds)
}
