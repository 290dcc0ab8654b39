//! Deterministic downsampling of per-write values.

use smart_default::SmartDefault;

/// A bounded sample of per-write values, thinned by doubling its stride.
///
/// Writes are selected by sequence number, so the sample doesn't depend on insertion order.
#[derive(Clone, Debug, SmartDefault)]
pub(crate) struct WriteSample<T> {
    /// The sample has the writes whose numbers are multiples of this.
    #[default(1)]
    stride: u64,
    values: Vec<(u64, T)>,
}

impl<T> WriteSample<T> {
    /// Adds the value of the write with this number, if it belongs to the sample.
    pub(crate) fn add(&mut self, number: u64, value: T) {
        if self.includes(number) {
            self.values.push((number, value));
        }
    }

    pub(crate) const fn includes(&self, number: u64) -> bool {
        number.is_multiple_of(self.stride)
    }

    /// Removes every second write until at most `length` remain.
    pub(crate) fn limit(&mut self, length: usize) {
        while self.values.len() > length {
            self.stride *= 2;
            self.values.retain(|(number, _)| number.is_multiple_of(self.stride));
            self.values.shrink_to_fit();
        }
    }

    /// The values in the order of the writes' numbers.
    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        let mut sorted: Vec<_> = self.values.iter().collect();
        sorted.sort_unstable_by_key(|(number, _)| *number);
        sorted.into_iter().map(|(_, value)| value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thinned_sample_is_evenly_spaced() {
        let mut sample = WriteSample::default();
        for number in 1..=100 {
            sample.add(number, number);
            sample.limit(10);
        }
        assert_eq!(sample.values().copied().collect::<Vec<_>>(), [16, 32, 48, 64, 80, 96]);
    }
}
