//! Value generation from random bytes, synthetic JSON or a user's file.

use std::{collections::BTreeMap, sync::Arc};

use rand::{Rng, RngExt};
use rumormill_metrics::Problem;
use rumormill_protocol::{
    Key, NodeId, Random, RandomStream, Value, derive_seed, is_multi_writer, seeded_rng,
};
use rumormill_scenario::{Scenario, Values};

use super::{json::json, key};

/// The golden ratio minus 1. Stepping around a circle by this fraction spreads points most evenly (Knuth, The
/// Art of Computer Programming, vol. 3, section 6.4).
const GOLDEN_RATIO_CONJUGATE: f64 = 0.618_033_988_749_895;

/// Where a scenario's values come from.
#[derive(Clone, Copy)]
pub(crate) enum ValueSource<'a> {
    Random,
    Json,
    File(ShuffledFile<'a>),
}

/// A cyclic permutation of a file's values.
///
/// Adjacent records tend to be similar. If we used them in file order, the initial state would compress
/// unusually well and then get steadily worse as writes broke up those runs.
#[derive(Clone, Copy)]
pub(crate) struct ShuffledFile<'a> {
    values: &'a [Value],
    first: u64,
    /// Coprime to the number of values, so that each is used once per cycle.
    stride: u64,
}

impl<'a> ValueSource<'a> {
    /// # Panics
    /// If the values file hasn't been loaded, which [`Experiment::new`](crate::Experiment::new) rules out.
    pub(crate) fn new(scenario: &'a Scenario) -> Self {
        match &scenario.values {
            Values::Random => Self::Random,
            Values::Json => Self::Json,
            Values::File(file) => {
                let values = file.content().expect("the experiment has checked the scenario");
                Self::File(ShuffledFile::new(values, scenario.run.seed))
            }
        }
    }

    /// Returns the cluster's `number`th value. Files use only `number`, and the other sources ignore it.
    pub(crate) fn value(&self, number: u64, random: &mut Random, bytes: usize) -> Value {
        match self {
            Self::Random => random_value(random, bytes),
            Self::Json => json(random, bytes).into(),
            Self::File(file) => Arc::clone(file.nth(number)),
        }
    }
}

impl<'a> ShuffledFile<'a> {
    fn new(values: &'a [Value], seed: u64) -> Self {
        let count = values.len() as u64;
        let mut stride = (count as f64 * GOLDEN_RATIO_CONJUGATE) as u64;
        while greatest_common_divisor(stride, count) != 1 {
            stride += 1;
        }
        Self {
            values,
            first: seeded_rng(derive_seed(seed, RandomStream::Values, None)).random_range(0..count),
            stride,
        }
    }

    fn nth(&self, number: u64) -> &'a Value {
        let count = self.values.len() as u64;
        &self.values[((self.first + number % count * self.stride) % count) as usize]
    }
}

const fn greatest_common_divisor(left: u64, right: u64) -> u64 {
    if right == 0 { left } else { greatest_common_divisor(right, left % right) }
}

/// Returns an incompressible value.
pub(crate) fn random_value(random: &mut Random, bytes: usize) -> Value {
    let mut value = vec![0; bytes];
    random.fill_bytes(&mut value);
    Arc::from(value)
}

/// Supplies values for writes after boot. The sequence continues from the initial values, and across
/// measurements on the same cluster.
pub(crate) struct WrittenValues<'a> {
    source: ValueSource<'a>,
    next_number: u64,
    /// Tracked only for files, the one source whose values can repeat.
    repeats: Option<DuplicateTracker>,
}

impl<'a> WrittenValues<'a> {
    pub(crate) fn new(scenario: &'a Scenario) -> Self {
        let source = ValueSource::new(scenario);
        let keys = scenario.cluster.keys_per_node as u32;

        let mut repeats = None;
        if let ValueSource::File(file) = source {
            let repeats = repeats.insert(DuplicateTracker::default());
            for node in (0..scenario.total_nodes() as u32).map(NodeId) {
                let Some(first) = first_number(scenario, node) else { continue };
                for number in 0..keys {
                    repeats.record(node, &key(number), Some(file.nth(first + u64::from(number))));
                }
            }
        }

        Self { source, next_number: scenario.owner_count() as u64 * u64::from(keys), repeats }
    }

    /// Returns the next value, which is `bytes` long unless it comes from a file.
    pub(super) fn next(&mut self, random: &mut Random, bytes: usize) -> Value {
        let value = self.source.value(self.next_number, random, bytes);
        self.next_number += 1;
        value
    }

    /// Tracks a put, or a delete if `value` is `None`.
    pub(crate) fn record(&mut self, writer: NodeId, key: &Key, value: Option<&Value>) {
        if let Some(repeats) = &mut self.repeats {
            repeats.record(writer, key, value);
        }
    }

    /// Returns a warning with the peak number of duplicate values in the state, if there ever were any.
    pub(crate) fn problem(&self) -> Option<Problem> {
        let DuplicateTracker { peak_repeats: repeats, peak_values: values, .. } = *self.repeats.as_ref()?;
        (repeats > 0).then_some(Problem::RepeatedValues { repeats: repeats as u64, values: values as u64 })
    }
}

/// The index of a node's first initial value, or `None` if it starts without keys.
pub(crate) fn first_number(scenario: &Scenario, node: NodeId) -> Option<u64> {
    Some(scenario.owner_index(node)? as u64 * scenario.cluster.keys_per_node as u64)
}

/// Counts duplicate values in the cluster's state.
#[derive(Default)]
struct DuplicateTracker {
    /// The current value of each `(owner, key)`. Shared keys have no owner.
    state: BTreeMap<(Option<NodeId>, Key), Value>,
    /// The number of keys that have each value.
    copies: BTreeMap<Value, usize>,
    peak_repeats: usize,
    /// The number of keys at that peak.
    peak_values: usize,
}

impl DuplicateTracker {
    fn record(&mut self, writer: NodeId, key: &Key, value: Option<&Value>) {
        let state_key = ((!is_multi_writer(key)).then_some(writer), Arc::clone(key));
        if let Some(replaced) = self.state.remove(&state_key) {
            let copies = self.copies.get_mut(&replaced).expect("each value of the state is counted");
            *copies -= 1;
            if *copies == 0 {
                self.copies.remove(&replaced);
            }
        }

        if let Some(value) = value {
            self.state.insert(state_key, Arc::clone(value));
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
    fn file_values_repeat_only_after_a_full_cycle() {
        for count in 1..=300u32 {
            let values: Vec<Value> = (0..count).map(|number| number.to_le_bytes().into()).collect();
            let file = ShuffledFile::new(&values, count.into());
            for first in [0, 7, u64::MAX / 2] {
                let taken: BTreeSet<_> =
                    (first..first + u64::from(count)).map(|number| file.nth(number)).collect();
                assert_eq!(taken.len(), values.len());
            }
        }
    }

    #[test]
    fn overwritten_values_are_not_counted_as_duplicates() {
        let [one, two]: [Value; 2] = [[1].into(), [2].into()];
        let mut repeats = DuplicateTracker::default();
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
