//! CUBIC's congestion window (RFC 9438), updated once per round trip.

use rumormill_protocol::Time;

/// The initial window, and the largest after an idle period, in segments (RFC 6928).
const INITIAL_SEGMENTS: f64 = 10.0;
/// Linux first offers a receive window of 64 KiB. From there on, slow start is conservative (RFC 9406, section 4.2).
const FIRST_RECEIVE_SEGMENTS: f64 = 45.0;
const CONSERVATIVE_GROWTH: f64 = 1.25;
const MIN_THRESHOLD_SEGMENTS: f64 = 2.0;

/// The factor by which a loss shrinks the window.
const BETA: f64 = 0.7;
/// The growth per round trip, in segments, that makes CUBIC as fast as Reno.
const ALPHA: f64 = 3.0 * (1.0 - BETA) / (1.0 + BETA);
/// Scales the cubic function, in segments per cubed second.
const C: f64 = 0.4;
/// The largest factor by which the cubic function widens the window in a round trip.
const MAX_GROWTH: f64 = 1.5;

/// How many segments a sender may have in flight.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CongestionWindow {
    segments: f64,
    /// Where slow start ends.
    threshold: f64,
    lost_at: Time,
}

impl CongestionWindow {
    pub(crate) const INITIAL: Self =
        Self { segments: INITIAL_SEGMENTS, threshold: f64::INFINITY, lost_at: Time::ZERO };

    pub(crate) const fn segments(self) -> usize {
        self.segments as usize
    }

    pub(crate) const fn has_seen_loss(self) -> bool {
        self.threshold.is_finite()
    }

    /// Handles a round trip in which the whole window arrived.
    pub(crate) fn widen(&mut self, now: Time) {
        self.segments = if self.segments < self.threshold {
            let doubled = (2.0 * self.segments).min(FIRST_RECEIVE_SEGMENTS);
            let is_conservative = self.segments >= FIRST_RECEIVE_SEGMENTS;
            self.threshold.min(if is_conservative { CONSERVATIVE_GROWTH * self.segments } else { doubled })
        } else {
            let before_loss = self.threshold / BETA;
            let regained_after = ((before_loss - self.threshold) / C).cbrt();
            let cubic = before_loss + C * (now.since(self.lost_at).as_secs_f64() - regained_after).powi(3);
            (self.segments + ALPHA).max(cubic.min(MAX_GROWTH * self.segments))
        };
    }

    /// Handles a round trip in which some segments were lost.
    pub(crate) const fn shrink(&mut self, now: Time) {
        self.threshold = (BETA * self.segments).max(MIN_THRESHOLD_SEGMENTS);
        self.segments = self.threshold;
        self.lost_at = now;
    }

    /// Handles a round trip in which all were lost. TCP begins again with one segment (RFC 5681, section 3.1).
    pub(crate) fn collapse(&mut self, now: Time) {
        if self.segments() > 1 {
            self.shrink(now);
        }
        self.segments = 1.0;
    }

    /// The window of a connection that has been idle until now (RFC 5681, section 4.1).
    pub(crate) const fn restart(self, now: Time) -> Self {
        Self { segments: self.segments.min(INITIAL_SEGMENTS), lost_at: now, ..self }
    }
}
