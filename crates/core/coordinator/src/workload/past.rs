//! The writes from before a warm boot that a protocol without stored state still resends.

use std::time::Duration;

use rand::{RngExt, seq::IndexedRandom};
use rumormill_protocol::{
    Dot, Entry, Key, NodeId, Random, RandomStream, WriteMetadata, derive_seed, seeded_rng, subject::History,
};
use rumormill_scenario::{Case, Trace, TraceValue};

use super::{keys::Keys, traced_state, values::ValueSource};

/// What the subject's [`History`] keeps of a workload that has run for `cluster.age`.
pub(crate) fn past_writes(case: &Case) -> Vec<Entry> {
    let mut random = seeded_rng(derive_seed(case.run.seed, RandomStream::History, None));
    let written = match (&case.subject().state.history, case.traced_workload()) {
        (Some(History::LastValues), Some(trace)) => traced_values(case, trace),
        (Some(History::LastValues), None) => written_keys(case, &mut random),
        (Some(History::Log(_)), _) => latest_writes(case, &mut random),
        (Some(History::Versions) | None, _) => return Vec::new(),
    };

    let source = ValueSource::new(case);
    let mut entry = |number: usize, PastWrite { writer, key, value }| {
        let value = match value {
            Some(TraceValue::Recorded(value)) => value,
            Some(TraceValue::Generated { bytes }) => source.value(number as u64, &mut random, bytes),
            None => source.value(number as u64, &mut random, case.workload.write_bytes),
        };
        Entry { dot: Dot { writer, counter: 0 }, key, value, metadata: WriteMetadata::default() }
    };
    let writes = written.into_iter().enumerate().map(|(number, write)| entry(number, write));

    // A file can have values that the nodes would have rejected.
    let bytes_max = case.subject().state.write_bytes_max.unwrap_or(usize::MAX);
    let mut writes: Vec<_> = writes.filter(|write| write.value.len() <= bytes_max).collect();
    if case.subject().keeps_last_values() {
        writes.sort_by(|one, other| (one.dot.writer, &one.key).cmp(&(other.dot.writer, &other.key)));
    }
    writes
}

struct PastWrite {
    writer: NodeId,
    key: Key,
    /// `None` for a value like those of the workload.
    value: Option<TraceValue>,
}

/// The values that a trace starts with.
fn traced_values(case: &Case, trace: &Trace) -> Vec<PastWrite> {
    let of_node = |writer| {
        traced_state(case, trace, writer).map(move |(key, value)| PastWrite {
            writer,
            key,
            value: Some(value.clone()),
        })
    };
    (0..case.cluster.nodes as u32).map(NodeId).flat_map(of_node).collect()
}

fn latest_writes(case: &Case, random: &mut Random) -> Vec<PastWrite> {
    let writers = case.writers();
    let mut keys = Keys::new(case);
    // A trace names its own keys.
    keys.private_count = keys.private_count.max(1);
    let count = case.logged_writes(Duration::ZERO).unwrap_or(0);

    // The values of a trace stand in for those that preceded it.
    let traced = case.traced_workload().into_iter().flat_map(Trace::writes).filter_map(|write| write.value);
    let mut values = Vec::from_iter(traced.take(count)).into_iter().cycle();
    let write = |_| {
        Some(PastWrite {
            writer: *writers.choose(random)?,
            key: keys.draw(random).name(),
            value: values.next(),
        })
    };
    (0..count).filter_map(write).collect()
}

/// Writes pick keys at random, so one that expects `n` writes has had none with probability `exp(-n)`.
fn written_keys(case: &Case, random: &mut Random) -> Vec<PastWrite> {
    let writers = case.writers();
    let writes_per_writer = case.past_write_count() / writers.len() as f64;
    let keys = Keys::new(case);

    let mut written = Vec::new();
    for &writer in writers.iter().filter(|_| writes_per_writer > 0.0) {
        for (key, probability) in keys.probabilities() {
            if random.random::<f64>() >= (-writes_per_writer * probability).exp() {
                written.push(PastWrite { writer, key: key.name(), value: None });
            }
        }
    }
    written
}
