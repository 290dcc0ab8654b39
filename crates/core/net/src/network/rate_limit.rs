use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{IpVersion, Time};

use super::link_capacity::{longest_queue, transmission_time};

/// The rate limit of a sender. Packets leave one after the other.
#[derive(Debug)]
pub(super) struct RateLimit {
    bits_per_second: u64,
    ip: IpVersion,
    waiting: VecDeque<QueuedPacket>,
}

/// A packet in the queue.
#[derive(Debug)]
struct QueuedPacket {
    /// The time at which its last byte leaves.
    leaves_at: Time,
    /// Length of its UDP payload.
    bytes: u32,
    /// The zone of its receiver.
    zone: u8,
}

impl RateLimit {
    pub(super) fn new(bits_per_second: u64, ip: IpVersion) -> Self {
        Self { bits_per_second: bits_per_second.max(1), ip, waiting: VecDeque::new() }
    }

    /// Adds a packet with this UDP payload. Returns the time at which its last byte leaves. `None` if the
    /// queue is full.
    pub(super) fn enqueue(&mut self, now: Time, zone: usize, bytes: usize) -> Option<Time> {
        while self.waiting.front().is_some_and(|packet| packet.leaves_at <= now) {
            self.waiting.pop_front();
        }
        let free = self.waiting.back().map_or(now, |packet| packet.leaves_at);
        let done = free + transmission_time(self.bits_per_second, self.ip, 1, bytes);
        if done - now > longest_queue(self.bits_per_second, self.ip) {
            return None;
        }
        self.waiting.push_back(QueuedPacket { leaves_at: done, bytes: bytes as u32, zone: zone as u8 });
        Some(done)
    }

    /// See [`Uplink::turns`](super::Uplink::turns).
    pub(super) fn turns(&self, flights: &[(usize, usize)]) -> Vec<(Duration, Duration)> {
        // The time that each flight takes, its number of packets, and the mean time of one.
        let mut times = Vec::new();
        for &(packets, bytes) in flights {
            let all = transmission_time(self.bits_per_second, self.ip, packets, bytes);
            times.push((all, packets as u32, all / packets as u32));
        }
        let mut turns = Vec::new();
        let mut in_order = Duration::ZERO;
        for (index, &(own, count, _)) in times.iter().enumerate() {
            // Later flights send one packet less before the last packet of this flight.
            let earlier = times[..index].iter().map(|&(_, others, time)| time * others.min(count));
            let later = times[index + 1..].iter().map(|&(_, others, time)| time * others.min(count - 1));
            in_order += own;
            turns.push((own + earlier.chain(later).sum::<Duration>(), in_order));
        }
        turns
    }

    /// The zone and the UDP payload of each packet that has not left by `now`.
    pub(super) fn queued_packets(&self, now: Time) -> impl Iterator<Item = (usize, u64)> {
        let waiting = self.waiting.iter().rev().take_while(move |packet| packet.leaves_at > now);
        waiting.map(|packet| (packet.zone.into(), packet.bytes.into()))
    }
}
