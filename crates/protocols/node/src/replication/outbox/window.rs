use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::Time;

/// The time that writes may wait in queues on their way to a peer (the target of LEDBAT, RFC 6817). A probe waits at most about
/// as long behind them.
const QUEUE_DELAY: Duration = Duration::from_millis(100);

const INITIAL_BYTES: usize = 32 * 1024;
/// The smallest window. Each link also gets this much more than its rate needs, so links that share an uplink get equal rates.
const BASE_BYTES: usize = 4 * 1024;
/// A smaller window causes no long queue.
const SMALL_BYTES: usize = 3 * BASE_BYTES;
/// The greatest window. It is far below the backlog at which a connection is closed.
const MAX_BYTES: usize = 4 << 20;

/// If a delay outlasts the small windows of all links for this time, the path has become slower.
/// The delay then does not count as a queue.
const SLOWER_PATH_AFTER: Duration = Duration::from_secs(10);

/// The number of receipts for one window.
const FLOW_ACKS: usize = 4;
/// The greatest factor from the bytes in flight to the next window size.
const GROWTH_FACTOR_MAX: f64 = 2.0;

/// Limits the bytes that are on their way to a peer, so that they do not fill the queue of a link.
///
/// The congestion control of QUIC reacts only when a queue overflows. Probes would then wait for a second,
/// and live nodes would be suspected. So the sender asks for receipts, and sets the window from their delay,
/// as FAST TCP does (Jin, Wei, Low, INFOCOM 2004).
#[derive(Debug)]
pub(super) struct Window {
    size_bytes: usize,
    /// The bytes that pass the slowest link of the path in the time between two receipts.
    message_bytes: usize,
    /// Bytes that no receipt has confirmed.
    unconfirmed_bytes: usize,
    /// The part of them that was sent after the last request.
    unrequested_bytes: usize,
    /// The open requests for receipts, the oldest first.
    requests: VecDeque<Request>,
    round_trip_min: Duration,
    /// The smallest difference between the peer's clock at an arrival and this node's clock at the request.
    one_way_min_us: Option<u32>,
    /// The time since which the window has been nearly as small as possible.
    small_since: Option<Time>,
}

#[derive(Clone, Copy, Debug)]
struct Request {
    sent_at: Time,
    /// The bytes that the receipt confirms.
    bytes: usize,
    /// All unconfirmed bytes at the time of the request.
    in_flight_bytes: usize,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            size_bytes: INITIAL_BYTES,
            message_bytes: INITIAL_BYTES / FLOW_ACKS,
            unconfirmed_bytes: 0,
            unrequested_bytes: 0,
            requests: VecDeque::new(),
            round_trip_min: Duration::MAX,
            one_way_min_us: None,
            small_since: None,
        }
    }
}

impl Window {
    /// Whether another message may leave. It can be longer than the rest of the window.
    pub(super) const fn is_open(&self) -> bool {
        self.unconfirmed_bytes < self.size_bytes
    }

    /// Whether this link can be the cause of a queue at the sender's uplink.
    pub(super) const fn is_busy(&self) -> bool {
        self.unconfirmed_bytes >= SMALL_BYTES
    }

    /// The length of a message behind which probes do not wait too long.
    pub(super) const fn message_bytes(&self) -> usize {
        self.message_bytes
    }

    /// The time by which the next receipt is later than the fastest one. The first one is late from its request on.
    pub(super) fn lateness(&self, now: Time) -> Duration {
        let expected = if self.one_way_min_us.is_some() { self.round_trip_min } else { Duration::ZERO };
        self.requests
            .front()
            .map_or(Duration::ZERO, |request| now.since(request.sent_at).saturating_sub(expected))
    }

    /// The bytes between two requests for a receipt.
    pub(super) const fn flow_ack_bytes(&self) -> usize {
        self.size_bytes / FLOW_ACKS
    }

    pub(super) const fn record_sent(&mut self, bytes: usize) {
        self.unconfirmed_bytes += bytes;
        self.unrequested_bytes += bytes;
    }

    /// Returns whether the sender must ask for a receipt now, and records the request.
    pub(super) fn poll_request(&mut self, now: Time) -> bool {
        // The first request leaves before any values, so it measures the path without their queue.
        let is_first = self.one_way_min_us.is_none() && self.requests.is_empty();
        if self.unrequested_bytes < self.flow_ack_bytes() && !is_first {
            return false;
        }
        let bytes = std::mem::take(&mut self.unrequested_bytes);
        self.requests.push_back(Request { sent_at: now, bytes, in_flight_bytes: self.unconfirmed_bytes });
        true
    }

    /// The receipt for the oldest request arrived. `arrived_at_us` is on the peer's clock.
    /// `is_sender_busy` tells whether any link of this node [`is_busy`](Self::is_busy).
    pub(super) fn handle_flow_ack(&mut self, now: Time, arrived_at_us: u32, is_sender_busy: bool) {
        let Some(request) = self.requests.pop_front() else { return };
        self.unconfirmed_bytes -= request.bytes;
        let round_trip = now.since(request.sent_at).max(Duration::from_nanos(1));
        let one_way_us = arrived_at_us.wrapping_sub(clock_us(request.sent_at));
        self.round_trip_min = self.round_trip_min.min(round_trip);
        // Only the way to the peer counts. Otherwise a link to a busy peer would get no share
        // of this node's uplink. The round trip limits the error of a clock that runs fast.
        let queued = self.queue_delay(one_way_us).min(round_trip - self.round_trip_min);
        let forward = self.round_trip_min + queued;
        let growth = (self.round_trip_min + QUEUE_DELAY).div_duration_f64(forward).min(GROWTH_FACTOR_MAX);
        let needed = BASE_BYTES + (request.in_flight_bytes as f64 * growth) as usize;
        // A sender with few writes does not use its window. That is no reason to shrink it.
        let size = if queued <= QUEUE_DELAY { needed.max(self.size_bytes) } else { needed };
        self.size_bytes = size.min(MAX_BYTES);
        if request.in_flight_bytes > 0 {
            let passing_bytes = request.in_flight_bytes as f64 * QUEUE_DELAY.div_duration_f64(queued);
            self.message_bytes =
                (passing_bytes as usize).clamp(BASE_BYTES, FLOW_ACKS * self.size_bytes) / FLOW_ACKS;
        }
        if self.size_bytes >= SMALL_BYTES || is_sender_busy {
            self.small_since = None;
        } else if now.since(*self.small_since.get_or_insert(now)) >= SLOWER_PATH_AFTER {
            self.round_trip_min = round_trip;
            self.one_way_min_us = Some(one_way_us);
            self.small_since = None;
        }
    }

    /// The time by which a request was slower than the fastest one. The offset between both clocks cancels out.
    fn queue_delay(&mut self, one_way_us: u32) -> Duration {
        let min_us = self.one_way_min_us.get_or_insert(one_way_us);
        if (one_way_us.wrapping_sub(*min_us) as i32).is_negative() {
            *min_us = one_way_us;
        }
        Duration::from_micros(one_way_us.wrapping_sub(*min_us).into())
    }
}

/// A time as receipts name it.
pub(super) const fn clock_us(time: Time) -> u32 {
    (time.nanos() / 1_000) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends as much as the window allows over a link for 30 s.
    /// Returns the share of its rate that is used, and the last wait in its queue.
    fn saturate(bytes_per_second: f64, round_trip: Duration) -> (f64, Duration) {
        let mut window = Window::default();
        let mut receipts = VecDeque::new();
        let mut now = Time::ZERO;
        let mut free_at = now;
        let mut busy = Duration::ZERO;
        while now < Time::ZERO + Duration::from_secs(30) {
            loop {
                if window.poll_request(now) {
                    receipts.push_back(free_at.max(now) + round_trip);
                }
                if !window.is_open() {
                    break;
                }
                window.record_sent(1_000);
                let sending = Duration::from_secs_f64(1_000.0 / bytes_per_second);
                free_at = free_at.max(now) + sending;
                busy += sending;
            }
            now = receipts.pop_front().expect("a closed window waits for a receipt");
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
