//! The send-side queue of a rate-limited link.

use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{IpVersion, Time};

use super::link_capacity::{max_queue_delay, transmission_time};

/// A tail-drop FIFO queue that drains at a fixed rate.
#[derive(Debug)]
pub(super) struct RateLimit {
    bits_per_second: u64,
    ip: IpVersion,
    waiting: VecDeque<QueuedPacket>,
}

#[derive(Debug)]
struct QueuedPacket {
    /// When the last byte is transmitted.
    leaves_at: Time,
    /// UDP payload length.
    bytes: u32,
    /// The receiver's zone.
    zone: u8,
}

impl RateLimit {
    pub(super) fn new(bits_per_second: u64, ip: IpVersion) -> Self {
        Self { bits_per_second: bits_per_second.max(1), ip, waiting: VecDeque::new() }
    }

    /// Queues a packet with `bytes` of UDP payload. Returns when its last byte is transmitted, or `None` if
    /// the queue is full.
    pub(super) fn enqueue(&mut self, now: Time, zone: usize, bytes: usize) -> Option<Time> {
        while self.waiting.front().is_some_and(|packet| packet.leaves_at <= now) {
            self.waiting.pop_front();
        }

        let free = self.waiting.back().map_or(now, |packet| packet.leaves_at);
        let done = free + transmission_time(self.bits_per_second, self.ip, 1, bytes);
        if done - now > max_queue_delay(self.bits_per_second, self.ip) {
            return None;
        }

        self.waiting.push_back(QueuedPacket { leaves_at: done, bytes: bytes as u32, zone: zone as u8 });
        Some(done)
    }

    /// How many more packets with `bytes` of UDP payload the queue takes at `now`.
    pub(super) fn room(&self, now: Time, bytes: usize) -> usize {
        let backlog = self.waiting.back().map_or(Duration::ZERO, |packet| packet.leaves_at.since(now));
        let free = max_queue_delay(self.bits_per_second, self.ip).saturating_sub(backlog);
        let each = transmission_time(self.bits_per_second, self.ip, 1, bytes);
        (free.as_nanos() / each.as_nanos().max(1)) as usize
    }

    /// See [`Uplink::flight_times`](super::Uplink::flight_times).
    pub(super) fn flight_times(&self, flights: &[(usize, usize)]) -> Vec<(Duration, Duration)> {
        // For each flight: total transmission time, packet count and mean time per packet.
        let mut times = Vec::new();
        for &(packets, bytes) in flights {
            let all = transmission_time(self.bits_per_second, self.ip, packets, bytes);
            times.push((all, packets as u32, all / packets as u32));
        }

        let mut completions = Vec::new();
        let mut sequential = Duration::ZERO;
        for (index, &(own, count, _)) in times.iter().enumerate() {
            // By the time this flight sends its last packet, later flights have had one turn fewer.
            let earlier = times[..index].iter().map(|&(_, others, time)| time * others.min(count));
            let later = times[index + 1..].iter().map(|&(_, others, time)| time * others.min(count - 1));
            sequential += own;
            completions.push((own + earlier.chain(later).sum::<Duration>(), sequential));
        }

        completions
    }

    /// The zone and UDP payload length of each packet still queued at `now`.
    pub(super) fn queued_packets(&self, now: Time) -> impl Iterator<Item = (usize, u64)> {
        let waiting = self.waiting.iter().rev().take_while(move |packet| packet.leaves_at > now);
        waiting.map(|packet| (packet.zone.into(), packet.bytes.into()))
    }
}
