//! Counts the live members that were declared dead.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rumormill_protocol::{NodeId, Time};

use super::{Detection, FalsePositiveDetails};
use crate::{time::micros, truth::Pair};

/// Live members that a reachable observer considered dead. They are counted until the end of the run because
/// a suspicion can expire minutes after the fault that caused it.
#[derive(Debug, Default)]
pub(super) struct FalsePositives {
    declared: BTreeMap<NodeId, Member>,
    /// For each live member, how many reachable observers considered it dead at the end.
    at_end: BTreeMap<NodeId, usize>,
}

#[derive(Debug)]
struct Member {
    /// Whether the member is fault-free from at least one observer's point of view.
    is_healthy: bool,
    /// Index of the last fault to affect the member before it was first declared dead.
    last_fault: Option<usize>,
    /// The first declaration.
    first: Time,
    /// The observers that currently consider the member dead, and when this set last became non-empty.
    observers: BTreeSet<NodeId>,
    since: Time,
    /// The longest time for which an observer considered the member dead.
    longest: Duration,
    /// The largest number of observers at the same time.
    observers_max: usize,
}

impl FalsePositives {
    /// Records that a reachable observer declared a live member dead.
    pub(super) fn record_declaration(
        &mut self,
        at: Time,
        Pair { observer, member }: Pair,
        is_healthy: bool,
        last_fault: Option<usize>,
    ) {
        let new = || Member {
            is_healthy,
            last_fault,
            first: at,
            observers: BTreeSet::new(),
            since: at,
            longest: Duration::ZERO,
            observers_max: 0,
        };
        let record = self.declared.entry(member).or_insert_with(new);

        record.is_healthy |= is_healthy;
        if record.observers.is_empty() {
            record.since = at;
        }
        record.observers.insert(observer);
        record.observers_max = record.observers_max.max(record.observers.len());
    }

    /// Records that an observer retracted its false positive, or that either node went down.
    pub(super) fn record_end(&mut self, at: Time, Pair { observer, member }: Pair) {
        let Some(record) = self.declared.get_mut(&member) else { return };
        if record.observers.remove(&observer) && record.observers.is_empty() {
            record.longest = record.longest.max(at - record.since);
        }
    }

    /// Records that a reachable observer still considers a live member dead at the end.
    pub(super) fn record_persisting(&mut self, member: NodeId) {
        *self.at_end.entry(member).or_default() += 1;
    }

    pub(super) fn count(&self) -> u64 {
        self.declared.len() as u64
    }

    /// Fills in the metrics of a run that ended at `end`, and whose measured phase began at `start`.
    pub(super) fn fill_in(&self, start: Time, end: Time, detection: &mut Detection) {
        let declared = self.declared.iter().map(|(member, record)| (member, record.observers_max));
        let mut observers: BTreeMap<_, _> =
            self.at_end.iter().map(|(member, count)| (member, *count)).collect();
        for (member, count) in declared {
            let most = observers.entry(member).or_default();
            *most = count.max(*most);
        }
        detection.false_positives_multi_observer =
            observers.values().filter(|count| **count > 1).count() as u64;

        let report = self.report(start, end);
        detection.false_positives = report.nodes;
        detection.false_positive_details = Some(report);
    }

    fn report(&self, start: Time, end: Time) -> FalsePositiveDetails {
        let (healthy, faulty): (Vec<_>, Vec<_>) =
            self.declared.values().partition(|member| member.is_healthy);
        let persistent =
            self.at_end.iter().filter(|(node, _)| !self.declared.contains_key(node)).count() as u64;
        let mut report = FalsePositiveDetails {
            nodes: self.count() + persistent,
            healthy: healthy.len() as u64,
            persistent,
            fault: common_fault(&faulty),
            ..FalsePositiveDetails::default()
        };

        let shown = if healthy.is_empty() { faulty } else { healthy };
        let first = shown.iter().map(|member| micros(member.first - start));
        report.from_us = first.clone().min().unwrap_or(0);
        report.to_us = first.max().unwrap_or(0);

        let duration = shown.iter().map(|member| {
            let until_end = if member.observers.is_empty() { Duration::ZERO } else { end - member.since };
            micros(member.longest.max(until_end))
        });
        report.shortest_us = duration.clone().min().unwrap_or(0);
        report.longest_us = duration.max().unwrap_or(0);
        report
    }
}

/// Returns the index of the members' last fault, if it is the same for all.
fn common_fault(members: &[&Member]) -> Option<usize> {
    let first = members.first()?.last_fault;
    if members.iter().all(|member| member.last_fault == first) { first } else { None }
}
