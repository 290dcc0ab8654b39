//! The keys with which nodes start, and the writes of the cluster before a warm boot.

use rand_distr::Poisson;
use rumormill_protocol::{Dot, Entry, Key, NodeId, Purpose, RngExt, Tag, generator, stream};
use rumormill_scenario::{Boot, Scenario};

use super::{
    key,
    values::{ValueSource, first_number, random_value},
};

/// The key of `cluster.constant_bytes`.
const CONSTANT_KEY: &str = "c";

/// The highest number of replaced writes of one node. A restarted node continues with the counter 2³², which must be higher.
const REPLACED_MAX: f64 = 2e9;

/// The initial keys of a node that joins, in the order of its writes.
pub(crate) fn entries(scenario: &Scenario, writer: NodeId) -> Vec<Entry> {
    let Some(first) = first_number(scenario, writer) else { return Vec::new() };
    let cluster = &scenario.cluster;
    let mut random = generator(stream(scenario.run.seed, Purpose::Workload, Some(writer)));
    let mut pairs = Vec::new();
    if cluster.constant_bytes > 0 {
        pairs.push((CONSTANT_KEY.into(), random_value(&mut random, cluster.constant_bytes)));
    }
    let source = ValueSource::new(scenario);
    for number in 0..cluster.keys_per_node as u32 {
        pairs.push((key(number), source.value(first + u64::from(number), &mut random, cluster.value_bytes)));
    }
    let entry =
        |(counter, (key, value))| Entry { dot: Dot { writer, counter }, key, value, tag: Tag::default() };
    (1..).zip(pairs).map(entry).collect()
}

/// The names of the keys in [`entries`].
pub(crate) fn initial_keys(scenario: &Scenario) -> impl Iterator<Item = Key> {
    let constant = (scenario.cluster.constant_bytes > 0).then(|| CONSTANT_KEY.into());
    (0..scenario.cluster.keys_per_node as u32).map(key).chain(constant)
}

/// The keys of a node in a warm boot. Their counters follow those of the replaced writes.
pub(crate) fn warm_entries(scenario: &Scenario, writer: NodeId) -> Vec<Entry> {
    let replaced = replaced_writes(scenario, writer);
    let mut entries = entries(scenario, writer);
    for entry in entries.iter_mut().filter(|entry| &*entry.key != CONSTANT_KEY) {
        entry.dot.counter += replaced;
    }
    entries
}

/// The counter of a node's last initial write. 0 if it has none.
pub(crate) fn initial_version(scenario: &Scenario, writer: NodeId) -> u64 {
    if scenario.owner_index(writer).is_none() {
        return 0;
    }
    let cluster = &scenario.cluster;
    cluster.keys_per_node as u64 + u64::from(cluster.constant_bytes > 0) + replaced_writes(scenario, writer)
}

/// The number of a node's writes before a warm boot that later ones have replaced. They show only in its version.
///
/// The cluster has made the writes of the scenario for `cluster.age`, and at least one per second.
/// Each write had a random writer, so the number has a Poisson distribution.
fn replaced_writes(scenario: &Scenario, writer: NodeId) -> u64 {
    let cluster = &scenario.cluster;
    let writers = scenario.writers.nodes();
    let has_history =
        scenario.node.traits.boots_with_history && cluster.boot == Boot::Warm && !cluster.age.is_zero();
    if !has_history || cluster.keys_per_node == 0 || writers.binary_search(&writer).is_err() {
        return 0;
    }
    let writes = scenario.workload.writes_per_second.max(1.0) * cluster.age.as_secs_f64();
    let mean = (writes / writers.len() as f64).min(REPLACED_MAX);
    let per_writer = Poisson::new(mean).expect("the mean is above 0 and finite");
    generator(stream(scenario.run.seed, Purpose::History, Some(writer))).sample(per_writer) as u64
}
