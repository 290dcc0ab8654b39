use std::{ops::Range, time::Duration};

use rand::RngExt;
use rumormill_protocol::{Purpose, Random, Time, generator, stream};
use rumormill_scenario::Scenario;

use super::{
    LoadGenerator, Writers,
    keys::{Keys, value},
};
use crate::schedule::ScheduledStep;

/// The writes of one phase, at random times. Each comes from a random node, and sets or deletes a random key of this node, or a shared key.
///
/// Their number is exact: the rate times the length of the phase, rounded. The phase is divided into equal slots of about one second,
/// which share the writes evenly. At rates below one per second, each slot is longer and has one write. So no seed has more load than another.
pub(super) struct RandomWrites {
    random: Random,
    bytes: usize,
    deletes: f64,
    keys: Keys,
    phase: Range<Time>,
    writes: u64,
    slots: u64,
    /// The number of slots whose writes have times.
    slots_drawn: u64,
    /// The times of the remaining writes of the present slot, the next one last.
    times: Vec<Time>,
}

impl RandomWrites {
    /// The writes of a phase. Each `purpose` has other ones.
    pub(super) fn new(scenario: &Scenario, phase: Range<Time>, purpose: Purpose, writers: &Writers) -> Self {
        let seconds = (phase.end - phase.start).as_secs_f64();
        let count = (scenario.workload.writes_per_second * seconds).round() as u64;
        let mut writes = Self {
            random: generator(stream(scenario.run.seed, purpose, None)),
            bytes: scenario.workload.write_bytes,
            deletes: scenario.workload.deletes,
            keys: Keys::new(scenario),
            phase,
            writes: count,
            slots: count.min(seconds.ceil() as u64),
            slots_drawn: 0,
            times: Vec::new(),
        };
        writes.draw_times(writers);
        writes
    }

    /// Draws the times of further slots until a write is due. Leaves out times at which no node writes.
    fn draw_times(&mut self, writers: &Writers) {
        while self.times.is_empty() && self.slots_drawn < self.slots {
            let slot = self.slots_drawn;
            self.slots_drawn += 1;
            let count = self.writes * (slot + 1) / self.slots - self.writes * slot / self.slots;
            let slot_ns = (self.phase.end - self.phase.start).as_nanos() as u64 / self.slots;
            for _ in 0..count {
                let at = self.phase.start
                    + Duration::from_nanos(slot * slot_ns + self.random.random_range(0..slot_ns));
                if writers.at(at).next().is_some() {
                    self.times.push(at);
                }
            }
            self.times.sort_unstable_by(|one, two| two.cmp(one));
        }
    }
}

impl LoadGenerator for RandomWrites {
    fn next_at(&self) -> Option<Time> {
        self.times.last().copied()
    }

    fn next(&mut self, writers: &Writers) -> Option<ScheduledStep> {
        let at = self.times.pop()?;
        self.draw_times(writers);
        let writer = writers.draw(&mut self.random, at);
        let shared = self.keys.draw_shared(&mut self.random);
        let key = shared.unwrap_or_else(|| self.keys.draw_own(&mut self.random));
        let deletes = self.deletes > 0.0 && self.random.random_bool(self.deletes);
        let value = (!deletes).then(|| value(&mut self.random, self.bytes));
        Some(ScheduledStep::Write { writer, key, value })
    }
}
