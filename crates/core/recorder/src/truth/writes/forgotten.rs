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

    /// The number of writes that a live node was missing at the end. If the writer went down, writes that no
    /// node had do not count.
    pub(super) fn count_missing(&self, is_writer_always_up: bool) -> u64 {
        let Some(versions) = &self.versions else { return 0 };
        let highest = if is_writer_always_up { u64::MAX } else { *versions.end() };
        self.count_at_most(highest) - self.count_at_most(*versions.start())
    }

    /// The number of inspected writes up to this counter.
    fn count_at_most(&self, counter: u64) -> u64 {
        let begun = self.inspected_counters.iter().filter(|range| *range.start() <= counter);
        begun.map(|range| counter.min(*range.end()) - range.start() + 1).sum()
    }
}
