//! Counts delivery latencies several times as fast as an HDR histogram, which also updates its statistics.

use rumormill_results::Histogram;

/// A histogram with three significant digits divides each power of two into 2^10 buckets.
const BUCKET_BITS: u32 = 10;

/// Plain counters for the buckets of a [`Histogram`].
#[derive(Clone, Debug, Default)]
pub(super) struct Tally(Vec<u64>);

impl Tally {
    #[inline]
    pub(super) fn record(&mut self, value: u64) {
        let shift = (value >> BUCKET_BITS | 1).ilog2();
        let index = (shift << BUCKET_BITS) as usize + (value >> shift) as usize;
        if index >= self.0.len() {
            self.0.resize(index + 1, 0);
        }
        self.0[index] += 1;
    }

    pub(super) fn add_to(&self, histogram: &mut Histogram) {
        let used = (0_u64..).zip(&self.0).filter(|(_, count)| **count > 0);
        histogram.add_entries(used.map(|(index, &count)| {
            let shift = (index >> BUCKET_BITS).saturating_sub(1);
            ((index - (shift << BUCKET_BITS)) << shift, count)
        }));
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::mix;

    use super::*;

    #[test]
    fn a_tally_gives_the_same_histogram_as_recording_each_value() {
        let mut tally = Tally::default();
        let mut expected = Histogram::default();
        for value in (0..10_000).flat_map(|number| [number, mix(number) >> (number % 64)]) {
            tally.record(value);
            expected.record_value(value);
        }

        let mut histogram = Histogram::default();
        tally.add_to(&mut histogram);
        assert_eq!(histogram.entries(), expected.entries());
        assert_eq!(histogram.summary(), expected.summary());
    }
}
