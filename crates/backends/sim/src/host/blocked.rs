//! Packet queues of a blocked node, whose timers keep running while its I/O is suspended.

use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::Time;
use smart_default::SmartDefault;

use crate::packet::{Incoming, SentPacket};

/// Maximum number of packets queued for a paused or blocked node. The rest are dropped. Real socket
/// buffers are smaller.
pub(crate) const MAX_HELD_PACKETS: usize = 65_536;

/// The packet backlog of a node that is blocked, or is still catching up after being unblocked.
#[derive(SmartDefault)]
pub(crate) struct BlockedQueues<P> {
    arrived: VecDeque<Incoming<P>>,
    /// Outgoing packets. `None` before the node is blocked and after its release.
    outgoing: Option<HeldPackets<P>>,
    /// Time it takes to drain one packet from the backlog.
    read_time_per_packet: Duration,
    /// When the node will have read the next packet.
    read_at: Time,
}

/// Packets sent while blocked, each with its latency. They leave in order once the node is unblocked.
pub(crate) struct HeldPackets<P>(Vec<(Duration, SentPacket<P>)>);

impl<P> BlockedQueues<P> {
    /// Queues an incoming packet, or drops it if the queue is full.
    pub(crate) fn arrive(&mut self, packet: Incoming<P>) {
        if self.arrived.len() < MAX_HELD_PACKETS {
            self.arrived.push_back(packet);
        }
    }

    /// Blocks the node: outgoing packets wait, and nothing is read.
    pub(crate) fn hold(&mut self, read_time_per_packet: Duration) {
        self.outgoing = Some(HeldPackets(Vec::new()));
        self.read_time_per_packet = read_time_per_packet;
    }

    /// The queue for outgoing packets. `None` if the node is not blocked.
    pub(crate) const fn outgoing_mut(&mut self) -> Option<&mut HeldPackets<P>> {
        self.outgoing.as_mut()
    }

    /// Whether the node is still blocked.
    pub(crate) const fn is_blocked(&self) -> bool {
        self.outgoing.is_some()
    }

    /// Unblocks the node and returns its queued outgoing packets, or `None` if it wasn't blocked.
    pub(crate) fn release(&mut self, now: Time) -> Option<HeldPackets<P>> {
        let outgoing = self.outgoing.take()?;
        self.read_at = now + self.read_time_per_packet;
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

    /// Pops the next packet if the node has had time to read it.
    pub(crate) fn pop_due(&mut self, now: Time) -> Option<Incoming<P>> {
        self.next_read().filter(|at| *at <= now)?;
        self.read_at = now + self.read_time_per_packet;
        self.arrived.pop_front()
    }
}

impl<P> HeldPackets<P> {
    pub(crate) const fn has_capacity(&self) -> bool {
        self.0.len() < MAX_HELD_PACKETS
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
