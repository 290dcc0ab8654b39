//! Each node's initial keys, and the synthetic write history behind a warm boot, in which the cluster starts
//! already converged.

use std::{collections::BTreeSet, sync::Arc};

use rand_distr::Poisson;
use rumormill_protocol::{
    Dot, Entry, Key, NodeId, RandomStream, RngExt, WriteMetadata, derive_seed, seeded_rng,
};
use rumormill_scenario::{Case, TraceValue};

use super::{
    key, traced_state,
    values::{ValueSource, first_number, random_value},
};

/// The key that holds the `cluster.constant_bytes` value.
const CONSTANT_KEY: &str = "c";

/// Caps a node's write history to keep it below 2³², where a restarted node's counter resumes.
const MAX_SUPERSEDED: f64 = 2e9;

/// A joining node's initial entries, in write order.
pub(crate) fn entries(case: &Case, writer: NodeId) -> Vec<Entry> {
    let Some(first) = first_number(case, writer) else { return Vec::new() };
    let cluster = &case.cluster;
    let mut random = seeded_rng(derive_seed(case.run.seed, RandomStream::Workload, Some(writer)));

    let mut pairs = Vec::new();
    if cluster.constant_bytes > 0 {
        pairs.push((CONSTANT_KEY.into(), random_value(&mut random, cluster.constant_bytes)));
    }
    let source = ValueSource::new(case);
    if let Some(trace) = case.traced_workload() {
        for (name, value) in traced_state(case, trace, writer) {
            pairs.push(match value {
                TraceValue::Recorded(value) => (name, value.clone()),
                TraceValue::Generated { bytes } => (name, source.value(first, &mut random, *bytes)),
            });
        }
    } else {
        for number in 0..cluster.keys_per_node as u32 {
            pairs.push((
                key(number),
                source.value(first + u64::from(number), &mut random, cluster.value_bytes),
            ));
        }
    }

    let entry = |(counter, (key, value))| Entry {
        dot: Dot { writer, counter },
        key,
        value,
        metadata: WriteMetadata::default(),
    };
    (1..).zip(pairs).map(entry).collect()
}

/// The names of the keys in each node's [`entries`], by node ID.
pub(crate) fn initial_keys(case: &Case) -> Vec<Arc<BTreeSet<Key>>> {
    let constant = (case.cluster.constant_bytes > 0).then(|| CONSTANT_KEY.into());
    let generated = Arc::new((0..case.cluster.keys_per_node as u32).map(key).chain(constant).collect());

    let keys_of = |node| match case.traced_workload() {
        _ if case.owner_index(node).is_none() => Arc::default(),
        Some(trace) => Arc::new(trace.initial_state(node).iter().map(|(key, _)| key.clone()).collect()),
        None => Arc::clone(&generated),
    };
    (0..case.total_nodes() as u32).map(NodeId).map(keys_of).collect()
}

/// A node's entries in a warm boot, with counters offset by its write history.
pub(crate) fn warm_entries(case: &Case, writer: NodeId) -> Vec<Entry> {
    let superseded = superseded_writes(case, writer);
    let mut entries = entries(case, writer);
    // The constant value comes first, and was never overwritten.
    for entry in entries.iter_mut().skip(usize::from(case.cluster.constant_bytes > 0)) {
        entry.dot.counter += superseded;
    }
    entries
}

/// The counter of a node's last initial write, or 0 if it has none.
pub(crate) fn initial_version(case: &Case, writer: NodeId) -> u64 {
    if case.owner_index(writer).is_none() {
        return 0;
    }
    writable_keys(case, writer) as u64
        + u64::from(case.cluster.constant_bytes > 0)
        + superseded_writes(case, writer)
}

/// How many keys an owner starts with, apart from the constant one.
fn writable_keys(case: &Case, writer: NodeId) -> usize {
    case.traced_workload().map_or(case.cluster.keys_per_node, |trace| trace.initial_state(writer).len())
}

/// How many of a node's writes were superseded before a warm boot. They are visible only in its version.
///
/// We pretend that the cluster has run for `cluster.age` at the scenario's write rate, or one write per
/// second if that is higher. With writers chosen at random, each one's count is Poisson distributed.
fn superseded_writes(case: &Case, writer: NodeId) -> u64 {
    let writers = case.writers();
    let age = case.assumed_age().unwrap_or_default();
    if age.is_zero() || writable_keys(case, writer) == 0 || writers.binary_search(&writer).is_err() {
        return 0;
    }

    let writes = case.workload.writes_per_second.max(1.0) * age.as_secs_f64();
    let mean = (writes / writers.len() as f64).min(MAX_SUPERSEDED);
    let per_writer = Poisson::new(mean).expect("the mean is above 0 and finite");
    seeded_rng(derive_seed(case.run.seed, RandomStream::History, Some(writer))).sample(per_writer) as u64
}
