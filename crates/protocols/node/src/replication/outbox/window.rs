//! A delay-based flow control window.

use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::Time;
use smart_default::SmartDefault;

/// Target queueing delay, as in LEDBAT (RFC 6817). This roughly bounds how long writes can delay a probe.
const QUEUE_DELAY: Duration = Duration::from_millis(100);

const INITIAL_BYTES: usize = 32 * 1024;
/// Minimum window. Also added to every computed window, so links that share an uplink converge on equal
/// rates.
const BASE_BYTES: usize = 4 * 1024;
/// Windows below this size can't cause significant queueing.
const SMALL_BYTES: usize = 3 * BASE_BYTES;
/// Maximum window, well below the backlog at which a connection is closed.
const MAX_BYTES: usize = 4 << 20;

/// If a delay persists this long while all our windows are small, we attribute it to a path change rather
/// than to queueing.
const SLOWER_PATH_AFTER: Duration = Duration::from_secs(10);

/// Flow acks per window.
const FLOW_ACKS: usize = 4;
/// Maximum ratio of the next window size to the bytes in flight.
const MAX_GROWTH_FACTOR: f64 = 2.0;

/// Limits the bytes in flight to a peer in order to keep network queues short.
///
/// QUIC's loss-based congestion control only reacts when a queue overflows. By then probes are delayed by a
/// second, and live nodes get suspected. Instead, we request acknowledgments (*flow acks*) and size the
/// window from their delay, like FAST TCP (Jin, Wei and Low, INFOCOM 2004).
#[derive(Debug, SmartDefault)]
pub(super) struct Window {
    #[default(INITIAL_BYTES)]
    size_bytes: usize,
    /// Bytes that the bottleneck link transmits between two flow acks.
    #[default(INITIAL_BYTES / FLOW_ACKS)]
    message_bytes: usize,
    /// Bytes sent but not yet acknowledged.
    unacked_bytes: usize,
    /// Bytes sent since the last flow ack request.
    unrequested_bytes: usize,
    /// Outstanding flow ack requests, oldest first.
    requests: VecDeque<Request>,
    /// Initially set, so that the first request precedes any values and measures the unloaded path.
    #[default(true)]
    needs_measurement: bool,
    #[default(Duration::MAX)]
    round_trip_min: Duration,
    /// The queueing delays that the last flow ack revealed, on the way to the peer and back.
    queued: Duration,
    queued_back: Duration,
    /// Minimum one-way delay, including the unknown offset between our clock and the peer's.
    one_way_min_us: Option<u32>,
    /// When the window fell below [`SMALL_BYTES`] with no link busy.
    small_since: Option<Time>,
}

#[derive(Clone, Copy, Debug)]
struct Request {
    sent_at: Time,
    /// Bytes that the flow ack will cover.
    bytes: usize,
    /// Total unacknowledged bytes when the request was sent.
    in_flight_bytes: usize,
}

impl Window {
    /// Whether another message may be sent. It is allowed to overshoot the window.
    pub(super) const fn is_open(&self) -> bool {
        self.unacked_bytes < self.size_bytes
    }

    /// Whether this link has enough in flight to cause queueing on our uplink.
    pub(super) const fn is_busy(&self) -> bool {
        self.unacked_bytes >= SMALL_BYTES
    }

    /// Whether we offer this link more than it carries. A window takes a while to shrink, so a long queue counts too.
    pub(super) fn is_saturated(&self) -> bool {
        let delay_min = if self.is_open() { 2 * QUEUE_DELAY } else { QUEUE_DELAY / 2 };
        self.queued >= delay_min && !self.requests.is_empty()
    }

    /// Whether the peer's own uplink had a queue at the last flow ack.
    pub(super) fn is_peer_saturated(&self) -> bool {
        self.queued_back >= QUEUE_DELAY / 2
    }

    /// Makes a flow ack request due, unless one is outstanding.
    pub(super) fn expire_measurement(&mut self) {
        self.needs_measurement = self.requests.is_empty();
    }

    /// The largest message size that won't unduly delay probes.
    pub(super) const fn message_bytes(&self) -> usize {
        self.message_bytes
    }

    /// How overdue the next flow ack is relative to the minimum RTT, which is taken as zero until measured.
    pub(super) fn lateness(&self, now: Time) -> Duration {
        let expected = if self.one_way_min_us.is_some() { self.round_trip_min } else { Duration::ZERO };
        self.requests
            .front()
            .map_or(Duration::ZERO, |request| now.since(request.sent_at).saturating_sub(expected))
    }

    /// Bytes to send between flow ack requests.
    pub(super) const fn flow_ack_bytes(&self) -> usize {
        self.size_bytes / FLOW_ACKS
    }

    pub(super) const fn record_sent(&mut self, bytes: usize) {
        self.unacked_bytes += bytes;
        self.unrequested_bytes += bytes;
    }

    /// Returns whether a flow ack request is due, and if so records it as sent.
    pub(super) fn poll_request(&mut self, now: Time) -> bool {
        if !std::mem::take(&mut self.needs_measurement) && self.unrequested_bytes < self.flow_ack_bytes() {
            return false;
        }
        let bytes = std::mem::take(&mut self.unrequested_bytes);
        self.requests.push_back(Request { sent_at: now, bytes, in_flight_bytes: self.unacked_bytes });
        true
    }

    /// Handles the flow ack for the oldest request.
    ///
    /// `arrived_at_us` is on the peer's clock, and `is_sender_busy` is whether any of our links
    /// [`is_busy`](Self::is_busy).
    pub(super) fn handle_flow_ack(&mut self, now: Time, arrived_at_us: u32, is_sender_busy: bool) {
        let Some(request) = self.requests.pop_front() else { return };
        self.unacked_bytes -= request.bytes;
        let round_trip = now.since(request.sent_at).max(Duration::from_nanos(1));
        let one_way_us = arrived_at_us.wrapping_sub(clock_us(request.sent_at));
        self.round_trip_min = self.round_trip_min.min(round_trip);

        // Count only the forward delay, or a link to a busy peer would be starved of our uplink. Capping it
        // by the RTT increase bounds the error from clock drift.
        let queued = self.queue_delay(one_way_us).min(round_trip - self.round_trip_min);
        self.queued = queued;
        self.queued_back = round_trip - self.round_trip_min - queued;

        let forward = self.round_trip_min + queued;
        let growth = (self.round_trip_min + QUEUE_DELAY).div_duration_f64(forward).min(MAX_GROWTH_FACTOR);
        let needed = BASE_BYTES + (request.in_flight_bytes as f64 * growth) as usize;

        // Don't shrink the window just because we're application limited.
        let size = if queued <= QUEUE_DELAY { needed.max(self.size_bytes) } else { needed };
        self.size_bytes = size.min(MAX_BYTES);
        if request.in_flight_bytes > 0 {
            let passing_bytes = request.in_flight_bytes as f64 * QUEUE_DELAY.div_duration_f64(queued);
            self.message_bytes =
                (passing_bytes as usize).clamp(BASE_BYTES, FLOW_ACKS * self.size_bytes) / FLOW_ACKS;
        }

        // Reset the baseline if the delay persists when we can't be causing it.
        if self.size_bytes >= SMALL_BYTES || is_sender_busy {
            self.small_since = None;
        } else if now.since(*self.small_since.get_or_insert(now)) >= SLOWER_PATH_AFTER {
            self.round_trip_min = round_trip;
            self.one_way_min_us = Some(one_way_us);
            self.small_since = None;
        }
    }

    /// Returns the one-way delay in excess of the minimum, which cancels out the clock offset.
    fn queue_delay(&mut self, one_way_us: u32) -> Duration {
        let min_us = self.one_way_min_us.get_or_insert(one_way_us);
        if (one_way_us.wrapping_sub(*min_us) as i32).is_negative() {
            *min_us = one_way_us;
        }
        Duration::from_micros(one_way_us.wrapping_sub(*min_us).into())
    }
}

/// Converts to the wrapping microsecond timestamp used in flow acks.
pub(super) const fn clock_us(time: Time) -> u32 {
    (time.nanos() / 1_000) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends as fast as the window allows for 30 s. Returns the link utilization and final queueing delay.
    fn saturate(bytes_per_second: f64, round_trip: Duration) -> (f64, Duration) {
        let mut window = Window::default();
        let mut acks = VecDeque::new();
        let mut now = Time::ZERO;
        let mut free_at = now;
        let mut busy = Duration::ZERO;

        while now < Time::ZERO + Duration::from_secs(30) {
            loop {
                if window.poll_request(now) {
                    acks.push_back(free_at.max(now) + round_trip);
                }
                if !window.is_open() {
                    break;
                }
                window.record_sent(1_000);
                let sending = Duration::from_secs_f64(1_000.0 / bytes_per_second);
                free_at = free_at.max(now) + sending;
                busy += sending;
            }

            now = acks.pop_front().expect("a closed window has an outstanding ack");
            window.handle_flow_ack(now, clock_us(now).wrapping_sub(123_456_789), window.is_busy());
        }

        (busy.div_duration_f64(free_at.since(Time::ZERO)), free_at.since(now))
    }

    #[test]
    fn a_window_fills_a_link_and_keeps_its_queue_short() {
        for megabits in [1.0, 10.0, 100.0] {
            for round_trip_ms in [2, 100] {
                let (used, queue) = saturate(megabits * 125_000.0, Duration::from_millis(round_trip_ms));
                assert!(used > 0.95, "{megabits} Mbit/s, {round_trip_ms} ms: {used}");
                assert!(
                    queue < Duration::from_millis(250),
                    "{megabits} Mbit/s, {round_trip_ms} ms: {queue:?}"
                );
            }
        }
    }
}
