//! NTP-style clock offset estimation.

use std::{collections::VecDeque, time::Duration};

use rumormill_coordinator::{Stall, StallMonitor};
use rumormill_protocol::Time;
use serde::{Deserialize, Serialize};

/// Baseline drift assumed between two clocks, in parts per million. Each crystal can be off by 50.
const DRIFT_PPM: u64 = 100;

/// Safety factor for the observed drift, because pings only give a lower bound.
const PROVEN_DRIFT_FACTOR: u64 = 2;

/// Each ping decays the observed drift by one part in this many.
const DRIFT_DECAY_PARTS: u64 = 64;

/// Smaller offset changes are attributed to drift rather than to a stopped clock.
const MIN_JUMP_NS: u64 = 100_000_000;

/// Slower pings are too imprecise to detect jumps or drift.
const MAX_USABLE_ROUND_TRIP_NS: u64 = 400_000_000;

/// About one minute of pings.
const MAX_SAMPLES: usize = 256;

/// Estimates the offset of a remote clock from pings.
///
/// The remote clock is read at some point during the round trip, so the error is at most half the RTT. The
/// fastest ping gives the best estimate, but its error grows with age because the clocks drift.
///
/// A suspended machine's clock may stop, which makes the offset jump. Such jumps are reported as stalls.
#[derive(Debug, Default)]
pub(crate) struct OffsetEstimator {
    samples: VecDeque<PingSample>,
    /// The smallest drift consistent with the samples, in parts per million.
    proven_drift_ppm: u64,
    jumps: StallMonitor,
}

#[derive(Clone, Copy, Debug)]
struct PingSample {
    at_ns: u64,
    offset_ns: i64,
    round_trip_ns: u64,
}

/// The estimate at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OffsetEstimate {
    /// The other clock minus ours.
    pub(crate) offset_ns: i64,
    /// Maximum error of the offset.
    pub(crate) uncertainty_ns: u64,
    pub(crate) round_trip_ns: u64,
}

impl OffsetEstimator {
    /// Records a ping. `sent_ns` and `received_ns` are local times, and `theirs_ns` is the remote timestamp
    /// in the response.
    pub(crate) fn add(&mut self, sent_ns: u64, theirs_ns: u64, received_ns: u64) {
        if received_ns < sent_ns {
            return;
        }

        // Assuming that the remote clock was read halfway through minimizes the worst-case error. That clock may be
        // behind ours, so the difference wraps into a signed value.
        let at_ns = sent_ns.midpoint(received_ns);
        let offset_ns = theirs_ns.wrapping_sub(at_ns).cast_signed();
        let round_trip_ns = received_ns - sent_ns;

        if round_trip_ns <= MAX_USABLE_ROUND_TRIP_NS
            && let Some(known) = self.estimate(at_ns)
        {
            let jump_ns = offset_ns.abs_diff(known.offset_ns);
            // The round trips and the drift cannot explain this difference, so a clock has stopped.
            if jump_ns > MIN_JUMP_NS.max(known.uncertainty_ns + round_trip_ns.div_ceil(2)) {
                let began = Time(self.samples.back().map_or(at_ns, |last| last.at_ns));
                self.jumps.record(Stall { began, lasted: Duration::from_nanos(jump_ns) });
                // The old samples have the old offset, and comparing them with new ones would look like drift.
                self.samples.clear();
            }
        }

        if round_trip_ns <= MAX_USABLE_ROUND_TRIP_NS {
            let drifts = self.samples.iter().map(|earlier| {
                // Each offset can be wrong by half its round trip, so only a difference beyond the sum of both
                // halves proves drift. The extra nanosecond makes up for rounding down.
                let unexplained_ns = offset_ns
                    .abs_diff(earlier.offset_ns)
                    .saturating_sub(round_trip_ns.midpoint(earlier.round_trip_ns) + 1);
                unexplained_ns.saturating_mul(1_000_000) / at_ns.abs_diff(earlier.at_ns).max(1)
            });
            // Decay slowly, because an imprecise ping is no evidence that the drift is gone.
            let faded_ppm = self.proven_drift_ppm * (DRIFT_DECAY_PARTS - 1) / DRIFT_DECAY_PARTS;
            self.proven_drift_ppm = drifts.fold(faded_ppm, u64::max).min(1_000_000);
        }

        if self.samples.len() == MAX_SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(PingSample { at_ns, offset_ns, round_trip_ns });
    }

    pub(crate) fn estimate(&self, now_ns: u64) -> Option<OffsetEstimate> {
        let drift_ppm = DRIFT_PPM + PROVEN_DRIFT_FACTOR * self.proven_drift_ppm;
        let estimates = self.samples.iter().map(|sample| OffsetEstimate {
            offset_ns: sample.offset_ns,
            // Rounded up, because the error must not be underestimated.
            uncertainty_ns: sample.round_trip_ns.div_ceil(2)
                + now_ns.abs_diff(sample.at_ns).saturating_mul(drift_ppm) / 1_000_000,
            round_trip_ns: sample.round_trip_ns,
        });
        estimates.min_by_key(|estimate| estimate.uncertainty_ns)
    }

    /// The periods in which one of the clocks stopped.
    pub(crate) fn stalls(&self) -> &[Stall] {
        self.jumps.stalls()
    }

    pub(crate) fn len(&self) -> usize {
        self.samples.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The other clock is 250 ms ahead and drifts by 30 ppm, and latencies vary. The true offset is always
    /// within the error bound.
    #[test]
    fn the_true_offset_is_within_the_uncertainty() {
        let theirs = |ns: u64| ns + 250_000_000 + ns * 30 / 1_000_000;
        let mut clock = OffsetEstimator::default();
        assert_eq!(clock.estimate(0), None);

        let mut random = 1_u64;
        for ping in 0..1_000_u64 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let [there, back] = [random >> 50, (random >> 30) & 0x3fff].map(|one_way| 20_000 + one_way * 100);
            let sent = ping * 250_000_000;
            clock.add(sent, theirs(sent + there), sent + there + back);

            let now = sent + there + back + 100_000_000;
            let estimate = clock.estimate(now).expect("pings were added");
            let truth = (theirs(now) - now).cast_signed();
            assert!(truth.abs_diff(estimate.offset_ns) <= estimate.uncertainty_ns, "{ping}: {estimate:?}");
        }
        assert_eq!(clock.len(), MAX_SAMPLES);
    }

    #[test]
    fn the_uncertainty_includes_a_fast_drift() {
        for ppm in [500, 5_000] {
            let ahead_ns = |ns: u64| ns * ppm / 1_000_000;
            let mut clock = OffsetEstimator::default();
            for ping in 0..400 {
                let sent = ping * 250_000_000;
                let one_way = if ping % 8 < 2 { 30_000 } else { 300_000 };
                clock.add(sent, sent + one_way + ahead_ns(sent), sent + 2 * one_way);

                let now = sent + 240_000_000;
                let estimate = clock.estimate(now).expect("pings were added");
                assert!(
                    ping == 0
                        || ahead_ns(now).cast_signed().abs_diff(estimate.offset_ns)
                            <= estimate.uncertainty_ns,
                    "{ping}: {estimate:?}"
                );
            }

            assert!(clock.stalls().is_empty());
        }
    }

    #[test]
    fn a_suspended_machine_is_reported_as_a_stall() {
        let ms = 1_000_000_u64;
        let mut clock = OffsetEstimator::default();
        // The other machine is suspended from 1,010 ms to 4,010 ms, during a ping.
        let theirs = |ns: u64| ns - ns.saturating_sub(1_010 * ms).min(3_000 * ms);
        for sent in (0..8_000).step_by(250).map(|at| at * ms) {
            let is_suspended = (1_010 * ms..4_010 * ms).contains(&(sent + 10 * ms));
            let answered = if is_suspended { 4_010 * ms } else { sent + 10 * ms };
            clock.add(sent, theirs(answered), answered + 10 * ms);
        }

        let [stall] = clock.stalls() else { panic!("one stall: {:?}", clock.stalls()) };
        assert!(stall.lasted.abs_diff(Duration::from_secs(3)) < Duration::from_millis(200), "{stall:?}");
        assert_eq!(clock.estimate(8_000 * ms).map(|known| known.offset_ns), Some(-3_000_000_000));
    }

    #[test]
    fn the_estimate_uses_the_fastest_recent_ping() {
        let mut clock = OffsetEstimator::default();
        clock.add(0, 1_000_050, 100);
        clock.add(1_000, 1_009_000, 11_000);
        let estimate = clock.estimate(11_000).expect("pings were added");
        assert_eq!((estimate.offset_ns, estimate.uncertainty_ns), (1_000_000, 50 + 1));

        clock.add(1_000_000_000, 1_001_000_000 + 1_500, 1_000_003_000);
        assert_eq!(clock.estimate(1_000_003_000).map(|estimate| estimate.round_trip_ns), Some(3_000));

        clock.add(9, 9, 8);
        assert_eq!(clock.len(), 3, "a response before its ping is ignored");
    }
}
