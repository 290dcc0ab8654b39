//! What remains of writes after they have been evicted.

use std::{collections::BTreeMap, ops::RangeInclusive};

use rumormill_protocol::{Dot, NodeId};
use rumormill_results::{OutcomeCounts, WriteOutcome};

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

/// What the final inspection says about the forgotten writes.
#[derive(Default)]
pub(crate) struct ForgottenOutcomes<'a>(BTreeMap<NodeId, WriterOutcomes<'a>>);

struct WriterOutcomes<'a> {
    writes: &'a ForgottenWrites,
    /// Disjoint ranges of counters, which together cover all.
    ranges: Vec<(RangeInclusive<u64>, WriteOutcome)>,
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

    /// The number of inspected writes among `counters`.
    fn count(&self, counters: RangeInclusive<u64>) -> u64 {
        let overlaps = self.inspected_counters.iter().filter_map(|range| {
            range.end().min(counters.end()).checked_sub(*range.start().max(counters.start()))
        });
        overlaps.map(|distance| distance + 1).sum()
    }
}

impl<'a> ForgottenOutcomes<'a> {
    /// Decides the outcomes of a writer's `counters`, by whether all, some or none of the live nodes store them. If the
    /// run was cut off before the inspection, their deliveries are taken at face value.
    pub(super) fn add(
        &mut self,
        writer: NodeId,
        writes: &'a ForgottenWrites,
        counters: RangeInclusive<u64>,
        if_stored_by_some: WriteOutcome,
        if_stored_by_none: WriteOutcome,
    ) {
        let (first, last) = counters.into_inner();
        let (lowest, highest) = writes.versions.clone().unwrap_or(last..=last).into_inner();
        let own = self.0.entry(writer).or_insert(WriterOutcomes { writes, ranges: Vec::new() });
        own.ranges.push((first..=lowest.min(last), WriteOutcome::Delivered));
        for (above, end, outcome) in
            [(lowest, highest, if_stored_by_some), (highest, last, if_stored_by_none)]
        {
            if above < last {
                own.ranges.push((first.max(above + 1)..=end.min(last), outcome));
            }
        }
    }

    /// How often each outcome occurred, for each writer.
    pub(crate) fn counts(&self) -> impl Iterator<Item = (NodeId, OutcomeCounts<WriteOutcome>)> {
        self.0.iter().map(|(&writer, WriterOutcomes { writes, ranges })| {
            let mut counts = OutcomeCounts::default();
            for (counters, outcome) in ranges {
                counts.add(*outcome, writes.count(counters.clone()));
            }
            (writer, counts)
        })
    }

    /// The outcome of a forgotten write.
    pub(crate) fn outcome(&self, dot: Dot) -> WriteOutcome {
        let ranges = &self.0[&dot.writer].ranges;
        let found = ranges.iter().find(|(counters, _)| counters.contains(&dot.counter));
        found.expect("the ranges cover all counters").1
    }
}
