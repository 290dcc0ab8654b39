use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::Time;

use crate::simulated::{Incoming, SentPacket};

/// Maximum number of packets that wait for a paused or blocked node. Further packets are lost. The buffer of
/// a real socket is smaller.
pub(crate) const PACKETS_HELD_MAX: usize = 65_536;

/// Packets that wait because a node is blocked, or because a released node has not read them yet.
pub(crate) struct Blocked<P> {
    arrived: VecDeque<Incoming<P>>,
    /// Outgoing packets. `None` before the node is blocked and after its release.
    outgoing: Option<Outgoing<P>>,
    /// Time that the node needs to read a packet.
    reading: Duration,
    /// When the node will have read the next packet.
    read_at: Time,
}

/// The packets that a blocked node tries to send, in order. They leave when the node is released. Each has its latency.
pub(crate) struct Outgoing<P>(Vec<(Duration, SentPacket<P>)>);

impl<P> Default for Blocked<P> {
    fn default() -> Self {
        Self { arrived: VecDeque::new(), outgoing: None, reading: Duration::ZERO, read_at: Time::ZERO }
    }
}

impl<P> Blocked<P> {
    /// Adds an incoming packet. It is lost if there is no room.
    pub(crate) fn arrive(&mut self, packet: Incoming<P>) {
        if self.arrived.len() < PACKETS_HELD_MAX {
            self.arrived.push_back(packet);
        }
    }

    /// Blocks the node: outgoing packets wait, and nothing is read.
    pub(crate) fn hold(&mut self, reading: Duration) {
        self.outgoing = Some(Outgoing(Vec::new()));
        self.reading = reading;
    }

    /// The queue for outgoing packets. `None` if the node is not blocked.
    pub(crate) const fn outgoing_mut(&mut self) -> Option<&mut Outgoing<P>> {
        self.outgoing.as_mut()
    }

    /// Whether the node is still blocked.
    pub(crate) const fn is_blocked(&self) -> bool {
        self.outgoing.is_some()
    }

    /// Returns the outgoing packets, if the node is blocked. From now on the node reads the incoming packets.
    pub(crate) fn release(&mut self, now: Time) -> Option<Outgoing<P>> {
        let outgoing = self.outgoing.take()?;
        self.read_at = now + self.reading;
        Some(outgoing)
    }

    /// Whether the node was released and has read all packets.
    pub(crate) fn is_over(&self) -> bool {
        !self.is_blocked() && self.arrived.is_empty()
    }

    /// When the node will have read the next packet.
    pub(crate) fn next_read(&self) -> Option<Time> {
        (!self.is_blocked() && !self.arrived.is_empty()).then_some(self.read_at)
    }

    /// The next packet that the node has read by now. Packets are read one after the other.
    pub(crate) fn pop_due(&mut self, now: Time) -> Option<Incoming<P>> {
        self.next_read().filter(|at| *at <= now)?;
        self.read_at = now + self.reading;
        self.arrived.pop_front()
    }
}

impl<P> Outgoing<P> {
    pub(crate) const fn has_room(&self) -> bool {
        self.0.len() < PACKETS_HELD_MAX
    }

    /// Queues a packet that would have been sent at `now`.
    pub(crate) fn hold(&mut self, now: Time, sent: SentPacket<P>) {
        self.0.push((sent.arrival - now, sent));
    }

    /// Sends all packets at `now`.
    pub(crate) fn send_all(self, now: Time) -> impl Iterator<Item = SentPacket<P>> {
        self.0.into_iter().map(move |(travel, sent)| SentPacket { arrival: now + travel, ..sent })
    }
}
