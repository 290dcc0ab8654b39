//! Finds differences between nodes that gossip did not repair.
//!
//! Nodes send each update a limited number of times, so some updates get lost.
//! Each probe therefore carries a short hash of what its sender holds.
//! If two nodes still differ after gossip has had time to spread, they compare everything.

use std::time::Duration;

use rumormill_protocol::{NodeId, Status};

use crate::{
    config::Peers,
    node::{Context, Node},
    wire::StateChecksum,
};

/// Gossip intervals without a change after which a difference means lost updates.
const QUIET_INTERVALS: u32 = 10;

/// Without any agreement for this long, nodes compare their member tables although updates are under way.
const TABLE_COMPARISON_INTERVAL: Duration = Duration::from_secs(10);

/// Without any agreement for this long, uniform peers compare their states although writes are under way,
/// as in memberlist's push-pull. The time is at least four times as long as a write spreads.
const STATE_INTERVAL: Duration = Duration::from_secs(30);

/// Without any agreement for this long, sticky peers compare their states.
/// The time is shorter, because writes spread faster among them.
/// If the only differences are writes under way, the next comparison waits twice as long.
const STATE_INTERVAL_STICKY: Duration = Duration::from_secs(5);
/// The maximum number of times that this wait doubles.
const DOUBLINGS_MAX: u32 = 4;

impl Node {
    /// Compares a peer's checksum with this node's. If gossip does not repair a difference, both exchange Hellos again.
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
            self.replication.replica.compare_past_writes(cx, from, state_differs);
        }
        if !(members_differ || state_differs) || !cx.links.has_exchanged_hello(from) {
            return;
        }
        let members_differ = members_differ && self.record_members_mismatch();
        // Ignore a different state while writes are still on their way to the peer.
        let state_differs = state_differs
            && self.replication.replica.is_caught_up(&self.cx, from)
            && self.cx.record_state_mismatch();
        if state_differs {
            self.quorum.send_chosen(&mut self.cx, from);
        }
        let needs_hello = state_differs
            && self.replication.strategy.state_differs(&mut self.replication.replica, &mut self.cx, from);
        if needs_hello || members_differ {
            self.cx.send_hello(from, false);
        }
    }

    /// Decides whether to send the member table to a peer whose table differs, and records the decision.
    /// A joining or reconnecting peer always gets it, because we cannot know what it missed.
    /// For other peers, updates under way explain most differences.
    pub(super) fn decide_table_transfer(&mut self, peer: NodeId, joins: bool) -> bool {
        let was_apart = self.cx.members.status(peer) != Status::Alive;
        let sends = joins || was_apart || self.record_members_mismatch();
        if sends {
            self.cx.members_divergence.record_match(self.cx.now);
        }
        sends
    }

    /// Records that a peer's member table differs. Returns whether gossip will not repair that.
    fn record_members_mismatch(&mut self) -> bool {
        let quiet = if self.membership.has_updates() { Duration::MAX } else { quiet_period(&self.cx) };
        self.cx.members_divergence.record_mismatch(self.cx.now);
        self.cx.members_divergence.needs_repair(self.cx.now, quiet, TABLE_COMPARISON_INTERVAL)
    }
}

impl Context {
    /// Records that a peer's state differs. Returns whether gossip will not repair that.
    pub(crate) fn record_state_mismatch(&mut self) -> bool {
        self.state_divergence.record_mismatch(self.now);
        self.state_divergence.needs_repair(self.now, quiet_period(self), state_every(self))
    }

    /// Returns whether this node has to request what it lacks, and if so backs off the next comparison.
    /// In a quiet cluster the peer notices the difference too, but while writes keep coming it may not.
    pub(crate) fn begin_state_repair(&mut self) -> bool {
        let requests = self.state_divergence.is_alone(self.now, state_every(self));
        if requests {
            self.state_divergence.record_request(self.now);
        }
        requests
    }
}

/// How long the state may differ from all others before the node compares it although writes are under way.
fn state_every(cx: &Context) -> Duration {
    match cx.config.peers {
        Peers::Sticky => STATE_INTERVAL_STICKY * (1 << cx.state_divergence.requests.min(DOUBLINGS_MAX)),
        Peers::Uniform => STATE_INTERVAL.max(4 * quiet_period(cx)),
    }
}

/// How long after a change other nodes may still lack it. Until then, a difference is no reason to compare.
fn quiet_period(cx: &Context) -> Duration {
    let passed_on = match cx.config.peers {
        Peers::Sticky => 0,
        Peers::Uniform => cx.config.retransmissions(cx.members.count()) as u32,
    };
    cx.config.gossip_interval * QUIET_INTERVALS.max(passed_on)
}
