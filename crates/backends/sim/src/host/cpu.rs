//! Per-node CPU model, enabled by `cluster.cpu_per_packet`.

use std::{collections::VecDeque, time::Duration};

use rumormill_net::TrafficCounters;
use rumormill_protocol::Time;

use crate::packet::Incoming;

/// Maximum queueing delay before packets are dropped, the same as for link queues.
const MAX_QUEUE: Duration = Duration::from_secs(1);

/// A FIFO queue shared by sent and received packets, with a fixed service time per packet.
pub(crate) struct Cpu<P> {
    per_packet: Duration,
    /// When all accepted work is done.
    free_at: Time,
    /// The sum of all accepted work.
    accepted: Duration,
    /// Received packets, each with the time at which it is handled.
    received: VecDeque<(Time, Incoming<P>)>,
    /// When the current pause began.
    paused_at: Option<Time>,
    dropped: u64,
}

impl<P> Cpu<P> {
    /// Returns `None` if `per_packet` is zero.
    pub(crate) fn new(per_packet: Duration) -> Option<Self> {
        (!per_packet.is_zero()).then(|| Self {
            per_packet,
            free_at: Time::ZERO,
            accepted: Duration::ZERO,
            received: VecDeque::new(),
            paused_at: None,
            dropped: 0,
        })
    }

    /// Reserves CPU time for `packets` and returns the completion time. Drops them all and returns
    /// `None` if the queue is full.
    pub(crate) fn reserve(&mut self, now: Time, packets: u32) -> Option<Time> {
        if self.free_at.since(now) > MAX_QUEUE {
            self.dropped += u64::from(packets);
            return None;
        }

        let work = self.per_packet * packets;
        self.accepted += work;
        self.free_at = self.free_at.max(now) + work;
        Some(self.free_at)
    }

    /// Queues a received packet.
    ///
    /// # Errors
    /// Returns the packet if the queue is full.
    pub(crate) fn receive(&mut self, now: Time, incoming: Incoming<P>) -> Result<(), Incoming<P>> {
        let Some(handled_at) = self.reserve(now, incoming.volume.packets) else { return Err(incoming) };
        self.received.push_back((handled_at, incoming));
        Ok(())
    }

    /// When all accepted work is done.
    pub(crate) const fn free_at(&self) -> Time {
        self.free_at
    }

    /// When the next received packet is handled.
    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        self.received.front().map(|(handled_at, _)| *handled_at)
    }

    /// The next received packet that is handled by `now`.
    pub(crate) fn poll_received(&mut self, now: Time) -> Option<Incoming<P>> {
        self.poll_timeout().filter(|handled_at| *handled_at <= now)?;
        self.received.pop_front().map(|(_, incoming)| incoming)
    }

    /// Stops all work until [`resume`](Self::resume).
    pub(crate) fn pause(&mut self, now: Time) {
        self.paused_at.get_or_insert(now);
    }

    /// Continues the work where the pause stopped it.
    pub(crate) fn resume(&mut self, now: Time) {
        let Some(paused_at) = self.paused_at.take() else { return };
        let pause = now - paused_at;
        self.free_at += pause;
        for (handled_at, _) in &mut self.received {
            *handled_at += pause;
        }
    }

    /// Discards all queued work. Packets that were already sent still leave, as they do from the uplink
    /// queue.
    pub(crate) fn crash(&mut self, now: Time) {
        self.accepted = self.busy_time(now);
        self.free_at = now;
        self.received.clear();
        self.paused_at = None;
    }

    /// Adds the busy time and the dropped packets.
    pub(crate) fn add_traffic_to(&self, now: Time, counters: &mut TrafficCounters) {
        counters.cpu_busy_ns += self.busy_time(now).as_nanos() as u64;
        counters.cpu_drops += self.dropped;
    }

    fn busy_time(&self, now: Time) -> Duration {
        self.accepted - self.free_at.since(self.paused_at.unwrap_or(now))
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::NodeId;

    use super::*;
    use crate::packet::TrafficVolume;

    fn at_ms(ms: u64) -> Time {
        Time::ZERO + Duration::from_millis(ms)
    }

    fn cpu() -> Cpu<()> {
        Cpu::new(Duration::from_millis(10)).expect("the cost is nonzero")
    }

    fn incoming(packets: u32) -> Incoming<()> {
        Incoming { from: NodeId(1), volume: TrafficVolume { packets, bytes: 1 }, packet: () }
    }

    #[test]
    fn sent_and_received_packets_wait_for_each_other() {
        let mut cpu = cpu();
        assert_eq!(cpu.reserve(at_ms(0), 3), Some(at_ms(30)));
        assert!(cpu.receive(at_ms(5), incoming(2)).is_ok());
        assert!(cpu.poll_received(at_ms(49)).is_none());
        assert!(cpu.poll_received(at_ms(50)).is_some());
        assert_eq!(cpu.reserve(at_ms(100), 1), Some(at_ms(110)));
        assert_eq!(cpu.busy_time(at_ms(104)), Duration::from_millis(54));
    }

    #[test]
    fn packets_are_dropped_when_the_backlog_exceeds_one_second() {
        let mut cpu = cpu();
        assert_eq!(cpu.reserve(at_ms(0), 150), Some(at_ms(1_500)));
        assert!(cpu.receive(at_ms(499), incoming(2)).is_err());
        assert!(cpu.receive(at_ms(500), incoming(1)).is_ok());
        assert_eq!(cpu.dropped, 2);
    }

    #[test]
    fn a_pause_delays_waiting_packets_and_a_crash_loses_them() {
        let mut cpu = cpu();
        assert!(cpu.receive(at_ms(0), incoming(5)).is_ok());
        cpu.pause(at_ms(20));
        assert_eq!(cpu.busy_time(at_ms(500)), Duration::from_millis(20));
        cpu.resume(at_ms(1_020));
        assert_eq!(cpu.poll_timeout(), Some(at_ms(1_050)));
        cpu.crash(at_ms(1_030));
        assert_eq!(cpu.poll_timeout(), None);
        assert_eq!(cpu.busy_time(at_ms(2_000)), Duration::from_millis(30));
    }
}
