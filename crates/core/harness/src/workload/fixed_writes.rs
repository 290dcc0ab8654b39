//! Writes that a scenario schedules at explicit times.

use std::collections::VecDeque;

use rumormill_protocol::{NodeId, Random, RandomStream, Time, derive_seed, seeded_rng};
use rumormill_scenario::Scenario;

use super::{StepGenerator, Writers, WrittenValues, key, keys::Keys};
use crate::schedule::ScheduledStep;

/// Simultaneous writes use distinct private keys, so that none supersedes another.
pub(super) struct FixedWriteGenerator {
    random: Random,
    keys: Keys,
    batches: VecDeque<PendingWrites>,
}

/// The remainder of a batch of simultaneous writes by one node.
struct PendingWrites {
    at: Time,
    /// `None` means a random node.
    writer: Option<NodeId>,
    count: usize,
    bytes: usize,
    /// The index of the next key.
    key: u32,
}

impl FixedWriteGenerator {
    pub(super) fn new(scenario: &Scenario, measured: Time, writers: &Writers) -> Self {
        let mut batches = VecDeque::<PendingWrites>::new();
        for write in &scenario.writes {
            let at = measured + write.at;
            if !writers.any_at(at) {
                continue;
            }

            let before = batches.back().filter(|before| before.at == at);
            batches.push_back(PendingWrites {
                at,
                writer: write.node,
                count: write.count,
                bytes: write.bytes.unwrap_or(scenario.workload.write_bytes),
                key: before.map_or(0, |before| before.key + before.count as u32),
            });
        }

        let random = seeded_rng(derive_seed(scenario.run.seed, RandomStream::FixedWrites, None));
        Self { random, keys: Keys::new(scenario), batches }
    }
}

impl StepGenerator for FixedWriteGenerator {
    fn next_at(&self) -> Option<Time> {
        self.batches.front().map(|batch| batch.at)
    }

    fn next(&mut self, writers: &mut Writers, values: &mut WrittenValues<'_>) -> Option<ScheduledStep> {
        let batch = self.batches.front_mut()?;
        // All writes of a batch have the same writer.
        let writer = *batch.writer.get_or_insert_with(|| writers.draw(&mut self.random, batch.at));
        let key = self.keys.draw_shared(&mut self.random).unwrap_or_else(|| key(batch.key));
        let value = Some(values.next(&mut self.random, batch.bytes));

        batch.count -= 1;
        batch.key += 1;
        if batch.count == 0 {
            self.batches.pop_front();
        }
        Some(ScheduledStep::Write { writer, key, value })
    }
}
