//! Value generation from random bytes, synthetic JSON or a user's file.

use std::sync::Arc;

use rand::{Rng, RngExt};
use rumormill_protocol::{Key, NodeId, Random, RandomStream, Value, derive_seed, seeded_rng};
use rumormill_results::{Run, ValueFileStats};
use rumormill_scenario::{Case, Values};

use super::{
    change::Changes,
    deletes::DeletableKeys,
    json::json,
    sample::{Sample, compression_ratio},
};
use crate::step::ScheduledStep;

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
    /// If the values file hasn't been loaded, which [`validate`](crate::comparison::validate) rules out.
    pub(crate) fn new(case: &'a Case) -> Self {
        match &case.workload.values {
            Values::Random => Self::Random,
            Values::Json => Self::Json,
            Values::File(file) => {
                let values = file.content().expect("the scenario was checked");
                Self::File(ShuffledFile::new(values, case.run.seed))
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

    fn cycle(self) -> impl ExactSizeIterator<Item = &'a Value> {
        (0..self.values.len()).map(move |number| self.nth(number as u64))
    }

    fn stats(self) -> ValueFileStats {
        let bytes: usize = self.values.iter().map(|value| value.len()).sum();
        ValueFileStats {
            count: self.values.len() as u64,
            mean_bytes: bytes as f64 / self.values.len() as f64,
            // A fixed start gives every seed the same ratio.
            compression_ratio: compression_ratio(Self { first: 0, ..self }.cycle()),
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
    changes: Option<Changes<'a>>,
    pub(super) deletable: DeletableKeys,
}

impl<'a> WrittenValues<'a> {
    pub(crate) fn new(case: &'a Case) -> Self {
        let next_number = case.owner_count() as u64 * case.cluster.keys_per_node as u64;
        let changes = (case.workload.change < 1.0).then(|| Changes::new(case));
        Self { source: ValueSource::new(case), next_number, changes, deletable: DeletableKeys::default() }
    }

    /// Puts a new or altered value, which is `bytes` long unless it comes from a file.
    pub(super) fn generate(
        &mut self,
        writer: NodeId,
        key: Key,
        random: &mut Random,
        bytes: usize,
    ) -> ScheduledStep {
        let new = self.source.value(self.next_number, random, bytes);
        let altered = self.changes.as_mut().and_then(|changes| changes.alter(writer, &key, bytes));
        self.next_number += u64::from(altered.is_none());
        self.write(writer, key, altered.or(Some(new)))
    }

    /// Puts this value, or deletes the key if there is none.
    pub(super) fn write(&mut self, writer: NodeId, key: Key, value: Option<Value>) -> ScheduledStep {
        if let Some(changes) = &mut self.changes {
            changes.record(writer, &key, value.as_ref());
        }
        ScheduledStep::Write { writer, key, value }
    }

    /// Describes the values in a finished run's result, and warns if there were too few values or keys.
    pub(crate) fn report(&self, case: &Case, run: &mut Run) {
        run.conditions.workload.changed_fraction = self.changes.as_ref().and_then(Changes::fraction);
        run.verdict.extend(self.deletable.problem());

        let ValueSource::File(file) = self.source else { return };
        let sample = Sample::new(file.cycle(), self.next_number as usize);
        let problem = sample.and_then(|sample| sample.problem(case, run));

        if run.conditions.workload.values.is_empty() {
            return;
        }
        run.conditions.workload.value_file = Some(file.stats());
        if let Some((error, problem)) = problem {
            run.details.repeated_values_error = error;
            run.verdict.add(problem);
        }
    }
}

/// The index of a node's first initial value, or `None` if it starts without keys.
pub(crate) fn first_number(case: &Case, node: NodeId) -> Option<u64> {
    Some(case.owner_index(node)? as u64 * case.cluster.keys_per_node as u64)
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
}
