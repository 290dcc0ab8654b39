//! Value generation from random bytes, synthetic JSON or a user's file.

use std::sync::Arc;

use rand::{Rng, RngExt};
use rumormill_protocol::{NodeId, Random, RandomStream, Value, derive_seed, seeded_rng};
use rumormill_results::ValueFileStats;
use rumormill_scenario::{Case, Values};

use super::{json::json, sample::compression_ratio};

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

    pub(super) fn cycle(self) -> impl ExactSizeIterator<Item = &'a Value> {
        (0..self.values.len()).map(move |number| self.nth(number as u64))
    }

    pub(super) fn stats(self) -> ValueFileStats {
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
