//! What remains of writes after they have been evicted.

use std::ops::RangeInclusive;

/// The summary of one writer's forgotten writes. It suffices to compare them with the final versions of all
/// nodes.
#[derive(Debug, Default)]
pub(super) struct ForgottenWrites {
    /// The highest counter.
    last: u64,
    /// The counters of the writes that the final inspection checks. Most writers have a single range.
    inspected_counters: Vec<RangeInclusive<u64>>,
    /// The lowest and the highest version at the live nodes. `None` before the final inspection.
    versions: Option<RangeInclusive<u64>>,
}

/// Numbers of writes, by how many of the live nodes store them.
pub(super) struct StoredWrites {
    pub(super) by_all: u64,
    pub(super) by_some: u64,
    pub(super) by_none: u64,
}

impl ForgottenWrites {
    pub(super) const fn last(&self) -> u64 {
        self.last
    }

    /// Adds a write, which the final inspection will check if `is_inspected`.
    pub(super) fn add(&mut self, counter: u64, is_inspected: bool) {
        self.last = self.last.max(counter);
        if !is_inspected {
            return;
        }
        match self.inspected_counters.last_mut() {
            Some(range) if range.end().checked_add(1) == Some(counter) => *range = *range.start()..=counter,
            _ => self.inspected_counters.push(counter..=counter),
        }
    }

    /// Records a live node's final version.
    pub(super) fn record_stored(&mut self, version: u64) {
        let (lowest, highest) = self.versions.take().unwrap_or(version..=version).into_inner();
        self.versions = Some(lowest.min(version)..=highest.max(version));
    }

    /// Groups the inspected writes among `counters` by who had them at the end. If the run was cut off before the
    /// inspection, their deliveries are taken at face value.
    pub(super) fn count_stored(&self, counters: RangeInclusive<u64>) -> StoredWrites {
        let (first, last) = counters.into_inner();
        let (lowest, highest) = self.versions.clone().unwrap_or(last..=last).into_inner();
        let [by_all, by_any, total] = [lowest, highest, last].map(|end| self.count(first..=end.min(last)));
        StoredWrites { by_all, by_some: by_any - by_all, by_none: total - by_any }
    }

    /// The number of inspected writes among `counters`.
    fn count(&self, counters: RangeInclusive<u64>) -> u64 {
        let overlaps = self.inspected_counters.iter().filter_map(|range| {
            range.end().min(counters.end()).checked_sub(*range.start().max(counters.start()))
        });
        overlaps.map(|distance| distance + 1).sum()
    }
}
