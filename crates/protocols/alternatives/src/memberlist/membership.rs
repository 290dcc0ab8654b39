//! Membership state transitions, following memberlist's `aliveNode`, `suspectNode` and `deadNode`.

use rumormill_protocol::{Event, NodeId, Status, Time};

use super::{
    Memberlist, NodeLifecycle,
    address::Address,
    member::State,
    suspicion::{Suspicion, Timeouts},
    wire::{Accusation, MemberlistMessage},
};

impl Memberlist {
    /// Announces this node at startup.
    pub(super) fn set_alive(&mut self, now: Time) {
        let me = self.start.me;
        let generation = self.start.generation;
        let member = self.member(me).with_state(State::Alive).with_incarnation(1).with_generation(generation);
        self.set(now, me, member);
        self.queue_broadcast(MemberlistMessage::Alive {
            incarnation: 1,
            node: self.table.address(me),
            generation: member.generation(),
        });
    }

    /// Queues a membership update for gossip, replacing any older one about the same member.
    pub(super) fn queue_broadcast(&mut self, message: MemberlistMessage) {
        let subject = match message {
            MemberlistMessage::Alive { node, .. } => node.id(),
            MemberlistMessage::Suspect(accusation) | MemberlistMessage::Dead(accusation) => accusation.node,
            _ => return,
        };
        let bytes = message.length(self.encoding());
        self.broadcasts.push(Some(subject), message, bytes);
    }

    pub(super) fn handle_alive(&mut self, now: Time, incarnation: u32, address: Address, generation: u32) {
        let node = address.id();
        let before = self.member(node);
        let has_moved = before.state().is_listed() && self.table.address(node) != address;
        // memberlist treats this as a name conflict with a different node.
        if has_moved && !self.may_move(now, node) {
            return;
        }

        if node == self.start.me {
            let is_known = incarnation == before.incarnation() && generation == before.generation();
            if self.lifecycle == NodeLifecycle::Running && incarnation >= before.incarnation() && !is_known {
                self.refute(now, incarnation);
            }
            return;
        }

        if before.state().is_listed() && incarnation <= before.incarnation() && !has_moved {
            return;
        }

        self.clear_suspicion(node);
        self.queue_broadcast(MemberlistMessage::Alive { incarnation, node: address, generation });
        let mut member =
            before.with_state(State::Alive).with_incarnation(incarnation).with_generation(generation);
        if before.state() == State::Unknown {
            member = self.serf.apply_early_intent(node, member);
        } else if !before.state().is_up() {
            member = member.with_leaving(false);
        }

        self.set(now, node, member);
        self.table.set_address(address);
        if before.state() != State::Alive || member.generation() > before.generation() {
            self.out.emit(Event::Alive(node));
        }
    }

    /// Whether a member may return at a new address, which requires it to have left or to have been
    /// dead for longer than `dead_node_reclaim_time`.
    fn may_move(&self, now: Time, node: NodeId) -> bool {
        let reclaim_time = self.config.dead_node_reclaim_time;
        match self.member(node).state() {
            State::Left => true,
            State::Dead => !reclaim_time.is_zero() && !self.table.died_within(node, now, reclaim_time),
            _ => false,
        }
    }

    pub(super) fn suspect(&mut self, now: Time, accusation: Accusation) {
        let Accusation { incarnation, node, from } = accusation;
        let before = self.member(node);
        if !before.state().is_listed() || incarnation < before.incarnation() {
            return;
        }

        if let Some(suspicion) = self.suspicions.get_mut(&node) {
            if suspicion.confirm(from) {
                if !suspicion.is_expired {
                    self.suspicion_deadlines.set(node, suspicion.deadline());
                }
                self.queue_broadcast(MemberlistMessage::Suspect(accusation));
            }
            return;
        }

        if before.state() != State::Alive {
            return;
        }
        if node == self.start.me {
            self.refute(now, incarnation);
            return;
        }

        self.queue_broadcast(MemberlistMessage::Suspect(accusation));
        self.set(now, node, before.with_state(State::Suspect).with_incarnation(incarnation));

        let config = &self.config;
        let timeouts = Timeouts::new(
            config.suspicion_mult,
            config.suspicion_max_timeout_mult,
            config.probe_interval,
            self.table.unreaped_count(),
        )
        .shorter_by(self.last_ping_timeout());
        let suspicion = Suspicion::new(now, from, timeouts);
        self.suspicion_deadlines.set(node, suspicion.deadline());
        self.suspicions.insert(node, suspicion);
        self.out.emit(Event::Suspected(node));
    }

    /// Declares a member dead. If the message comes from the member itself, it has left.
    pub(super) fn declare_dead(&mut self, now: Time, accusation: Accusation) {
        let Accusation { incarnation, node, from } = accusation;
        let before = self.member(node);
        if !before.state().is_listed() || incarnation < before.incarnation() {
            return;
        }

        self.clear_suspicion(node);
        if !before.state().is_up() {
            return;
        }
        if node == self.start.me && self.lifecycle == NodeLifecycle::Running {
            self.refute(now, incarnation);
            return;
        }

        self.queue_broadcast(MemberlistMessage::Dead(accusation));
        let state = if node == from { State::Left } else { State::Dead };
        // With Serf, only an intent announces a leave.
        let leaves = before.is_leaving() || state == State::Left && !self.config.serf;
        let member = before.with_state(state).with_incarnation(incarnation).with_leaving(leaves);
        self.set(now, node, member);

        if node != self.start.me {
            if member.status() == Status::Left {
                self.out.emit(Event::Left(node));
            } else {
                self.out.emit(Event::DeclaredDead(node));
            }
        }
    }

    /// Refutes a `Suspect` or `Dead` message about us by moving past the incarnation `accused`.
    fn refute(&mut self, now: Time, accused: u32) {
        let me = self.start.me;
        let before = self.member(me);
        let incarnation = before.incarnation().max(accused).saturating_add(1);
        let member = before.with_incarnation(incarnation);
        self.set(now, me, member);
        self.change_health(1);
        let incarnation = member.incarnation();
        let node = self.table.address(me);
        self.queue_broadcast(MemberlistMessage::Alive { incarnation, node, generation: member.generation() });
    }

    pub(super) fn clear_suspicion(&mut self, node: NodeId) {
        if self.suspicions.remove(&node).is_some() {
            self.suspicion_deadlines.clear(node);
        }
    }

    pub(super) fn change_health(&mut self, by: i32) {
        let worst = self.config.awareness_max_multiplier.saturating_sub(1) as u32;
        self.health = self.health.saturating_add_signed(by).min(worst);
    }
}
