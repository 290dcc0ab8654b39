//! Lists the measured writes one by one.

use std::{collections::BTreeMap, time::Duration};

use rumormill_protocol::{Dot, Key, Time, is_multi_writer};
use rumormill_results::{MAX_LISTED_SAMPLES, WriteOutcome, WriteRecord};

use crate::{collector::even_sample::EvenSample, time::micros_between, truth::WriteCoverage};

#[derive(Clone, Debug, Default)]
pub(super) struct ListedWrites(EvenSample<ListedWrite>);

#[derive(Clone, Debug)]
struct ListedWrite {
    dot: Dot,
    at: Time,
    key: Option<Key>,
    value_bytes: usize,
    latency: Option<Duration>,
    /// `None` if it depends on the final inspection.
    outcome: Option<WriteOutcome>,
}

impl ListedWrites {
    pub(super) fn add(
        &mut self,
        reach: &WriteCoverage<'_>,
        latency: Option<Duration>,
        outcome: Option<WriteOutcome>,
    ) {
        let write = ListedWrite {
            dot: reach.dot,
            at: reach.scheduled_at,
            key: reach.request().1.cloned(),
            value_bytes: reach.value_bytes(),
            latency,
            outcome,
        };
        self.0.add(reach.number(), write);
        self.0.limit(MAX_LISTED_SAMPLES);
    }

    /// The writes in chronological order. The measured phase began at `start`, and `inspected` gives the outcomes that
    /// were still open.
    pub(super) fn finish(&self, start: Time, inspected: impl Fn(Dot) -> WriteOutcome) -> Vec<WriteRecord> {
        let mut writes: Vec<_> = self.0.values().collect();
        writes.sort_by_key(|write| write.at);

        let mut key_numbers = BTreeMap::new();
        let mut records = Vec::with_capacity(writes.len());
        for write in writes {
            // Each writer has its own keys, apart from those that all share.
            let is_shared = write.key.as_deref().is_some_and(is_multi_writer);
            let owner = (!is_shared).then_some(write.dot.writer);
            let next_number = key_numbers.len() as u32;
            records.push(WriteRecord {
                at_us: micros_between(start, write.at),
                node: write.dot.writer.0,
                key: *key_numbers.entry((owner, &write.key)).or_insert(next_number),
                value_bytes: write.value_bytes,
                latency: write.latency,
                outcome: write.outcome.unwrap_or_else(|| inspected(write.dot)),
            });
        }
        records
    }
}
