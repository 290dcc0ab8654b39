//! Deterministic downsampling of numbered events, such as writes.

use smart_default::SmartDefault;

/// 2^64 divided by the golden ratio. Its multiples spread as evenly as any sequence can (Knuth, TAOCP 3, section 6.4).
const GOLDEN_STEP: u64 = 0x9E37_79B9_7F4A_7C15;

/// A bounded sample of values, which is thinned by half whenever it gets too long.
///
/// Events are selected by their number, so the sample doesn't depend on insertion order. A fixed stride would do that
/// too, but if writers take turns, it would keep only some of them.
#[derive(Clone, Debug, SmartDefault)]
pub(crate) struct EvenSample<T> {
    /// The sample has the events whose [`rank`] is at most this.
    #[default(u64::MAX)]
    rank_max: u64,
    values: Vec<(u64, T)>,
}

impl<T> EvenSample<T> {
    /// Adds the value of the event with this number, if it belongs to the sample.
    pub(crate) fn add(&mut self, number: u64, value: T) {
        if self.includes(number) {
            self.values.push((number, value));
        }
    }

    pub(crate) const fn includes(&self, number: u64) -> bool {
        rank(number) <= self.rank_max
    }

    /// Removes every second event until at most `length` remain.
    pub(crate) fn limit(&mut self, length: usize) {
        while self.values.len() > length {
            self.rank_max /= 2;
            self.values.retain(|&(number, _)| rank(number) <= self.rank_max);
            self.values.shrink_to_fit();
        }
    }

    /// The values in the order of the events' numbers.
    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        let mut sorted: Vec<_> = self.values.iter().collect();
        sorted.sort_unstable_by_key(|(number, _)| *number);
        sorted.into_iter().map(|(_, value)| value)
    }
}

const fn rank(number: u64) -> u64 {
    number.wrapping_mul(GOLDEN_STEP)
}

#[cfg(test)]
mod tests {
    use itertools::Itertools;

    use super::*;

    #[test]
    fn a_thinned_sample_covers_all_times_and_all_writers_that_take_turns() {
        let mut sample = EvenSample::default();
        for number in 1..=10_000 {
            sample.add(number, number);
            sample.limit(1_000);
        }

        // One in 16 remains.
        let kept = sample.values().copied().collect_vec();
        assert!(kept.len().abs_diff(625) <= 2, "{}", kept.len());
        assert!(kept.iter().tuple_windows().all(|(earlier, later)| later - earlier < 32), "{kept:?}");
        for writers in [2, 10, 16] {
            let counts = kept.iter().counts_by(|&number| number % writers);
            let fair = kept.len() / writers as usize;
            assert!(
                counts.len() == writers as usize
                    && counts.values().all(|count| count.abs_diff(fair) <= fair / 5)
            );
        }
    }
}
