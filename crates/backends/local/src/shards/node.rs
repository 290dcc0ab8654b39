//! Drives one node: applies actions and moves packets between its QUIC endpoint and its port.

use rumormill_coordinator::{Action, NodeSnapshot, TimedEvent};
use rumormill_net::{Lifecycle, NodeGeneration, QuicNode, QuicTemplate};
use rumormill_protocol::{Command, NodeId, Time};
use rumormill_recorder::is_member;

use crate::{
    io::NetworkPort,
    shards::state::{MAX_EVENTS, ShardState},
};

/// A node with its socket. It exists for the whole run, and each restart creates a new [`QuicNode`].
pub(crate) struct LocalNode {
    /// Index within the shard.
    index: usize,
    pub(crate) port: NetworkPort,
    pub(crate) lifecycle: Lifecycle<QuicNode>,
    /// When the node last started or resumed. Timer lag before this point isn't counted.
    awake_since: Time,
    /// This node's contribution to the shard's count of pending dials.
    dials: usize,
    /// Whether the node is in the shard's queue of dialers.
    waits_to_dial: bool,
    /// When it first saw all members alive.
    pub(crate) up_at: Option<Time>,
}

impl LocalNode {
    /// Creates a node that is idle until it gets commands.
    pub(crate) fn new(index: usize, port: NetworkPort, template: &QuicTemplate, id: NodeId) -> Self {
        let lifecycle = Lifecycle::new(template, id);
        Self { index, port, lifecycle, awake_since: Time::ZERO, dials: 0, waits_to_dial: false, up_at: None }
    }

    /// Whether incoming packets should wake the node. A crashed node still reads and discards them, so that
    /// the kernel reports neither drops nor ICMP errors.
    pub(crate) const fn wakes_on_packets(&self) -> bool {
        !self.lifecycle.is_paused() && !self.port.is_blocked()
    }

    /// Flushes the pending GSO batch and returns the next wakeup time. Must be called after every operation
    /// on the node.
    pub(crate) fn finish(&mut self, shard: &mut ShardState) -> Option<Time> {
        self.port.send_gso_batch(&mut shard.gso_batch);
        self.lifecycle.poll_timeout().into_iter().chain(self.port.poll_timeout()).min()
    }

    /// Handles incoming packets and expired timeouts.
    pub(crate) fn wake(&mut self, now: Time, shard: &mut ShardState) {
        self.port.flush(now, &mut shard.gso_batch);
        let has_received = self.wakes_on_packets() && self.receive(now, shard);
        self.allow_dials(now, shard);

        let due = self.lifecycle.poll_timeout().filter(|&deadline| deadline <= now);
        if let Some(deadline) = due
            && let Some((current, local_time)) = self.lifecycle.running_mut(now)
        {
            shard.record_lateness(now - deadline.max(self.awake_since));
            current.handle_timeout(local_time);
        }

        if has_received || due.is_some() {
            self.transmit(now, shard);
        }
    }

    /// Starts the dials that the shard had throttled.
    pub(crate) fn dial(&mut self, now: Time, shard: &mut ShardState) {
        self.waits_to_dial = false;
        self.allow_dials(now, shard);
        self.transmit(now, shard);
    }

    pub(crate) fn handle(
        &mut self,
        now: Time,
        template: &QuicTemplate,
        action: Action,
        shard: &mut ShardState,
    ) {
        match action {
            Action::Command(command) => self.handle_command(now, command, shard),
            Action::Crash | Action::Kill => self.crash(now, shard),
            Action::Restart { address_changes } => {
                self.crash(now, shard);
                // Packets that were sent to the previous generation are discarded.
                self.port.discard(&mut shard.inbox);
                self.lifecycle.restart(now, template, address_changes);
                self.awake_since = now;
            }
            Action::Pause => {
                self.lifecycle.pause(now);
                // A suspended node must not block the dials of others.
                self.forget_dials(shard);
            }
            Action::Resume => self.resume(now, shard),
            Action::Block { .. } => self.block(now, shard),
            Action::Unblock => {
                self.port.unblock(now, &mut shard.gso_batch);
                self.handle_blocked(now, false, shard);
                self.wake(now, shard);
            }
            Action::ClockRate(clock_rate) => self.lifecycle.set_clock_rate(now, clock_rate),
            Action::Impair { fault, impairment } => self.port.egress.impair(fault, impairment),
            Action::Heal { fault } => self.port.egress.heal(fault),
        }
    }

    /// Message bytes queued in the node's connections.
    pub(crate) fn unsent_bytes(&self) -> usize {
        self.lifecycle.current().map_or(0, QuicNode::unsent_bytes)
    }

    pub(crate) fn snapshot(&self, now: Time) -> NodeSnapshot {
        let mut snapshot = self.lifecycle.snapshot(now);
        self.port.add_traffic_to(now, &mut snapshot.traffic_counters);
        snapshot
    }

    fn allow_dials(&mut self, now: Time, shard: &ShardState) {
        if let Some((current, local_time)) = self.lifecycle.running_mut(now) {
            current.allow_dials(local_time, shard.may_dial());
        }
    }

    fn handle_command(&mut self, now: Time, command: Command, shard: &mut ShardState) {
        self.allow_dials(now, shard);
        self.lifecycle.handle_command(now, command);
        self.transmit(now, shard);
    }

    fn crash(&mut self, now: Time, shard: &mut ShardState) {
        self.lifecycle.crash(now);
        self.port.drop_held();
        self.forget_dials(shard);
    }

    /// Resumes a paused node, handling queued packets and timeouts before the commands deferred during the
    /// pause.
    fn resume(&mut self, now: Time, shard: &mut ShardState) {
        let Some(commands) = self.lifecycle.resume(now, self.port.is_blocked()) else { return };
        self.awake_since = now;
        self.wake(now, shard);
        for command in commands {
            self.handle_command(now, command, shard);
        }
    }

    fn block(&mut self, now: Time, shard: &mut ShardState) {
        if self.lifecycle.current().is_some() {
            self.port.block();
            self.handle_blocked(now, true, shard);
        }
    }

    fn handle_blocked(&mut self, now: Time, blocked: bool, shard: &mut ShardState) {
        if let Some((current, local_time)) = self.lifecycle.running_mut(now) {
            current.handle_blocked(local_time, blocked);
            self.transmit(now, shard);
        }
    }

    /// Reads queued packets and returns whether there were any.
    fn receive(&mut self, now: Time, shard: &mut ShardState) -> bool {
        let mut has_received = false;
        let mut running = self.lifecycle.running_mut(now);
        self.port.receive(&mut shard.inbox, |from, packet| {
            has_received = true;
            if let Some((current, local_time)) = &mut running {
                // Nodes don't use ECN.
                current.handle_datagram(*local_time, from, None, packet);
            }
        });
        has_received
    }

    /// Sends all packets of the node and records its events.
    fn transmit(&mut self, now: Time, shard: &mut ShardState) {
        let node = self.lifecycle.node();
        let Some((current, local_time)) = self.lifecycle.running_mut(now) else { return };

        while let Some(transmit) = current.poll_transmit(local_time, &mut shard.packet) {
            self.port.send(now, transmit.destination, &shard.packet[..transmit.size], &mut shard.gso_batch);
        }

        shard.count_dials(self.dials, current.dials());
        self.dials = current.dials();
        if current.queued_dials() > 0 && !shard.may_dial() && !self.waits_to_dial {
            self.waits_to_dial = true;
            shard.dialers.push_back(self.index);
        }

        while let Some(event) = current.poll_event() {
            assert!(shard.events.len() < MAX_EVENTS, "events are drained while the cluster runs");
            shard.events.push(TimedEvent { at: now, node, event });
        }

        if self.up_at.is_none()
            && let Some(goal) = &shard.boot_goal
            && is_member(&goal.subject, current.view().alive(), goal.members)
        {
            self.up_at = Some(now);
        }
    }

    fn forget_dials(&mut self, shard: &mut ShardState) {
        shard.count_dials(std::mem::take(&mut self.dials), 0);
    }
}
