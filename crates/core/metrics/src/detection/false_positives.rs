use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rumormill_protocol::{NodeId, Time};

use super::{Detection, FalsePositiveDetails};
use crate::{time::micros, truth::Pair};

/// Live members that observers in reach considered dead. They count until the end of the run,
/// because an observer can declare a member dead minutes after the fault that made it suspicious.
#[derive(Debug, Default)]
pub(super) struct FalsePositives {
    declared: BTreeMap<NodeId, Member>,
    /// Live members that observers in reach considered dead at the end, with their number.
    at_end: BTreeMap<NodeId, usize>,
}

#[derive(Debug)]
struct Member {
    /// Whether no fault hits the member in the view of one of the observers.
    is_healthy: bool,
    /// The number of the fault that has hit the member last before the first declaration.
    hit_by: Option<usize>,
    /// The first declaration.
    first: Time,
    /// The observers that consider the member dead now, and since when there are any.
    observers: BTreeSet<NodeId>,
    since: Time,
    /// The longest time for which an observer considered the member dead.
    longest: Duration,
    /// The largest number of observers at the same time.
    observers_max: usize,
}

impl FalsePositives {
    /// An observer in reach declares a live member dead. `hit_by` is the latest fault of the member.
    pub(super) fn record_declaration(
        &mut self,
        at: Time,
        Pair { observer, member }: Pair,
        is_healthy: bool,
        hit_by: Option<usize>,
    ) {
        let new = || Member {
            is_healthy,
            hit_by,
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

    /// An observer does not consider a member dead any more, or one of them goes down.
    pub(super) fn record_end(&mut self, at: Time, Pair { observer, member }: Pair) {
        let Some(record) = self.declared.get_mut(&member) else { return };
        if record.observers.remove(&observer) && record.observers.is_empty() {
            record.longest = record.longest.max(at - record.since);
        }
    }

    /// An observer in reach considers a live member dead at the end.
    pub(super) fn record_persisting(&mut self, member: NodeId) {
        *self.at_end.entry(member).or_default() += 1;
    }

    /// The number of these members so far.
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
        let (healthy, hit): (Vec<_>, Vec<_>) = self.declared.values().partition(|member| member.is_healthy);
        let persistent =
            self.at_end.iter().filter(|(node, _)| !self.declared.contains_key(node)).count() as u64;
        let mut report = FalsePositiveDetails {
            nodes: self.count() + persistent,
            healthy: healthy.len() as u64,
            persistent,
            fault: common_fault(&hit),
            ..FalsePositiveDetails::default()
        };
        let shown = if healthy.is_empty() { hit } else { healthy };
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

/// The number of the fault that has hit all these members. `None` if they differ.
fn common_fault(members: &[&Member]) -> Option<usize> {
    let first = members.first()?.hit_by;
    if members.iter().all(|member| member.hit_by == first) { first } else { None }
}
