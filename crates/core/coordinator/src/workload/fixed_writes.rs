//! Writes that a scenario schedules at explicit times.

use std::collections::{BTreeMap, VecDeque};

use rand::RngExt;
use rumormill_protocol::{NodeId, Random, RandomStream, Time, derive_seed, seeded_rng};
use rumormill_scenario::Case;

use super::{
    StepGenerator, Writers, WrittenValues,
    keys::{KeyIndex, Keys},
};
use crate::step::ScheduledStep;

/// Generates the `[[write]]` entries. Like other writes, they pick their keys at random.
pub(super) struct FixedWriteGenerator {
    seed: u64,
    random: Random,
    keys: Keys,
    bursts: BTreeMap<NodeId, Burst>,
    batches: VecDeque<PendingWrites>,
}

/// The remainder of a batch of simultaneous writes by one node.
struct PendingWrites {
    at: Time,
    /// `None` means a random node.
    writer: Option<NodeId>,
    count: usize,
    bytes: usize,
}

/// A node's latest simultaneous writes. They use distinct private keys, so that none supersedes another.
struct Burst {
    random: Random,
    at: Time,
    first_key: u32,
    writes: u32,
}

impl Burst {
    /// Continues from a random key through all `count` keys of the node, and then adds new ones.
    fn next_key(&mut self, at: Time, count: u32) -> KeyIndex {
        if self.writes == 0 || at != self.at {
            self.at = at;
            self.first_key = self.random.random_range(0..count.max(1));
            self.writes = 0;
        }

        let number = if self.writes < count { (self.first_key + self.writes) % count } else { self.writes };
        self.writes += 1;
        KeyIndex::Private(number)
    }
}

impl FixedWriteGenerator {
    pub(super) fn new(case: &Case, measured: Time, writers: &Writers) -> Self {
        let mut batches = VecDeque::new();
        for write in case.writes.iter().filter(|write| writers.any_at(measured + write.at)) {
            batches.push_back(PendingWrites {
                at: measured + write.at,
                writer: write.node,
                count: write.count,
                bytes: write.bytes.unwrap_or(case.workload.write_bytes),
            });
        }

        let seed = case.run.seed;
        let random = seeded_rng(derive_seed(seed, RandomStream::FixedWrites, None));
        Self { seed, random, keys: Keys::new(case), bursts: BTreeMap::new(), batches }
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
        let burst = self.bursts.entry(writer).or_insert_with(|| {
            let random = seeded_rng(derive_seed(self.seed, RandomStream::FixedWrites, Some(writer)));
            Burst { random, at: batch.at, first_key: 0, writes: 0 }
        });

        let shared = self.keys.draw_shared(&mut self.random);
        let key = shared.unwrap_or_else(|| burst.next_key(batch.at, self.keys.private_count)).name();
        let step = values.generate(writer, key, &mut self.random, batch.bytes);

        batch.count -= 1;
        if batch.count == 0 {
            self.batches.pop_front();
        }
        Some(step)
    }
}
