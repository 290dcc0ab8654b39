//! The simulated host around a node: its links, CPU and injected faults.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use rumormill_net::{
    Action, Downlink, Lifecycle, NetworkConfig, NodeSnapshot, PacketLog, PacketProtocol, Uplink,
};
use rumormill_protocol::{Event, NodeId, RandomStream, Time, derive_seed};

use crate::{
    burst::pop_or_free,
    host::{
        blocked::{BlockedQueues, MAX_HELD_PACKETS},
        cpu::Cpu,
        interface::{Outbox, SendBuffers, SimTransport},
    },
    packet::{Incoming, SEGMENT_OVERHEAD_BYTES, SentPacket, TrafficVolume},
};

/// A node and its host. Packets pass through the sender's CPU and uplink, then the receiver's downlink
/// and CPU.
pub(crate) struct SimNode<M: SimTransport> {
    pub(crate) lifecycle: Lifecycle<M>,
    /// Packets that arrived during a pause.
    paused: Vec<Incoming<M::Packet>>,
    /// The backlog of a blocked node, or `None` once it has been drained.
    blocked: Option<Box<BlockedQueues<M::Packet>>>,
    /// Unblocked packets, loss notifications and resets to send with the next `transmit`.
    released: Vec<SentPacket<M::Packet>>,
    /// Outlives crashes, because packets in flight don't depend on their sender.
    uplink: Uplink,
    /// `None` if the downlink rate is unlimited.
    downlink: Option<Box<Downlink>>,
    /// `None` without a CPU model.
    cpu: Option<Box<Cpu<M::Packet>>>,
    /// Whether the process was killed, and its host refuses connections.
    is_killed: bool,
    /// Number of TCP resets that the host sent on behalf of a killed process.
    resets: u64,
    /// Number of packets sent so far.
    sent: u64,
    /// Bytes of the packets that arrived while the node was up, with UDP and IP headers.
    received_wire_bytes: u64,
    /// The events of packets that another input followed at the same instant.
    collected: VecDeque<Event>,
    /// Whether the last packet may have caused events that are still in the node.
    has_uncollected: bool,
}

/// Elided packets, whose only effect on the receiver is to consume CPU time.
pub(crate) struct ElidedCpuWork {
    pub(crate) to: NodeId,
    pub(crate) arrival: Time,
    pub(crate) packets: u32,
}

/// What a node's downlink does with arriving packets.
pub(crate) enum Arrival {
    /// No limit applies.
    Immediate,
    Queued {
        until: Time,
    },
    /// The queue is full, which the sender can notice once the next packet gets through.
    Dropped {
        revealed_at: Time,
    },
}

impl<M: SimTransport> SimNode<M> {
    /// Creates a node that is idle until it gets commands.
    pub(crate) fn new(
        template: &M::Template,
        me: NodeId,
        network: Arc<NetworkConfig>,
        log: &Arc<PacketLog>,
        seed: u64,
    ) -> Self {
        Self {
            lifecycle: Lifecycle::new(template, me),
            paused: Vec::new(),
            blocked: None,
            released: Vec::new(),
            downlink: Downlink::for_node(me, &network).map(Box::new),
            cpu: Cpu::new(network.cpu_per_packet).map(Box::new),
            uplink: Uplink::new(network, me, derive_seed(seed, RandomStream::Network, Some(me)))
                .with_log(Arc::clone(log)),
            is_killed: false,
            resets: 0,
            sent: 0,
            received_wire_bytes: 0,
            collected: VecDeque::new(),
            has_uncollected: false,
        }
    }

    /// Counts a sent packet, and returns its number.
    pub(crate) const fn take_sequence_number(&mut self) -> u64 {
        self.sent += 1;
        self.sent
    }

    /// The next time at which the node must be woken, apart from incoming packets.
    pub(crate) fn deadline(&self) -> Option<Time> {
        let due = self.lifecycle.poll_timeout();
        if self.lifecycle.is_paused() {
            return due;
        }
        let read = self.blocked.as_ref().and_then(|blocked| blocked.next_read());
        let handled = self.cpu.as_ref().and_then(|cpu| cpu.poll_timeout());
        earliest_deadline(earliest_deadline(due, read), handled)
    }

    pub(crate) const fn has_cpu(&self) -> bool {
        self.cpu.is_some()
    }

    /// Passes arriving packets through the downlink.
    pub(crate) fn arrive(&mut self, now: Time, TrafficVolume { packets, bytes }: TrafficVolume) -> Arrival {
        if packets == 0 {
            return Arrival::Immediate;
        }

        let arrival = self.downlink.as_mut().map_or(Arrival::Immediate, |downlink| {
            match downlink.enqueue(now, packets as usize, bytes as usize) {
                Ok(until) => Arrival::Queued { until },
                Err(revealed_at) => Arrival::Dropped { revealed_at },
            }
        });

        // Loss notifications are empty and don't count as traffic.
        if bytes > 0 && !matches!(arrival, Arrival::Dropped { .. }) && self.lifecycle.current().is_some() {
            let headers = u64::from(packets) * self.uplink.network().ip.header_bytes();
            self.received_wire_bytes += u64::from(bytes) + headers;
        }
        arrival
    }

    /// Notifies the sender that a full queue dropped its packet. `revealed` is when the next packet
    /// gets through, which is how a real sender would find out.
    pub(crate) fn report_loss(
        &mut self,
        revealed: Time,
        from: NodeId,
        packet: M::Packet,
        volume: TrafficVolume,
    ) {
        if let Some(packet) = M::loss_notification(packet, volume) {
            let arrival = revealed + self.uplink.latency_to(from);
            self.released.push(SentPacket { to: from, arrival, packets: 0, bytes: 0, packet });
        }
    }

    /// Accepts a packet from the downlink, queueing it for the CPU if one is modeled.
    pub(crate) fn receive(&mut self, now: Time, incoming: Incoming<M::Packet>) {
        match &mut self.cpu {
            Some(cpu) if incoming.volume.packets > 0 && self.lifecycle.running_mut(now).is_some() => {
                if let Err(Incoming { from, volume, packet, .. }) = cpu.receive(now, incoming) {
                    let revealed = cpu.free_at();
                    self.report_loss(revealed, from, packet, volume);
                }
            }
            _ => self.handle_packet(now, incoming),
        }
    }

    /// Charges the CPU for receiving elided packets.
    pub(crate) fn spend_cpu(&mut self, now: Time, packets: u32) {
        if let Some(cpu) = &mut self.cpu
            && self.lifecycle.running_mut(now).is_some()
        {
            cpu.reserve(now, packets);
        }
    }

    /// Charges the CPU for sending elided packets, and returns the matching work for their receiver.
    pub(crate) fn poll_elided_cpu_work(&mut self, now: Time) -> Option<ElidedCpuWork> {
        let cpu = self.cpu.as_mut()?;
        let elided = self.lifecycle.running_mut(now)?.0.elided()?;
        loop {
            let (to, packets) = elided.poll_uncharged()?;
            if let Some(ready_at) = cpu.reserve(now, packets) {
                return Some(ElidedCpuWork { to, arrival: ready_at + self.uplink.latency_to(to), packets });
            }
        }
    }

    /// Delivers a packet, or queues it while the node is paused or blocked.
    fn handle_packet(&mut self, now: Time, packet: Incoming<M::Packet>) {
        let reads = self.blocked.is_none() || M::is_for_kernel(&packet.packet);
        if reads && !self.lifecycle.is_paused() {
            self.read(now, packet);
        } else if let Some(blocked) = &mut self.blocked {
            blocked.arrive(packet);
        } else if self.paused.len() < MAX_HELD_PACKETS {
            self.paused.push(packet);
        }
    }

    /// Passes a packet to the node.
    fn read(&mut self, now: Time, Incoming { from, packet, .. }: Incoming<M::Packet>) {
        self.collect_events(now);
        if self.is_killed
            && let Some(refusal) = M::refusal(&packet, self.lifecycle.address_changes())
        {
            self.reset(now, from, refusal);
        }

        let Some((current, local_time)) = self.lifecycle.running_mut(now) else { return };
        current.handle_packet(local_time, from, packet);
        self.has_uncollected = true;
    }

    /// Collects the last packet's events before another input, such as a crash, is handled.
    fn collect_events(&mut self, now: Time) {
        if !self.has_uncollected {
            return;
        }
        if let Some((current, _)) = self.lifecycle.running_mut(now) {
            current.buffer_outputs();
        }
        while let Some(event) = self.next_event(now) {
            self.collected.push_back(event);
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Time) {
        if self.lifecycle.is_paused() {
            return;
        }

        while let Some(packet) = self.cpu.as_mut().and_then(|cpu| cpu.poll_received(now)) {
            self.handle_packet(now, packet);
        }
        while let Some(packet) = self.blocked.as_mut().and_then(|blocked| blocked.pop_due(now)) {
            self.read(now, packet);
        }

        // The CPU model wakes the node for every packet, so the protocol's timer may not be due yet.
        if !self.has_cpu() || self.lifecycle.poll_timeout().is_some_and(|due| due <= now) {
            self.collect_events(now);
            let Some((current, local_time)) = self.lifecycle.running_mut(now) else { return };
            current.handle_timeout(local_time);
        }

        self.blocked.take_if(|blocked| blocked.is_over());
    }

    pub(crate) fn handle(&mut self, now: Time, template: &M::Template, action: Action) {
        self.collect_events(now);
        match action {
            Action::Command(command) => self.lifecycle.handle_command(now, command),
            Action::Crash => self.crash(now),
            Action::Kill => self.kill(now),
            Action::Restart { address_changes } => {
                self.crash(now);
                self.lifecycle.restart(now, template, address_changes);
            }
            Action::Pause => self.pause(now),
            Action::Resume => self.resume(now),
            Action::Block { read_time_per_packet } => self.block(now, read_time_per_packet),
            Action::Unblock => self.unblock(now),
            Action::ClockRate(clock_rate) => self.lifecycle.set_clock_rate(now, clock_rate),
            Action::Impair { fault, impairment } => self.uplink.impair(fault, impairment),
            Action::Heal { fault } => self.uplink.heal(fault),
        }
    }

    pub(crate) fn transmit(&mut self, now: Time, buffers: &mut SendBuffers<M::Packet>) {
        buffers.sent.append(&mut self.released);
        if let Some((current, local_time)) = self.lifecycle.running_mut(now) {
            let held = self.blocked.as_mut().and_then(|blocked| blocked.outgoing_mut());
            current.transmit(
                local_time,
                &mut Outbox::new(now, self.cpu.as_deref_mut(), &mut self.uplink, buffers, held),
            );
            if let Some(elided) = current.elided() {
                elided.charge(now, &mut self.uplink);
            }
        }
    }

    #[inline(always)]
    pub(crate) fn poll_event(&mut self, now: Time) -> Option<Event> {
        pop_or_free(&mut self.collected).or_else(|| self.next_event(now))
    }

    fn next_event(&mut self, now: Time) -> Option<Event> {
        let next = self.lifecycle.running_mut(now).and_then(|(current, _)| current.poll_event());
        self.has_uncollected &= next.is_some();
        next
    }

    pub(crate) fn snapshot(&self, now: Time) -> NodeSnapshot {
        let mut snapshot = self.lifecycle.snapshot(now);
        let counters = &mut snapshot.traffic_counters;
        let reset_bytes = self.resets * SEGMENT_OVERHEAD_BYTES as u64;
        counters.packets += self.resets;
        counters.tcp_packets += self.resets;
        counters.quic_bytes += reset_bytes;
        counters.tcp_bytes += reset_bytes;
        counters.tcp_overhead_bytes += reset_bytes;

        self.uplink.add_traffic_to(now, &mut snapshot.traffic_counters);
        snapshot.traffic_counters.wire_bytes_received = self.received_wire_bytes;
        snapshot.traffic_counters.downlink_drops +=
            self.downlink.as_ref().map_or(0, |downlink| downlink.dropped());
        if let Some(cpu) = &self.cpu {
            cpu.add_traffic_to(now, &mut snapshot.traffic_counters);
        }
        snapshot
    }

    /// Kills the process, whereupon the kernel resets its TCP connections.
    fn kill(&mut self, now: Time) {
        let resets = self.lifecycle.current().map(M::resets).unwrap_or_default();
        self.crash(now);
        self.is_killed = true;
        for (to, packet) in resets {
            self.reset(now, to, packet);
        }
    }

    /// Sends a TCP reset from the host. Resets are never retransmitted.
    fn reset(&mut self, now: Time, to: NodeId, packet: M::Packet) {
        let bytes = SEGMENT_OVERHEAD_BYTES;
        self.resets += 1;
        let outcome = self.uplink.send(now, Some(to), PacketProtocol::Tcp, bytes);
        if let Some(arrival) = outcome.copy {
            self.released.push(SentPacket { to, arrival, packets: 0, bytes, packet: packet.clone() });
        }
        if let Some(arrival) = outcome.arrival {
            self.released.push(SentPacket { to, arrival, packets: 1, bytes, packet });
        }
    }

    fn crash(&mut self, now: Time) {
        self.is_killed = false;
        self.lifecycle.crash(now);
        self.paused.clear();
        self.blocked = None;
        if let Some(cpu) = &mut self.cpu {
            cpu.crash(now);
        }
    }

    fn pause(&mut self, now: Time) {
        self.lifecycle.pause(now);
        if let Some(cpu) = &mut self.cpu
            && self.lifecycle.is_paused()
        {
            cpu.pause(now);
        }
    }

    fn is_blocked(&self) -> bool {
        self.blocked.as_ref().is_some_and(|blocked| blocked.is_blocked())
    }

    fn block(&mut self, now: Time, read_time_per_packet: Duration) {
        if self.is_blocked() || self.lifecycle.current().is_none() {
            return;
        }
        self.blocked.get_or_insert_default().hold(read_time_per_packet);
        if let Some((current, local_time)) = self.lifecycle.running_mut(now) {
            current.handle_blocked(local_time, true);
        }
    }

    /// Sends the queued packets immediately. The node then reads the incoming ones one by one.
    fn unblock(&mut self, now: Time) {
        let Some(outgoing) = self.blocked.as_mut().and_then(|blocked| blocked.release(now)) else { return };
        self.released.extend(outgoing.send_all(now));
        self.blocked.take_if(|blocked| blocked.is_over());
        if let Some((current, local_time)) = self.lifecycle.running_mut(now) {
            current.handle_blocked(local_time, false);
        }
        self.handle_due(now);
    }

    /// Resumes a paused node. Queued packets and timeouts are handled before queued commands.
    fn resume(&mut self, now: Time) {
        let Some(commands) = self.lifecycle.resume(now, self.is_blocked()) else { return };
        if let Some(cpu) = &mut self.cpu {
            cpu.resume(now);
        }

        for packet in std::mem::take(&mut self.paused) {
            self.receive(now, packet);
        }
        self.handle_due(now);

        for command in commands {
            self.lifecycle.handle_command(now, command);
        }
    }

    fn handle_due(&mut self, now: Time) {
        if self.deadline().is_some_and(|deadline| deadline <= now) {
            self.handle_timeout(now);
        }
    }
}

fn earliest_deadline(first: Option<Time>, second: Option<Time>) -> Option<Time> {
    match (first, second) {
        (Some(first), Some(second)) => Some(first.min(second)),
        _ => first.or(second),
    }
}
