//! Membership: the nodes of the cluster, the choice of partners, and the detection of failures.

mod addresses;
pub(crate) mod detector;
mod left_members;
mod members;
pub(crate) mod overlay;
mod reconnect;
mod state;
mod table;
#[cfg(test)]
mod tests;
mod updates;

use std::time::Duration;

use rand::RngExt;
use rumormill_protocol::{Event, NodeId, Output, Status, Time};

pub use self::state::MemberState;
use self::{
    detector::{Health, Isolation, Prober, Suspicions, suspicion_timeouts},
    overlay::ProbeOrder,
    updates::{Flood, LinkQueue, Piggyback},
};
pub(crate) use self::{members::Members, reconnect::Reconnect, state::state_hash};
use crate::{
    config::Peers,
    node::{Context, LinkSet, NodePart, Stage},
    wire::Update,
};

/// The part of a node that decides who is a member.
#[derive(Debug, Default)]
pub(crate) struct Membership {
    /// The order of probes among uniform peers.
    probe_order: ProbeOrder,
    prober: Prober,
    next_period: Time,
    /// Counts the protocol periods in which a node with partners could probe, from a random number.
    periods: u32,
    health: Health,
    /// The last time that this node woke much later than planned.
    woke_late_at: Time,
    suspicions: Suspicions,
    isolation: Isolation,
    /// The last time that this node reached a partner again.
    regained_at: Option<Time>,
    /// The last time that this node asked silent peers whether a cut has ended.
    witnesses_pinged_at: Option<Time>,
    /// Updates for partners.
    link_queue: LinkQueue,
    flood: Flood,
    /// Updates for uniform peers.
    piggyback: Piggyback,
    /// Members that left or restarted. The node tells the elections about them, because such a member has lost the leadership.
    ended: Vec<NodeId>,
}

/// The source of an update. `from` is `None` for this node's own verdicts.
#[derive(Clone, Copy, Debug, Default)]
struct Source {
    from: Option<NodeId>,
    /// The connection, if it must not receive the update back.
    link: LinkSet,
}

impl Source {
    fn from_peer(cx: &Context, from: NodeId) -> Self {
        let link = if cx.config.is_sticky() { cx.links.bit(from) } else { 0 };
        Self { from: Some(from), link }
    }
}

impl Membership {
    /// Starts the failure detector at a random phase.
    pub(crate) fn begin(&mut self, cx: &mut Context) {
        self.end_isolation(cx.now);
        cx.members.merge(cx.start.me, MemberState::first_of_generation(cx.start.generation));
        self.next_period = cx.now + cx.random_part_of(NodePart::Membership, cx.config.protocol_period);
        if cx.config.is_sticky() {
            self.periods = cx.random[NodePart::Membership].random();
        }
    }

    /// Marks this node as left. Returns the update for others.
    pub(crate) fn leave(&mut self, cx: &mut Context) -> Update {
        let me = cx.start.me;
        let state = cx.members.state(me).with(Status::Left);
        cx.members.merge(me, state);
        Update::new(me, state)
    }

    /// A connection came up. A node that takes part in a handshake is alive.
    pub(crate) fn open_link(&mut self, cx: &mut Context, peer: NodeId, replaced: LinkSet) {
        self.begin_contact(cx, peer);
        self.forget_link(replaced);
        if cx.has_neighbors() {
            if cx.neighbors.handle_link_up(peer, cx.now) {
                cx.output(Output::Connect(peer));
            }
            if cx.neighbors.concerns(peer, cx.start.me, cx.now) && cx.members.state(peer).is_member() {
                cx.neighbors.recompute_soon(cx.now);
            }
        }
        self.clear_local_suspicion(cx, peer);
        self.relay_ack(cx, peer);
    }

    /// A connection ended.
    pub(crate) fn close_link(&mut self, cx: &mut Context, peer: NodeId, link: LinkSet) {
        self.forget_link(link);
        self.broadcast_suspicion(cx, peer);
    }

    /// A dial failed. While no member is dead, the likely cause is a machine that is busy with handshakes. Otherwise the
    /// peer may have crashed together with all its earlier partners, and only its new partners can detect the crash.
    pub(crate) fn handle_failed_dial(&mut self, cx: &mut Context, peer: NodeId) {
        cx.neighbors.record_failed_dial(peer, !cx.reconnect.is_empty());
    }

    /// Applies the updates that a peer sent.
    pub(crate) fn apply_updates(&mut self, cx: &mut Context, from: NodeId, updates: &[Update]) {
        if updates.is_empty() {
            return;
        }
        let source = Source::from_peer(cx, from);
        for update in updates {
            cx.learn_address(update);
            // Check for doubts only if the death is new. Most reported deaths are known already.
            let is_new_death = update.state.status() == Status::Dead
                && update.member != cx.start.me
                && cx.members.state(update.member).is_member();
            if is_new_death && let Some(timeout) = self.downgrade_to_suspicion(cx, from, update.member) {
                self.apply_unverified_death(cx, from, *update, timeout);
            } else {
                self.apply_update(cx, source, *update);
            }
        }
    }

    /// Applies an update from a peer, or one of this node's own (`None`).
    fn apply(&mut self, cx: &mut Context, from: Option<NodeId>, update: Update) {
        let source = from.map_or(Source::default(), |from| Source::from_peer(cx, from));
        self.apply_update(cx, source, update);
    }

    /// Applies an update, and passes it on if it is new.
    fn apply_update(&mut self, cx: &mut Context, source: Source, update: Update) {
        let Update { member, state, accuser, .. } = update;
        if member == cx.start.me {
            return self.handle_own_state(cx, source, state);
        }
        if let Some(accuser) = accuser
            && is_among_neighbors(cx, state)
        {
            return self.handle_local_suspicion(cx, member, state, accuser);
        }
        let merged = cx.members.merge(member, state);
        if cx.members.status(member) == Status::Left {
            sync_leave_expiry(cx, source, update, merged.is_some());
        }
        let Some(before) = merged else {
            self.link_queue.record_duplicate(member, state, source.link);
            if accuser.is_some_and(|by| self.suspicions.confirm(cx.now, member, state, by)) {
                self.pass_on(cx, update, source);
            }
            return;
        };
        let was_accused = self.accused(cx, member, before).is_some();
        cx.members_divergence.record_change(cx.now);
        let is_own_verdict = source.from.is_none();
        if is_own_verdict {
            self.isolation.record_accusation(member);
        }
        let restarted = before.generation() != state.generation();
        if state.status() == Status::Suspect && !is_own_verdict && cx.neighbors.contains(member) {
            // The accusers may be unable to reach the member, but this node can.
            self.notify_if_connected(cx, member, state);
        }
        match state.status() {
            // Until now only partners knew the suspicion. The member needs time to refute it by way of others.
            Status::Suspect if was_accused && before.with(Status::Suspect) == state => {
                self.suspicions.publish(cx.now, member);
            }
            Status::Suspect => {
                if before.status() != Status::Suspect && !was_accused {
                    cx.emit(Event::Suspected(member));
                }
                self.suspicions.raise(cx.now, member, state, suspicion_timeouts(cx, member), accuser);
            }
            Status::Alive if before.status() != Status::Alive || restarted || was_accused => {
                self.regain_contact(cx, member);
                cx.emit(Event::Alive(member));
            }
            Status::Dead if before.is_member() => cx.emit(Event::DeclaredDead(member)),
            Status::Left if before.is_member() => cx.emit(Event::Left(member)),
            _ => {}
        }
        if state.status() == Status::Left || restarted {
            self.ended.push(member);
        }
        if before.status() == Status::Dead && state.is_member() && !restarted {
            self.record_return(cx, member);
        }
        handle_state_change(cx, member, before, state);
        // An isolated node does not queue its verdicts for others.
        // They are probably wrong, and would leave as soon as a connection returns.
        if !(is_own_verdict && self.is_isolated(cx)) {
            self.pass_on(cx, update, source);
        }
    }

    /// Handles an update about this node itself.
    fn handle_own_state(&mut self, cx: &mut Context, source: Source, state: MemberState) {
        if let Some(from) = source.from
            && state.is_refutable()
        {
            // If each declares the other dead, a cut separated them.
            // Uniform peers then exchange Hellos again. Partners have a new connection and do so anyway.
            let is_mutual = state.status() == Status::Dead && cx.members.status(from) == Status::Dead;
            if is_mutual && !cx.config.is_sticky() && cx.links.has_exchanged_hello(from) {
                cx.send_hello(from, false);
            }
            self.regain_contact(cx, from);
        }
        self.refute(cx, state);
    }

    /// Refutes a reported state of this node with a higher incarnation.
    /// A peer that repeats an old state has not received the last refutation, so this node spreads it again.
    fn refute(&mut self, cx: &mut Context, reported: MemberState) {
        let me = cx.start.me;
        let mut mine = cx.members.state(me);
        if reported > mine {
            mine = MemberState::alive(reported.incarnation() + 1);
            cx.members.merge(me, mine);
            cx.members_divergence.record_change(cx.now);
            if cx.config.lifeguard.probe && reported.is_refutable() {
                self.health.worsen(1);
            }
        } else if reported == mine || reported.status() == Status::Alive {
            return;
        }
        self.enqueue(cx, Update::new(me, mine), Source::default());
    }

    /// Queues an update for dissemination. A joining node spreads nothing, because it learns only what others know.
    fn pass_on(&mut self, cx: &mut Context, update: Update, source: Source) {
        if cx.stage == Stage::Running {
            self.enqueue(cx, update, source);
        }
    }

    fn enqueue(&mut self, cx: &mut Context, update: Update, source: Source) {
        match cx.config.peers {
            Peers::Sticky => {
                self.link_queue.push(update, source.link);
                self.flood.add(update.state);
            }
            Peers::Uniform => {
                self.piggyback.push(update, source.from);
                cx.schedule_gossip(cx.now);
            }
        }
    }

    /// Removes the members whose goodbye has expired from the table, and returns them.
    pub(crate) fn expire_left_members(&self, cx: &mut Context) -> Vec<NodeId> {
        cx.members_divergence.record_change(cx.now);
        cx.members.expire(cx.now)
    }

    /// Takes one member from the list of those that left or restarted.
    pub(crate) fn pop_ended(&mut self) -> Option<NodeId> {
        self.ended.pop()
    }
}

/// An update names a member that has left. This node and the sender agree on the expiry of the goodbye.
fn sync_leave_expiry(cx: &mut Context, source: Source, update: Update, is_new: bool) {
    let member = update.member;
    let remaining = cx.config.expire_after.saturating_sub(Duration::from_millis(update.age_ms.into()));
    if is_new || update.state == cx.members.state(member) && remaining.is_zero() {
        cx.members.set_expiry(member, cx.now, remaining);
    } else if let Some(from) = source.from
        && cx.members.has_expired(member)
    {
        cx.resend_leave(from, member);
    }
}

/// The state of a member changed: adapts the list of dead members, and the partners if they depend on this member.
fn handle_state_change(cx: &mut Context, member: NodeId, before: MemberState, after: MemberState) {
    match after.status() {
        Status::Dead => cx.reconnect.add(member, cx.now),
        _ => cx.reconnect.remove(member),
    }
    let concerned = match (before.is_member(), after.is_member()) {
        (false, true) => cx.neighbors.concerns(member, cx.start.me, cx.now),
        (true, false) => cx.neighbors.contains(member),
        _ => false,
    };
    if concerned && cx.has_neighbors() {
        cx.neighbors.recompute_soon(cx.now);
    }
}

/// Whether only the partners of the member learn about this suspicion.
fn is_among_neighbors(cx: &Context, state: MemberState) -> bool {
    state.status() == Status::Suspect && cx.config.is_sticky()
}
