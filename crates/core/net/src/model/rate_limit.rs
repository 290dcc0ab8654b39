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

/// The part of a packet that is still in the queue. Counting a packet all at once would let a second hold more bytes
/// than the link can carry.
pub(super) struct Remainder {
    pub(super) zone: usize,
    pub(super) wire_bytes: u64,
    /// Whether it includes some of the header, so that the packet doesn't count as sent yet.
    pub(super) has_header: bool,
}

impl RateLimit {
    pub(super) fn new(bits_per_second: u64, ip: IpVersion) -> Self {
        Self { bits_per_second: bits_per_second.max(1), ip, waiting: VecDeque::new() }
    }

    /// Queues a packet with `bytes` of UDP payload, which the CPU hands over at `ready_at`. Returns when its last
    /// byte is transmitted, or `None` if the queue is full.
    pub(super) fn enqueue(&mut self, now: Time, ready_at: Time, zone: usize, bytes: usize) -> Option<Time> {
        while self.waiting.front().is_some_and(|packet| packet.leaves_at <= now) {
            self.waiting.pop_front();
        }

        let free = self.waiting.back().map_or(ready_at, |packet| packet.leaves_at.max(ready_at));
        let done = free + transmission_time(self.bits_per_second, self.ip, 1, bytes);
        if done - ready_at > max_queue_delay(self.bits_per_second, self.ip) {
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

    /// What remains of each packet that hasn't left by `now`.
    pub(super) fn backlog(&self, now: Time) -> impl Iterator<Item = Remainder> {
        let waiting = self.waiting.iter().rev().take_while(move |packet| packet.leaves_at > now);
        waiting.map(move |packet| {
            let bits = (packet.leaves_at - now).as_nanos() * u128::from(self.bits_per_second);
            let payload_bytes = u64::from(packet.bytes);
            let whole = payload_bytes + self.ip.header_bytes();
            let wire_bytes = bits.div_ceil(8_000_000_000).min(whole.into()) as u64;
            Remainder { zone: packet.zone.into(), wire_bytes, has_header: wire_bytes > payload_bytes }
        })
    }
}
