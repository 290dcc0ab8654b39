//! Silence from everybody at once means that this node is cut off, not that all others are dead.
//!
//! An isolated node still declares others dead, since it may be the last one left. It tells nobody. As soon as it hears from
//! anybody, it withdraws all such verdicts, and learns from the others who is dead.
//!
//! Nodes that are cut off together cannot know it until some of the others refute their deaths.
//! For a while after that, a reported death counts as a suspicion only, which the member can refute.

use std::time::Duration;

use rand::RngExt;
use rumormill_protocol::{Event, NodeId, Status, Time};

use crate::{
    membership::{Membership, handle_state_change},
    node::{Context, NodePart},
    wire::Update,
};

/// The shortest silence, in protocol periods, after which a node counts as isolated. A healthy node hears at least the answers
/// to its own probes.
const SILENT_PERIODS: u32 = 4;

/// The approximate number of nodes that contact a member whose reported death they doubt.
const VERIFYING_NODES: f64 = 8.0;

/// The decisions of a node since it last heard from another.
#[derive(Debug, Default)]
pub(crate) struct Isolation {
    heard_at: Time,
    /// Members that it suspected openly or declared dead, in the order of the decisions.
    accused_members: Vec<NodeId>,
    /// The last member that refuted its death, and when.
    last_return: Option<(NodeId, Time)>,
    /// Until when deaths are doubted.
    suspects_partition_until: Time,
}

impl Isolation {
    pub(crate) fn record_accusation(&mut self, member: NodeId) {
        self.accused_members.push(member);
    }

    /// Whether several members, or `peer` alone, refuted their deaths less than `timeout` ago.
    pub(super) fn suspects_partition(&self, now: Time, peer: NodeId, timeout: Duration) -> bool {
        now < self.suspects_partition_until
            || self.last_return.is_some_and(|(member, at)| member == peer && now.since(at) <= timeout)
    }
}

impl Membership {
    /// Notes that this node is not isolated, because it heard from another node or could not receive anything.
    /// Returns the members that it judged during the silence.
    pub(crate) fn end_isolation(&mut self, now: Time) -> Vec<NodeId> {
        self.isolation.heard_at = now;
        std::mem::take(&mut self.isolation.accused_members)
    }

    /// Whether this node has heard from nobody for as long as a suspicion lasts.
    pub(in crate::membership) fn is_isolated(&self, cx: &Context) -> bool {
        let silence = cx.now.since(self.isolation.heard_at);
        silence >= cx.config.protocol_period * SILENT_PERIODS
            && silence >= cx.shortest_suspicion()
            && !cx.stall.is_blocked()
    }

    /// A message or a connection came from another node.
    pub(crate) fn record_contact(&mut self, cx: &mut Context) {
        if cx.now.since(self.isolation.heard_at) < cx.config.protocol_period {
            // The usual case avoids the logarithm in `is_isolated`.
            self.isolation.accused_members.clear();
            self.isolation.heard_at = cx.now;
            return;
        }
        let was_isolated = self.is_isolated(cx);
        let judged = self.end_isolation(cx.now);
        if was_isolated {
            self.prober.invalidate_probe();
            for member in self.suspicions.members() {
                self.clear_local_suspicion(cx, member);
                self.suspicions.forget(member);
                self.withdraw(cx, member);
            }
            for member in judged {
                self.withdraw(cx, member);
            }
        }
    }

    /// Withdraws a suspicion or a death that this node has not spread.
    fn withdraw(&mut self, cx: &mut Context, member: NodeId) {
        if cx.members.state(member).is_refutable() {
            self.link_queue.withdraw(member);
            self.piggyback.withdraw(member);
            cx.members_divergence.record_change(cx.now);
            let before = cx.members.state(member);
            let after = cx.members.withdraw(member);
            cx.emit(Event::Alive(member));
            handle_state_change(cx, member, before, after);
        }
    }

    /// A member refuted its death. If another member did so shortly before, a cut probably separated a group of nodes.
    /// A member that was cut off alone has told nobody of any deaths.
    pub(in crate::membership) fn record_return(&mut self, cx: &Context, member: NodeId) {
        let timeout = cx.refutation_timeout();
        let before = self.isolation.last_return.replace((member, cx.now));
        if before.is_none_or(|(other, at)| other == member || cx.now.since(at) > timeout) {
            return;
        }
        self.record_partition_healed(cx);
    }

    /// A cut has probably ended. All suspects get more time to refute, and this node doubts reported deaths for a while.
    pub(super) fn record_partition_healed(&mut self, cx: &Context) {
        let timeout = cx.refutation_timeout();
        if cx.now >= self.isolation.suspects_partition_until {
            self.suspicions.postpone(cx.now, timeout);
        }
        self.isolation.suspects_partition_until = cx.now + timeout;
    }

    /// Applies what a member table says. After a cut, each side has declared the other one dead. So this node doubts each death.
    pub(crate) fn apply_table(&mut self, cx: &mut Context, from: NodeId, update: Update) {
        if cx.members.state(update.member).is_member() && update.state.status() == Status::Dead {
            self.apply_unverified_death(cx, from, update, cx.refutation_timeout());
        } else {
            self.apply(cx, Some(from), update);
        }
    }

    /// Applies a reported death as a suspicion, which the member can refute. The reporter has waited for the end
    /// of a suspicion already. So the new suspicion lasts at most `timeout`, even without confirmations.
    pub(in crate::membership) fn apply_unverified_death(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        death: Update,
        timeout: Duration,
    ) {
        let member = death.member;
        let suspect = death.state.with(Status::Suspect);
        let is_new_update = suspect > cx.members.state(member);
        self.apply(cx, Some(from), Update::new(member, suspect));
        self.suspicions.cap_duration(cx.now, member, suspect, timeout);
        // The member may be on this side, and all its partners on the other. Then only a node of this side can tell it.
        let fraction = (VERIFYING_NODES / cx.members.count() as f64).min(1.0);
        if is_new_update && cx.config.is_sticky() && cx.random[NodePart::Membership].random_bool(fraction) {
            self.notify_accused(cx, member, suspect);
        }
    }
}
