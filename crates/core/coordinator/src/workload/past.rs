//! The writes from before a warm boot that a protocol without stored state still resends.

use std::time::Duration;

use rand::{RngExt, seq::IndexedRandom};
use rumormill_protocol::{
    Dot, Entry, NodeId, Random, RandomStream, WriteMetadata, derive_seed, seeded_rng, subject::History,
};
use rumormill_scenario::{Case, Trace, TraceValue};

use super::{
    keys::{KeyIndex, Keys},
    values::ValueSource,
};

/// What the subject's [`History`] keeps of a workload that has run for `cluster.age`.
pub(crate) fn past_writes(case: &Case) -> Vec<Entry> {
    let mut random = seeded_rng(derive_seed(case.run.seed, RandomStream::History, None));
    let written = match case.subject().state.history {
        Some(History::LastValues) => written_keys(case, &mut random),
        Some(History::Log(_)) => latest_writes(case, &mut random),
        Some(History::Versions) | None => return Vec::new(),
    };

    let source = ValueSource::new(case);
    let traced = traced_values(case, written.len());
    let mut entry = |number: usize, writer, key: KeyIndex| {
        let value = match traced.get(number % traced.len().max(1)) {
            Some(TraceValue::Recorded(value)) => value.clone(),
            Some(TraceValue::Generated { bytes }) => source.value(number as u64, &mut random, *bytes),
            None => source.value(number as u64, &mut random, case.workload.write_bytes),
        };
        Entry { dot: Dot { writer, counter: 0 }, key: key.name(), value, metadata: WriteMetadata::default() }
    };
    let writes = written.into_iter().enumerate().map(|(number, (writer, key))| entry(number, writer, key));

    // A file can have values that the nodes would have rejected.
    let bytes_max = case.subject().state.write_bytes_max.unwrap_or(usize::MAX);
    writes.filter(|write| write.value.len() <= bytes_max).collect()
}

/// Up to `count` values of a trace, which stand in for those that preceded it.
fn traced_values(case: &Case, count: usize) -> Vec<TraceValue> {
    let writes = case.traced_workload().into_iter().flat_map(Trace::writes);
    writes.filter_map(|write| write.value).take(count).collect()
}

fn latest_writes(case: &Case, random: &mut Random) -> Vec<(NodeId, KeyIndex)> {
    let writers = case.writers();
    let mut keys = Keys::new(case);
    // A trace names its own keys.
    keys.private_count = keys.private_count.max(1);
    let count = case.logged_writes(Duration::ZERO).unwrap_or(0);
    (0..count).filter_map(|_| Some((*writers.choose(random)?, keys.draw(random)))).collect()
}

/// Writes pick keys at random, so one that expects `n` writes has had none with probability `exp(-n)`.
fn written_keys(case: &Case, random: &mut Random) -> Vec<(NodeId, KeyIndex)> {
    let writers = case.writers();
    let writes_per_writer = case.past_write_count() / writers.len() as f64;
    let keys = Keys::new(case);

    let mut written = Vec::new();
    for &writer in writers.iter().filter(|_| writes_per_writer > 0.0) {
        for (key, probability) in keys.probabilities() {
            if random.random::<f64>() >= (-writes_per_writer * probability).exp() {
                written.push((writer, key));
            }
        }
    }
    written
}
