//! Divides constant, ramping and bursty write rates into time slots.

use std::time::Duration;

use rumormill_protocol::Time;
use rumormill_scenario::{WorkloadSettings, WriteStage};

/// A burst takes `1 / BURST_PARTS` of its interval, up to [`MAX_BURST`].
const BURST_PARTS: u64 = 5;
const MAX_BURST: Duration = Duration::from_secs(1);

/// An interval with an exact number of writes, covering about one second, one burst or one write.
///
/// At constant rates below one write per second, slots are stretched to hold one write each.
pub(super) struct Slot {
    pub(super) start: Time,
    pub(super) length_ns: u64,
    pub(super) writes: u64,
}

/// Returns the slots for consecutive stages beginning at `start`.
///
/// If the first stage is a ramp, it starts from the workload's rate.
pub(super) fn slots(
    stages: Vec<WriteStage>,
    mut start: Time,
    workload: &WorkloadSettings,
) -> impl Iterator<Item = Slot> + use<> {
    let &WorkloadSettings { writes_per_second: mut rate_before, burst_interval, round_robin, .. } = workload;
    let mut due_before = 0.0;
    stages.into_iter().flat_map(move |stage| {
        let first_rate = if stage.ramp { rate_before } else { stage.writes_per_second };
        let timed = TimedStage { stage, start, first_rate, due_before };
        start += timed.stage.duration;
        rate_before = timed.stage.writes_per_second;
        due_before = timed.due_until(1.0);

        let slots: Box<dyn Iterator<Item = Slot>> = if round_robin && burst_interval.is_zero() {
            Box::new(single_write_slots(&timed))
        } else {
            Box::new(stage_slots(timed, burst_interval))
        };
        slots
    })
}

/// A stage with what precedes it.
struct TimedStage {
    stage: WriteStage,
    start: Time,
    first_rate: f64,
    /// The writes of the earlier stages, before rounding.
    due_before: f64,
}

impl TimedStage {
    /// The writes of all stages up to this fraction of this one, before rounding.
    fn due_until(&self, fraction: f64) -> f64 {
        let mean_rate = self.first_rate + (self.stage.writes_per_second - self.first_rate) * fraction / 2.0;
        self.due_before + mean_rate * fraction * self.stage.duration.as_secs_f64()
    }

    /// The stage's own writes up to this fraction. Only the total is rounded, so that rounding errors don't add up.
    fn writes_until(&self, fraction: f64) -> u64 {
        (self.due_until(fraction).round() - self.due_before.round()) as u64
    }
}

/// Divides a stage into one slot per write, whose length follows the rate at that time.
fn single_write_slots(timed: &TimedStage) -> impl Iterator<Item = Slot> + use<> {
    let &TimedStage { start, first_rate, .. } = timed;
    let WriteStage { duration, writes_per_second: last_rate, .. } = timed.stage;
    let mean_rate = f64::midpoint(first_rate, last_rate);
    let writes = timed.writes_until(1.0);

    // On a linear ramp, the square of the rate grows linearly with the number of writes.
    let start_ns = move |write: u64| {
        let fraction = write as f64 / writes as f64;
        let rate = (first_rate.powi(2) * (1.0 - fraction) + last_rate.powi(2) * fraction).sqrt();
        let elapsed = if write == 0 { 0.0 } else { fraction * mean_rate / f64::midpoint(first_rate, rate) };
        (elapsed * duration.as_nanos() as f64) as u64
    };

    (0..writes).map(move |write| Slot {
        start: start + Duration::from_nanos(start_ns(write)),
        length_ns: start_ns(write + 1).saturating_sub(start_ns(write)),
        writes: 1,
    })
}

/// Divides a stage into equal slots.
fn stage_slots(timed: TimedStage, burst_interval: Duration) -> impl Iterator<Item = Slot> + use<> {
    let TimedStage { start, first_rate, .. } = timed;
    let WriteStage { duration, writes_per_second, ramp } = timed.stage;
    let seconds = duration.as_secs_f64();
    let writes = timed.writes_until(1.0);

    let has_bursts = !burst_interval.is_zero();
    let slots_max =
        if has_bursts { duration.div_duration_f64(burst_interval).round().max(1.0) } else { seconds.ceil() };
    // A downward ramp has more writes than its final rate suggests.
    let writes_max = if ramp { (first_rate.max(writes_per_second) * seconds).ceil() as u64 } else { writes };
    let slots = if ramp && !has_bursts { slots_max as u64 } else { writes_max.min(slots_max as u64) };

    let interval_ns = (duration.as_nanos() as u64).checked_div(slots).unwrap_or(0);
    let length_ns = if has_bursts {
        (interval_ns / BURST_PARTS).clamp(1, MAX_BURST.as_nanos() as u64)
    } else {
        interval_ns
    };

    let writes_before = move |slot: u64| {
        if ramp { timed.writes_until(slot as f64 / slots as f64) } else { writes * slot / slots }
    };

    (0..slots).map(move |slot| Slot {
        start: start + Duration::from_nanos(slot * interval_ns),
        length_ns,
        writes: writes_before(slot + 1).saturating_sub(writes_before(slot)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ramp_rises_linearly_from_the_rate_before_it() {
        let seconds = Duration::from_secs;
        let stages = vec![
            WriteStage { duration: seconds(4), writes_per_second: 90.0, ramp: true },
            WriteStage::constant(seconds(2), 0.0),
            WriteStage::constant(seconds(2), 500.0),
            WriteStage { duration: seconds(2), writes_per_second: 100.0, ramp: true },
        ];
        let workload = WorkloadSettings { writes_per_second: 10.0, ..WorkloadSettings::default() };
        let found: Vec<_> = slots(stages, Time::ZERO, &workload)
            .map(|slot| ((slot.start - Time::ZERO).as_secs(), slot.writes))
            .collect();
        assert_eq!(found, [(0, 20), (1, 40), (2, 60), (3, 80), (6, 500), (7, 500), (8, 400), (9, 200)]);
    }

    /// A ramp from 0 to 2 writes/s over 100 s has issued t² / 100 writes after t seconds.
    #[test]
    fn evenly_spaced_writes_follow_a_ramp() {
        let ramp = WriteStage { duration: Duration::from_secs(100), writes_per_second: 2.0, ramp: true };
        let workload =
            WorkloadSettings { writes_per_second: 0.0, round_robin: true, ..WorkloadSettings::default() };

        let found: Vec<_> = slots(vec![ramp], Time::ZERO, &workload).collect();
        assert_eq!(found.len(), 100);
        for (writes, slot) in found.iter().enumerate() {
            let seconds = (slot.start - Time::ZERO).as_secs_f64();
            assert!((seconds.powi(2) / 100.0 - writes as f64).abs() < 1e-6, "write {writes} at {seconds} s");
        }
    }
}
