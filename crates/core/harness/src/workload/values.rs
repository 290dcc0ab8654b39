//! The content of all values of a cluster.

use std::{collections::BTreeMap, sync::Arc};

use rand::{Rng, RngExt};
use rumormill_metrics::Problem;
use rumormill_protocol::{Key, NodeId, Purpose, Random, Value, generator, is_shared, stream};
use rumormill_scenario::{Scenario, Values};

use super::{json::json, key};

/// The golden ratio minus 1. Steps of this share of a circle spread most evenly
/// (Knuth, The Art of Computer Programming 3, section 6.4).
const GOLDEN_RATIO_CONJUGATE: f64 = 0.618_033_988_749_895;

/// Makes the values of a scenario.
#[derive(Clone, Copy)]
pub(crate) enum ValueSource<'a> {
    Random,
    Json,
    File(MixedFile<'a>),
}

/// The values of a file in a mixed order. Each one comes once before any comes again.
///
/// Neighbours in a file resemble each other, and writes would separate them.
/// In the order of the file, the state would therefore compress worse and worse.
#[derive(Clone, Copy)]
pub(crate) struct MixedFile<'a> {
    values: &'a [Value],
    first: u64,
    /// The step between two indexes. It is coprime to the number of values.
    stride: u64,
}

impl<'a> ValueSource<'a> {
    /// # Panics
    /// If the scenario lacks the content of its file. [`Experiment::new`](crate::Experiment::new) refuses such a scenario.
    pub(crate) fn new(scenario: &'a Scenario) -> Self {
        match &scenario.values {
            Values::Random => Self::Random,
            Values::Json => Self::Json,
            Values::File(file) => {
                let values = file.content().expect("the experiment has checked the scenario");
                Self::File(MixedFile::new(values, scenario.run.seed))
            }
        }
    }

    /// The value with this number in the cluster. A file uses only `number`, other sources only `random` and `bytes`.
    pub(crate) fn value(&self, number: u64, random: &mut Random, bytes: usize) -> Value {
        match self {
            Self::Random => random_value(random, bytes),
            Self::Json => json(random, bytes).into(),
            Self::File(file) => Arc::clone(file.nth(number)),
        }
    }
}

impl<'a> MixedFile<'a> {
    fn new(values: &'a [Value], seed: u64) -> Self {
        let count = values.len() as u64;
        let mut stride = (count as f64 * GOLDEN_RATIO_CONJUGATE) as u64;
        while greatest_common_divisor(stride, count) != 1 {
            stride += 1;
        }
        Self { values, first: generator(stream(seed, Purpose::Values, None)).random_range(0..count), stride }
    }

    fn nth(&self, number: u64) -> &'a Value {
        let count = self.values.len() as u64;
        &self.values[((self.first + number % count * self.stride) % count) as usize]
    }
}

const fn greatest_common_divisor(left: u64, right: u64) -> u64 {
    if right == 0 { left } else { greatest_common_divisor(right, left % right) }
}

/// A value that cannot be compressed.
pub(crate) fn random_value(random: &mut Random, bytes: usize) -> Value {
    let mut value = vec![0; bytes];
    random.fill_bytes(&mut value);
    Arc::from(value)
}

/// The values of the writes after a boot.
/// They continue where the initial values end, also in later measurements of the same cluster.
pub(crate) struct WrittenValues<'a> {
    source: ValueSource<'a>,
    next_number: u64,
    /// Only the values of a file can repeat.
    repeats: Option<Repeats>,
}

impl<'a> WrittenValues<'a> {
    /// The values that follow the boot of this scenario.
    pub(crate) fn new(scenario: &'a Scenario) -> Self {
        let source = ValueSource::new(scenario);
        let keys = scenario.cluster.keys_per_node as u32;
        let mut repeats = None;
        if let ValueSource::File(file) = source {
            let repeats = repeats.insert(Repeats::default());
            for node in (0..scenario.total_nodes() as u32).map(NodeId) {
                let Some(first) = first_number(scenario, node) else { continue };
                for number in 0..keys {
                    repeats.record(node, &key(number), Some(file.nth(first + u64::from(number))));
                }
            }
        }
        Self { source, next_number: scenario.owners() as u64 * u64::from(keys), repeats }
    }

    /// The value of the next write. It has `bytes` bytes, unless it comes from a file.
    pub(super) fn next(&mut self, random: &mut Random, bytes: usize) -> Value {
        let value = self.source.value(self.next_number, random, bytes);
        self.next_number += 1;
        value
    }

    /// A node writes a key, or deletes it.
    pub(crate) fn record(&mut self, writer: NodeId, key: &Key, value: Option<&Value>) {
        if let Some(repeats) = &mut self.repeats {
            repeats.record(writer, key, value);
        }
    }

    /// The warning about the most repeated values that the state has had at one time.
    pub(crate) fn problem(&self) -> Option<Problem> {
        let Repeats { peak_repeats: repeats, peak_values: values, .. } = *self.repeats.as_ref()?;
        (repeats > 0).then_some(Problem::RepeatedValues { repeats: repeats as u64, values: values as u64 })
    }
}

/// The number of a node's first initial value. `None` if the node starts without keys.
pub(crate) fn first_number(scenario: &Scenario, node: NodeId) -> Option<u64> {
    Some(scenario.owner_index(node)? as u64 * scenario.cluster.keys_per_node as u64)
}

/// Counts the keys whose value another key has too.
#[derive(Default)]
struct Repeats {
    /// The last value of each key, by its owner. Shared keys have no owner.
    state: BTreeMap<(Option<NodeId>, Key), Value>,
    /// The number of keys that have each value.
    copies: BTreeMap<Value, usize>,
    peak_repeats: usize,
    /// The number of keys at that peak.
    peak_values: usize,
}

impl Repeats {
    fn record(&mut self, writer: NodeId, key: &Key, value: Option<&Value>) {
        let place = ((!is_shared(key)).then_some(writer), Arc::clone(key));
        if let Some(replaced) = self.state.remove(&place) {
            let copies = self.copies.get_mut(&replaced).expect("each value of the state is counted");
            *copies -= 1;
            if *copies == 0 {
                self.copies.remove(&replaced);
            }
        }
        if let Some(value) = value {
            self.state.insert(place, Arc::clone(value));
            *self.copies.entry(Arc::clone(value)).or_default() += 1;
        }
        let repeats = self.state.len() - self.copies.len();
        if repeats > self.peak_repeats {
            self.peak_repeats = repeats;
            self.peak_values = self.state.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_value_of_a_file_comes_once_before_any_comes_again() {
        for count in 1..=300u32 {
            let values: Vec<Value> = (0..count).map(|number| number.to_le_bytes().into()).collect();
            let file = MixedFile::new(&values, count.into());
            for first in [0, 7, u64::MAX / 2] {
                let taken: BTreeSet<_> =
                    (first..first + u64::from(count)).map(|number| file.nth(number)).collect();
                assert_eq!(taken.len(), values.len());
            }
        }
    }

    #[test]
    fn a_value_repeats_only_while_two_keys_have_it() {
        let [one, two]: [Value; 2] = [[1].into(), [2].into()];
        let mut repeats = Repeats::default();
        repeats.record(NodeId(0), &key(0), Some(&one));
        repeats.record(NodeId(0), &key(0), Some(&two));
        repeats.record(NodeId(1), &key(0), Some(&one));
        repeats.record(NodeId(0), &key(0), None);
        repeats.record(NodeId(1), &key(1), Some(&two));
        assert_eq!(repeats.peak_repeats, 0);
        repeats.record(NodeId(2), &key(0), Some(&two));
        assert_eq!((repeats.peak_repeats, repeats.peak_values), (1, 3));
    }
}
