use std::time::Duration;

use rumormill_protocol::Time;

use crate::tcp::{FIRST_WINDOW, SEGMENT_BYTES};

/// Largest window, in segments: the default limit of Linux for the receive buffer (`tcp_rmem`, 6 MB).
const WINDOW_MAX: usize = 6 * 1_024 * 1_024 / SEGMENT_BYTES;

/// The smallest window after a loss, in segments (RFC 5681).
const WINDOW_MIN: usize = 2;

/// Congestion control for one direction of a TCP connection, like Linux with `reno`: slow start and congestion
/// avoidance (RFC 5681), and the restart after a pause (RFC 2861). Counts in segments.
#[derive(Debug)]
pub(super) struct Flow {
    window: usize,
    /// Slow start ends at this window.
    threshold: usize,
    /// Segments sent and acknowledged so far.
    sent: u64,
    acknowledged: u64,
    /// The most segments under way since the last pause.
    peak_in_flight: usize,
    /// Acknowledged segments that have not yet widened the window.
    credit: usize,
    /// When the last segment left.
    left_at: Time,
    /// The end of the recovery. Further losses before this segment do not shrink the window again.
    recovers_until: u64,
    /// Whether later segments revealed the last loss. Then the window only widens after the recovery.
    is_revealed: bool,
}

impl Flow {
    pub(super) const fn new(now: Time) -> Self {
        Self {
            window: FIRST_WINDOW,
            threshold: usize::MAX,
            sent: 0,
            acknowledged: 0,
            peak_in_flight: 0,
            credit: 0,
            left_at: now,
            recovers_until: 0,
            is_revealed: false,
        }
    }

    /// The number of segments that the peer has not acknowledged.
    pub(super) const fn in_flight(&self) -> usize {
        (self.sent - self.acknowledged) as usize
    }

    /// Shrinks the window of an idle connection, and returns the number of segments that may leave now. `timeout` is
    /// the retransmission timeout.
    pub(super) fn update_sendable_segments(&mut self, now: Time, timeout: Duration) -> usize {
        if self.in_flight() == 0 {
            // An idle connection halves its window with each timeout.
            let halvings = now.since(self.left_at).as_nanos() / timeout.as_nanos().max(1);
            self.window = (self.window >> halvings.min(32)).max(FIRST_WINDOW.min(self.window));
        }
        self.window.saturating_sub(self.in_flight())
    }

    /// Segments leave for the first time.
    pub(super) fn record_sent(&mut self, now: Time, segments: usize) {
        if self.in_flight() == 0 {
            self.peak_in_flight = 0;
        }
        self.sent += segments as u64;
        self.peak_in_flight = self.peak_in_flight.max(self.in_flight());
        self.left_at = now;
    }

    /// The peer has received `total` segments.
    pub(super) fn acknowledge(&mut self, total: u64) {
        let segments = total.min(self.sent).saturating_sub(self.acknowledged);
        let recovers = self.is_revealed && self.acknowledged < self.recovers_until;
        self.acknowledged += segments;
        if recovers {
            return;
        }
        let segments = segments as usize;
        // As in Linux, a window only widens if the sender uses more than half of it, and all of it after slow start.
        let slow_start = match self.window < 2 * self.peak_in_flight {
            true => segments.min(self.threshold.saturating_sub(self.window)),
            false => 0,
        };
        self.window = (self.window + slow_start).min(WINDOW_MAX);
        if self.window >= self.threshold && self.peak_in_flight >= self.window {
            self.credit += segments - slow_start;
            let wider = self.credit / self.window;
            self.credit -= wider * self.window;
            self.window = (self.window + wider).min(WINDOW_MAX);
        }
    }

    /// Records a loss. The window halves once for all segments in flight. If no acknowledgement reveals the loss, the
    /// window restarts at one segment.
    pub(super) fn lose(&mut self, is_revealed: bool) {
        if self.acknowledged >= self.recovers_until {
            self.threshold = (self.window / 2).max(WINDOW_MIN);
            self.window = if is_revealed { self.threshold } else { 1 };
            self.recovers_until = self.sent;
            self.is_revealed = is_revealed;
        }
    }

    /// Whether losses have ever narrowed the window.
    pub(super) const fn has_lost(&self) -> bool {
        self.threshold < usize::MAX
    }

    /// Whether the peer owes an acknowledgement.
    pub(super) const fn is_waiting(&self) -> bool {
        self.in_flight() > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUND_TRIP: Duration = Duration::from_millis(100);
    const TIMEOUT: Duration = Duration::from_millis(300);

    fn at(milliseconds: u64) -> Time {
        Time::ZERO + Duration::from_millis(milliseconds)
    }

    /// Sends this many segments, and returns the number of round trips until all have left.
    fn round_trips(flow: &mut Flow, mut now: Time, mut segments: usize) -> usize {
        for round in 0.. {
            let leaves = flow.update_sendable_segments(now, TIMEOUT).min(segments);
            flow.record_sent(now, leaves);
            segments -= leaves;
            now += ROUND_TRIP;
            flow.acknowledge(flow.sent);
            if segments == 0 {
                return round;
            }
        }
        unreachable!()
    }

    /// RFC 6928 and RFC 5681: 10, 20, 40 and 80 segments in the first round trips.
    #[test]
    fn the_window_doubles_with_each_round_trip() {
        for (segments, expected) in [(10, 0), (11, 1), (30, 1), (31, 2), (70, 2), (71, 3), (150, 3)] {
            assert_eq!(round_trips(&mut Flow::new(Time::ZERO), Time::ZERO, segments), expected, "{segments}");
        }
    }

    /// Linux: `tcp_is_cwnd_limited`.
    #[test]
    fn a_window_only_widens_if_most_of_it_is_used() {
        for (first, next) in [(5, 1), (6, 0)] {
            let mut flow = Flow::new(Time::ZERO);
            round_trips(&mut flow, Time::ZERO, first);
            assert_eq!(round_trips(&mut flow, at(100), 16), next, "{first}");
        }
    }

    /// RFC 2861: the window halves with each timeout without traffic, down to its first size.
    #[test]
    fn a_pause_shrinks_the_window() {
        for (pause_ms, expected) in [(200, 0), (400, 1), (60_000, 3)] {
            let mut flow = Flow::new(Time::ZERO);
            assert_eq!(round_trips(&mut flow, Time::ZERO, 150), 3);
            assert_eq!(round_trips(&mut flow, at(300 + pause_ms), 150), expected, "{pause_ms}");
        }
    }

    /// RFC 5681: the window halves after a loss, and then grows by one segment per round trip.
    #[test]
    fn a_loss_halves_the_window_once_per_round_trip() {
        let mut flow = Flow::new(Time::ZERO);
        round_trips(&mut flow, Time::ZERO, 70);
        flow.record_sent(at(300), 80);
        flow.lose(true);
        flow.lose(true);
        flow.acknowledge(flow.sent);
        assert_eq!(flow.update_sendable_segments(at(400), TIMEOUT), 40);
        flow.record_sent(at(400), 40);
        flow.acknowledge(flow.sent);
        assert_eq!(flow.update_sendable_segments(at(500), TIMEOUT), 41);
    }

    /// RFC 5681: after a timeout, slow start leads back to half of the window.
    #[test]
    fn a_timeout_shrinks_the_window_to_one_segment() {
        let mut flow = Flow::new(Time::ZERO);
        round_trips(&mut flow, Time::ZERO, 70);
        flow.record_sent(at(300), 1);
        flow.lose(false);
        flow.acknowledge(flow.sent);
        let mut windows = Vec::new();
        for round in 0..7 {
            let room = flow.update_sendable_segments(at(400 + 100 * round), TIMEOUT);
            windows.push(room);
            flow.record_sent(at(400 + 100 * round), room);
            flow.acknowledge(flow.sent);
        }
        assert_eq!(windows, [2, 4, 8, 16, 32, 40, 41]);
    }
}
