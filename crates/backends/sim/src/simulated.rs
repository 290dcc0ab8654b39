use std::{sync::Arc, time::Duration};

use rumormill_net::{NodeGeneration, PacketProtocol, Uplink};
use rumormill_protocol::{Event, ExternalDriver, NodeId, Time};

use crate::{
    blocked::Outgoing,
    cpu::Cpu,
    elided::{ElidedCounters, ElidedPackets},
};

/// A [`NodeGeneration`] on the simulated network. Each kind of node defines its own type of packet.
///
/// The simulator makes one or several `handle_*` calls for the same time. Then it calls
/// [`transmit`](Self::transmit) once and reads the events. It continues at
/// [`poll_timeout`](NodeGeneration::poll_timeout) or at the next input.
pub(crate) trait Simulated: NodeGeneration<Template: Sync + Send> + Send {
    /// A packet between nodes.
    type Packet: Clone + Send;

    /// Whether each [`Self::Packet`] is a single network packet. Then a hash can cover the time, sender,
    /// receiver and size of all packets.
    const SIMULATES_EVERY_PACKET: bool;

    /// The volume that passes the receiver's downlink and CPU. `None` means the volume that was just sent. They can
    /// differ after a retransmission: the sender repeats only the lost packets, but the whole flight arrives.
    fn volume(_packet: &Self::Packet) -> Option<Volume> {
        None
    }

    /// Returns the notice that the sender receives if the receiver's downlink or CPU had no room for its packet.
    /// `None` if the sender learns nothing, as with UDP.
    fn loss_notification(_packet: Self::Packet, _volume: Volume) -> Option<Self::Packet> {
        None
    }

    /// How long losses have delayed the packet before it left.
    fn delayed_by_losses(_packet: &Self::Packet) -> Duration {
        Duration::ZERO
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

    /// The TCP segment with which a host without the process answers a packet. The node has changed its address `moves` times.
    fn refusal(_packet: &Self::Packet, _moves: u16) -> Option<Self::Packet> {
        None
    }

    /// The driver of nodes that keep their own time. `None` if nodes act only when they are called.
    fn driver(_template: &Self::Template) -> Option<Arc<dyn ExternalDriver>> {
        None
    }

    /// The counters of packets that are not delivered one by one. `None` if all packets are.
    fn elided_counters(_template: &Self::Template) -> Option<&ElidedCounters> {
        None
    }

    /// The node's access to these counters.
    fn elided(&mut self) -> Option<&mut ElidedPackets> {
        None
    }

    /// Handles an incoming packet.
    fn handle_packet(&mut self, now: Time, from: NodeId, packet: Self::Packet);

    /// Buffers the outputs of the protocol: requests for `transmit`, and events for `poll_event`. The simulator calls
    /// this between two inputs, to attribute each event to the packet that caused it.
    fn buffer_outputs(&mut self) {}

    /// The next event of the node.
    fn poll_event(&mut self) -> Option<Event>;

    /// Finishes all work that is due at `now`, and sends packets.
    fn transmit(&mut self, now: Time, outbox: &mut Outbox<'_, Self::Packet>);
}

/// The packets that a sender sends together.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FlightSize {
    pub(crate) packets: usize,
    /// The total for all packets.
    pub(crate) bytes: usize,
}

impl FlightSize {
    pub(crate) const fn one_packet(bytes: usize) -> Self {
        Self { packets: 1, bytes }
    }
}

/// An amount of traffic. Like [`FlightSize`], but uses `u32` to save memory, because every queued event stores one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Volume {
    pub(crate) packets: u32,
    /// The total UDP payload.
    pub(crate) bytes: u32,
}

impl Volume {
    /// The volume of something that is no packet of the network, such as a notice of a loss.
    pub(crate) const NONE: Self = Self { packets: 0, bytes: 0 };

    pub(crate) const fn new(packets: usize, bytes: usize) -> Self {
        Self { packets: packets as u32, bytes: bytes as u32 }
    }
}

/// The results of a node's sending. All nodes of a shard use the same buffers.
pub(crate) struct SendBuffers<P> {
    pub(crate) sent: Vec<SentPacket<P>>,
    /// The receivers of lost packets.
    pub(crate) lost: Vec<NodeId>,
    /// Room to build a packet.
    scratch: Vec<u8>,
}

impl<P> Default for SendBuffers<P> {
    fn default() -> Self {
        Self { sent: Vec::new(), lost: Vec::new(), scratch: Vec::new() }
    }
}

/// A packet that has arrived.
pub(crate) struct Incoming<P> {
    pub(crate) from: NodeId,
    /// The time since it left its sender.
    pub(crate) traveled: Duration,
    pub(crate) volume: Volume,
    pub(crate) packet: P,
}

/// A packet in flight.
pub(crate) struct SentPacket<P> {
    pub(crate) to: NodeId,
    pub(crate) arrival: Time,
    /// Number of network packets. 0 for a duplicate that the network made.
    pub(crate) packets: usize,
    /// UDP payload bytes.
    pub(crate) bytes: usize,
    pub(crate) packet: P,
}

/// Sends the packets of a node. It applies the sender's CPU and network conditions, and computes the arrival time.
pub(crate) struct Outbox<'a, P> {
    now: Time,
    cpu: Option<&'a mut Cpu<P>>,
    uplink: &'a mut Uplink,
    buffers: &'a mut SendBuffers<P>,
    /// Index of the first packet whose share of the sender's rate is not final.
    first_unshared_index: usize,
    /// The queue for packets while the sender is blocked.
    held: Option<&'a mut Outgoing<P>>,
}

impl<'a, P> Outbox<'a, P> {
    pub(crate) const fn new(
        now: Time,
        cpu: Option<&'a mut Cpu<P>>,
        uplink: &'a mut Uplink,
        buffers: &'a mut SendBuffers<P>,
        held: Option<&'a mut Outgoing<P>>,
    ) -> Self {
        let first_unshared_index = buffers.sent.len();
        Self { now, cpu, uplink, buffers, first_unshared_index, held }
    }

    /// A shared buffer to build packets.
    pub(crate) const fn scratch_buffer(&mut self) -> &mut Vec<u8> {
        &mut self.buffers.scratch
    }

    /// Sends a flight of several UDP packets. `bytes` is their total payload. The flight arrives with its last packet.
    ///
    /// # Errors
    /// If a packet is lost. Then the whole flight does not arrive.
    pub(crate) fn send(
        &mut self,
        to: NodeId,
        packets: usize,
        bytes: usize,
        flight: P,
    ) -> Result<(), Undelivered<P>>
    where
        P: Clone,
    {
        self.send_over(PacketProtocol::Udp, to, packets, bytes, flight)
    }

    /// Sends a flight like [`send`](Self::send), over UDP or TCP.
    ///
    /// # Errors
    /// The same as [`send`](Self::send).
    pub(crate) fn send_over(
        &mut self,
        carrier: PacketProtocol,
        to: NodeId,
        packets: usize,
        bytes: usize,
        flight: P,
    ) -> Result<(), Undelivered<P>>
    where
        P: Clone,
    {
        if self.held.as_ref().is_some_and(|held| !held.has_room()) {
            self.uplink.withdraw(packets, bytes);
            return Err(Undelivered { lost: packets, uplink_drops: packets, flight });
        }
        if let Some(cpu) = &mut self.cpu {
            let Some(ready_at) = cpu.reserve(self.now, packets as u32) else {
                self.uplink.withdraw(packets, bytes);
                self.buffers.lost.push(to);
                return Err(Undelivered { lost: packets, uplink_drops: packets, flight });
            };
            self.uplink.delay_until(ready_at);
        }

        let crowded_out_before = self.uplink.uplink_drops();
        let (arrival, lost) = if packets == 1 {
            let fate = self.uplink.send(self.now, Some(to), carrier, bytes);
            if let Some(arrival) = fate.copy {
                self.enqueue(SentPacket { to, arrival, packets: 0, bytes, packet: flight.clone() });
            }
            (fate.arrival, usize::from(fate.arrival.is_none()))
        } else {
            self.uplink.send_many(self.now, Some(to), carrier, packets, bytes)
        };

        match arrival {
            Some(arrival) if lost == 0 => {
                self.enqueue(SentPacket { to, arrival, packets, bytes, packet: flight });
                Ok(())
            }
            _ => {
                self.buffers.lost.push(to);
                let uplink_drops = (self.uplink.uplink_drops() - crowded_out_before) as usize;
                Err(Undelivered { lost, uplink_drops, flight })
            }
        }
    }

    /// Sends a flight of TCP segments like [`send`](Self::send), even if the process is blocked.
    ///
    /// # Errors
    /// The same as [`send`](Self::send).
    pub(crate) fn send_by_kernel(
        &mut self,
        to: NodeId,
        packets: usize,
        bytes: usize,
        flight: P,
    ) -> Result<(), Undelivered<P>>
    where
        P: Clone,
    {
        let held = self.held.take();
        let sent = self.send_over(PacketProtocol::Tcp, to, packets, bytes, flight);
        self.held = held;
        sent
    }

    /// Sends a packet whose content is not needed, so that it uses the sender's rate. Returns whether the
    /// queue had room.
    pub(crate) fn occupy(&mut self, to: NodeId, bytes: usize) -> bool {
        self.uplink.occupy(self.now, Some(to), bytes)
    }

    /// Lets all flights of the same time share the sender's rate packet by packet, instead of one after the
    /// other. Call this after all flights were sent.
    pub(crate) fn interleave(&mut self) {
        let first = std::mem::replace(&mut self.first_unshared_index, self.buffers.sent.len());
        let sent = &mut self.buffers.sent[first..];
        // Flights of a single packet keep their order.
        if !self.uplink.is_limited() || sent.iter().all(|flight| flight.packets <= 1) {
            return;
        }
        // Duplicates have no packets of their own, and do not use the sender's rate.
        let flights: Vec<_> = sent.iter_mut().filter(|flight| flight.packets > 0).collect();
        let turns = self.uplink.turns(flights.iter().map(|flight| (flight.to, flight.packets, flight.bytes)));
        for (flight, (in_turns, in_order)) in flights.into_iter().zip(turns) {
            // The arrival time assumes that the flights were sent one after the other. So replace the sending time
            // `in_order` with `in_turns`.
            let since_start = (flight.arrival + in_turns).since(Time::ZERO);
            flight.arrival = Time::ZERO + since_start.saturating_sub(in_order);
        }
    }

    fn enqueue(&mut self, sent: SentPacket<P>) {
        match &mut self.held {
            Some(held) => held.hold(self.now, sent),
            None => self.buffers.sent.push(sent),
        }
    }
}

/// A flight that lost packets.
#[derive(Debug)]
pub(crate) struct Undelivered<P> {
    /// Number of lost packets.
    pub(crate) lost: usize,
    /// Part of `lost`: packets that never left, because a queue of the sender was full.
    pub(crate) uplink_drops: usize,
    /// The flight, to send it again.
    pub(crate) flight: P,
}

/// A time in microseconds, at most 35 minutes, so that two of them can be added.
pub(crate) fn micros(time: Duration) -> u32 {
    time.as_micros().min(u128::from(u32::MAX / 2)) as u32
}
