use std::time::Duration;

use rand::RngExt;
use rumormill_protocol::{Purpose, Random, Time, generator, stream};
use rumormill_scenario::{Scenario, WriteStage};

use super::{
    StepGenerator, Writers, WrittenValues,
    keys::Keys,
    slots::{Slot, slots},
};
use crate::schedule::ScheduledStep;

/// The writes of one phase, at random times. Each sets or deletes a random key of its writer, or a shared key.
///
/// The number of writes in each [`Slot`] is exact, so all seeds give the same number of writes.
pub(super) struct RandomWrites {
    random: Random,
    bytes: usize,
    deletes: f64,
    keys: Keys,
    /// The slots whose writes have no times yet.
    slots: Box<dyn Iterator<Item = Slot>>,
    /// The times of the remaining writes of the present slot, the next one last.
    times: Vec<Time>,
}

impl RandomWrites {
    /// The writes of a phase that begins at `start`. `purpose` selects the stream of random numbers.
    pub(super) fn new(
        scenario: &Scenario,
        start: Time,
        stages: Vec<WriteStage>,
        purpose: Purpose,
        writers: &Writers,
    ) -> Self {
        let mut writes = Self {
            random: generator(stream(scenario.run.seed, purpose, None)),
            bytes: scenario.workload.write_bytes,
            deletes: scenario.workload.delete_fraction,
            keys: Keys::new(scenario),
            slots: Box::new(slots(
                stages,
                start,
                scenario.workload.writes_per_second,
                scenario.workload.burst_interval,
            )),
            times: Vec::new(),
        };
        writes.draw_times(writers);
        writes
    }

    /// Draws the times of further slots until a write is due. Leaves out times at which no node writes.
    fn draw_times(&mut self, writers: &Writers) {
        while self.times.is_empty()
            && let Some(slot) = self.slots.next()
        {
            for _ in 0..slot.writes {
                let at = slot.start + Duration::from_nanos(self.random.random_range(0..slot.length_ns));
                if writers.any_at(at) {
                    self.times.push(at);
                }
            }
            self.times.sort_unstable_by_key(|&at| std::cmp::Reverse(at));
        }
    }
}

impl StepGenerator for RandomWrites {
    fn next_at(&self) -> Option<Time> {
        self.times.last().copied()
    }

    fn next(&mut self, writers: &mut Writers, values: &mut WrittenValues<'_>) -> Option<ScheduledStep> {
        let at = self.times.pop()?;
        self.draw_times(writers);
        let writer = writers.next(&mut self.random, at);
        let shared = self.keys.draw_shared(&mut self.random);
        let key = shared.unwrap_or_else(|| self.keys.draw_own(&mut self.random));
        let deletes = self.deletes > 0.0 && self.random.random_bool(self.deletes);
        let value = if deletes { None } else { Some(values.next(&mut self.random, self.bytes)) };
        Some(ScheduledStep::Write { writer, key, value })
    }
}
