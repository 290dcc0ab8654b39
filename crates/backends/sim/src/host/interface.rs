//! The interface between the simulator and a node's transport.

use std::sync::Arc;

use rumormill_net::{NodeGeneration, PacketOutcome, PacketProtocol, Uplink};
use rumormill_protocol::{Event, ExternalRuntime, NodeId, Time};
use smart_default::SmartDefault;

use crate::{
    host::{CompressionSampler, ElidedCounters, ElidedPackets, blocked::HeldPackets, cpu::Cpu},
    packet::{Departure, FlightSize, SentPacket, TrafficVolume, UndeliveredFlight},
};

/// A [`NodeGeneration`] on the simulated network. Each kind of node defines its own type of packet.
///
/// The simulator makes one or several `handle_*` calls for the same time. Then it calls
/// [`transmit`](Self::transmit) once and reads the events. It continues at
/// [`poll_timeout`](NodeGeneration::poll_timeout) or at the next input.
pub(crate) trait SimTransport: NodeGeneration<Template: Sync + Send> + Send {
    /// A packet between nodes.
    type Packet: Clone + Send;

    /// Whether each [`Self::Packet`] is a single network packet. Then a hash can cover the time, sender,
    /// receiver and size of all packets.
    const SIMULATES_EVERY_PACKET: bool;

    /// The volume charged to the receiver's downlink and CPU, or `None` for the volume that was sent.
    /// The two can differ because only lost packets are retransmitted, but the whole flight is
    /// delivered.
    fn volume(_packet: &Self::Packet) -> Option<TrafficVolume> {
        None
    }

    /// The notification to return to the sender when the receiver's downlink or CPU queue drops a
    /// packet. `None` if the loss is silent, as with UDP.
    fn loss_notification(_packet: Self::Packet, _volume: TrafficVolume) -> Option<Self::Packet> {
        None
    }

    /// Whether the kernel handles this packet even if the process is blocked. The protocol receives the
    /// content when the block ends.
    fn is_for_kernel(_packet: &Self::Packet) -> bool {
        false
    }

    /// The TCP segments that close the connections of a killed process, each with its receiver.
    fn resets(&self) -> Vec<(NodeId, Self::Packet)> {
        Vec::new()
    }

    /// The TCP reset that a host sends in response to `packet` after its process was killed.
    /// `address_changes` counts the node's address changes.
    fn refusal(_packet: &Self::Packet, _address_changes: u16) -> Option<Self::Packet> {
        None
    }

    /// The runtime for nodes that have their own virtual clock. `None` if nodes only act when called.
    fn external_runtime(_template: &Self::Template) -> Option<Arc<dyn ExternalRuntime>> {
        None
    }

    /// The shared counters for elided packets, or `None` if every packet is delivered.
    fn elided_counters(_template: &Self::Template) -> Option<&ElidedCounters> {
        None
    }

    /// The cluster's estimates of compressed sizes, unless it compresses every message.
    fn compression_sampler(_template: &Self::Template) -> Option<&CompressionSampler> {
        None
    }

    /// This node's handle to the counters for elided packets.
    fn elided(&mut self) -> Option<&mut ElidedPackets> {
        None
    }

    fn handle_packet(&mut self, now: Time, from: NodeId, packet: Self::Packet);

    /// Buffers the outputs of the protocol: requests for `transmit`, and events for `poll_event`. The
    /// simulator calls this between two inputs, because protocols expect to be drained after each.
    fn buffer_outputs(&mut self) {}

    fn poll_event(&mut self) -> Option<Event>;

    /// Finishes all work that is due at `now`, and sends packets.
    fn transmit(&mut self, now: Time, outbox: &mut Outbox<'_, Self::Packet>);
}

/// Output buffers, reused by all nodes in a shard.
#[derive(SmartDefault)]
pub(crate) struct SendBuffers<P> {
    pub(crate) sent: Vec<SentPacket<P>>,
    /// Scratch space for building a packet.
    scratch: Vec<u8>,
}

/// Sends a node's packets, computing their arrival times from the CPU model and network conditions.
pub(crate) struct Outbox<'a, P> {
    now: Time,
    cpu: Option<&'a mut Cpu<P>>,
    uplink: &'a mut Uplink,
    buffers: &'a mut SendBuffers<P>,
    /// Index of the first packet that hasn't been interleaved yet.
    interleave_from: usize,
    /// The queue for packets while the sender is blocked.
    held: Option<&'a mut HeldPackets<P>>,
}

impl<'a, P: Clone> Outbox<'a, P> {
    pub(crate) const fn new(
        now: Time,
        cpu: Option<&'a mut Cpu<P>>,
        uplink: &'a mut Uplink,
        buffers: &'a mut SendBuffers<P>,
        held: Option<&'a mut HeldPackets<P>>,
    ) -> Self {
        let interleave_from = buffers.sent.len();
        Self { now, cpu, uplink, buffers, interleave_from, held }
    }

    /// A shared buffer to build packets.
    pub(crate) const fn scratch_buffer(&mut self) -> &mut Vec<u8> {
        &mut self.buffers.scratch
    }

    /// Sends a flight of several UDP packets. `bytes` is their total payload. The flight arrives with
    /// its last packet.
    ///
    /// # Errors
    /// Returns the whole flight if any of its packets is lost.
    pub(crate) fn send(
        &mut self,
        to: NodeId,
        packets: usize,
        bytes: usize,
        flight: P,
    ) -> Result<(), UndeliveredFlight<P>> {
        self.send_over(PacketProtocol::Udp, to, packets, bytes, flight)
    }

    /// Sends a flight like [`send`](Self::send), as packets of any protocol.
    ///
    /// # Errors
    /// The same as [`send`](Self::send).
    pub(crate) fn send_over(
        &mut self,
        protocol: PacketProtocol,
        to: NodeId,
        packets: usize,
        bytes: usize,
        flight: P,
    ) -> Result<(), UndeliveredFlight<P>> {
        match self.depart(protocol, to, FlightSize { packets, bytes }) {
            Departure { outcome, lost: 0, .. } => {
                self.deliver(to, outcome, FlightSize { packets, bytes }, flight);
                Ok(())
            }
            Departure { lost, uplink_drops, .. } => Err(UndeliveredFlight { lost, uplink_drops, flight }),
        }
    }

    /// Puts packets on the network, and leaves it to the caller to [`deliver`](Self::deliver) those that survive.
    pub(crate) fn depart(
        &mut self,
        protocol: PacketProtocol,
        to: NodeId,
        FlightSize { packets, bytes }: FlightSize,
    ) -> Departure {
        let unsent = Departure { outcome: PacketOutcome::default(), lost: packets, uplink_drops: packets };
        if self.held.as_ref().is_some_and(|held| !held.has_capacity()) {
            self.uplink.record_unsent(packets, bytes);
            return unsent;
        }

        if let Some(cpu) = &mut self.cpu {
            let Some(ready_at) = cpu.reserve(self.now, packets as u32) else {
                self.uplink.record_unsent(packets, bytes);
                return unsent;
            };
            self.uplink.delay_until(ready_at);
        }

        let drops_before = self.uplink.uplink_drops();
        let (outcome, lost) = if packets == 1 {
            let outcome = self.uplink.send(self.now, Some(to), protocol, bytes);
            (outcome, usize::from(outcome.arrival.is_none()))
        } else {
            let (arrival, lost) = self.uplink.send_many(self.now, Some(to), protocol, packets, bytes);
            (PacketOutcome { arrival, copy: None }, lost)
        };
        Departure { outcome, lost, uplink_drops: (self.uplink.uplink_drops() - drops_before) as usize }
    }

    /// Makes a flight arrive, along with any duplicate.
    pub(crate) fn deliver(&mut self, to: NodeId, outcome: PacketOutcome, size: FlightSize, flight: P) {
        let FlightSize { packets, bytes } = size;
        if let Some(arrival) = outcome.copy {
            self.enqueue(SentPacket { to, arrival, packets: 0, bytes, packet: flight.clone() });
        }
        if let Some(arrival) = outcome.arrival {
            self.enqueue(SentPacket { to, arrival, packets, bytes, packet: flight });
        }
    }

    /// Sends what the kernel sends by itself, even if the process is blocked.
    pub(crate) fn as_kernel(&mut self, send: impl FnOnce(&mut Self)) {
        let held = self.held.take();
        send(self);
        self.held = held;
    }

    /// Tells `to` what elided packets would, after the latency of the path. This takes no capacity and is never lost.
    pub(crate) fn notify(&mut self, to: NodeId, packet: P) {
        let arrival = self.now + self.uplink.latency_to(to);
        self.buffers.sent.push(SentPacket { to, arrival, packets: 0, bytes: 0, packet });
    }

    /// How many packets of this size fit in the uplink's queue, or `None` without a rate limit.
    pub(crate) fn room(&mut self, to: NodeId, bytes: usize) -> Option<usize> {
        self.uplink.room(self.now, to, bytes)
    }

    /// Charges an elided packet to the uplink. Returns `false` if the queue is full.
    pub(crate) fn consume_capacity(&mut self, to: NodeId, bytes: usize) -> bool {
        self.uplink.consume_capacity(self.now, Some(to), bytes)
    }

    /// Adjusts arrival times so that simultaneous flights share the uplink round-robin instead of going
    /// out sequentially. Call this after sending all of them.
    pub(crate) fn interleave(&mut self) {
        let first = std::mem::replace(&mut self.interleave_from, self.buffers.sent.len());
        let sent = &mut self.buffers.sent[first..];
        // Flights of a single packet keep their order.
        if !self.uplink.is_limited() || sent.iter().all(|flight| flight.packets <= 1) {
            return;
        }

        // Duplicates don't consume uplink bandwidth.
        let flights: Vec<_> = sent.iter_mut().filter(|flight| flight.packets > 0).collect();
        let turns =
            self.uplink.flight_times(flights.iter().map(|flight| (flight.to, flight.packets, flight.bytes)));
        for (flight, (interleaved, sequential)) in flights.into_iter().zip(turns) {
            // The arrival time assumed sequential transmission, so swap in the interleaved send time.
            let since_start = (flight.arrival + interleaved).since(Time::ZERO);
            flight.arrival = Time::ZERO + since_start.saturating_sub(sequential);
        }
    }

    fn enqueue(&mut self, sent: SentPacket<P>) {
        match &mut self.held {
            Some(held) => held.hold(self.now, sent),
            None => self.buffers.sent.push(sent),
        }
    }
}
