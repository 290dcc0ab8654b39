//! Writes at a target rate.

use std::time::Duration;

use rand::RngExt;
use rumormill_protocol::{Random, RandomStream, Time, derive_seed, seeded_rng};
use rumormill_scenario::{Case, WriteStage};

use super::{
    StepGenerator, Writers, WrittenValues,
    keys::Keys,
    slots::{Slot, slots},
};
use crate::step::ScheduledStep;

/// Generates one phase's puts and deletes, at random times or evenly spaced.
///
/// Each [`Slot`] has an exact write count, so the total doesn't depend on the seed.
pub(super) struct RandomWrites {
    random: Random,
    bytes: usize,
    delete_fraction: f64,
    keys: Keys,
    /// With even spacing, how far into its interval each write falls, from 0 to 1.
    even_offset: Option<f64>,
    /// Slots whose write times haven't been drawn yet.
    slots: Box<dyn Iterator<Item = Slot>>,
    /// The current slot's remaining write times, latest first.
    times: Vec<Time>,
}

impl RandomWrites {
    /// Creates the generator for a phase that begins at `start`. `purpose` selects the random stream.
    pub(super) fn new(
        case: &Case,
        start: Time,
        stages: Vec<WriteStage>,
        purpose: RandomStream,
        writers: &Writers,
    ) -> Self {
        let mut random = seeded_rng(derive_seed(case.run.seed, purpose, None));
        let even_offset = if case.workload.round_robin { Some(random.random()) } else { None };

        let mut writes = Self {
            random,
            even_offset,
            bytes: case.workload.write_bytes,
            delete_fraction: case.workload.delete_fraction,
            keys: Keys::new(case),
            slots: Box::new(slots(stages, start, &case.workload)),
            times: Vec::new(),
        };
        writes.draw_times(writers);
        writes
    }

    /// Refills `times` from upcoming slots, skipping times at which all writers are down.
    fn draw_times(&mut self, writers: &Writers) {
        while self.times.is_empty()
            && let Some(slot) = self.slots.next()
        {
            for number in 0..slot.writes {
                let since_ns = match self.even_offset {
                    Some(offset) => {
                        ((number as f64 + offset) / slot.writes as f64 * slot.length_ns as f64) as u64
                    }
                    None => self.random.random_range(0..slot.length_ns),
                };
                let at = slot.start + Duration::from_nanos(since_ns);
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
        let key = self.keys.draw(&mut self.random);

        if self.delete_fraction > 0.0 {
            if self.random.random_bool(self.delete_fraction)
                && let Some((writer, key)) = values.deletable.take(writer, key, at, &self.keys, writers)
            {
                return Some(values.write(writer, key.name(), None));
            }
            values.deletable.record_put(writer, key, at);
        }

        Some(values.generate(writer, key.name(), &mut self.random, self.bytes))
    }
}
