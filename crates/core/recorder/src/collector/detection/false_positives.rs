//! Counts the live members that were declared dead.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rumormill_protocol::{NodeId, Time};
use rumormill_results::{DeclaredDead, Evidence, Run, metric};

use crate::truth::Pair;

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
    /// The observers that currently consider the member dead, and when this set last became non-empty.
    observers: BTreeSet<NodeId>,
    since: Time,
    /// The longest time for which an observer considered the member dead.
    longest: Duration,
    /// The largest number of observers at the same time.
    observers_max: usize,
    declarations: u64,
}

impl FalsePositives {
    /// Records that a reachable observer declared a live member dead.
    pub(super) fn record_declaration(&mut self, at: Time, Pair { observer, member }: Pair, is_healthy: bool) {
        let new = || Member {
            is_healthy,
            observers: BTreeSet::new(),
            since: at,
            longest: Duration::ZERO,
            observers_max: 0,
            declarations: 0,
        };
        let record = self.declared.entry(member).or_insert_with(new);

        record.is_healthy |= is_healthy;
        if record.observers.is_empty() {
            record.since = at;
        }
        record.declarations += u64::from(record.observers.insert(observer));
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

    /// Writes the metrics of a run that ended at `end`.
    pub(super) fn report(&self, end: Time, run: &mut Run) {
        let mut observers = self.at_end.clone();
        for (&member, record) in &self.declared {
            let most = observers.entry(member).or_default();
            *most = record.observers_max.max(*most);
        }
        let with_several = observers.values().filter(|count| **count > 1).count();
        run.metrics.set(metric::FALSE_POSITIVES, observers.len() as u64);
        run.metrics.set(metric::FALSE_POSITIVES_MULTI_OBSERVER, with_several as u64);

        let worst = &mut run.details.evidence.false_positives;
        for (member, &count) in &observers {
            let declarations = self.declared.get(member).map_or(0, |record| record.declarations);
            worst.push(DeclaredDead { node: member.0, times: declarations.max(count as u64) });
        }
        worst.sort_by_key(|member| Reverse(member.times));
        worst.truncate(Evidence::MAX_DECLARED_DEAD);

        let durations = self.declared.values().map(|member| {
            let until_end = if member.observers.is_empty() { Duration::ZERO } else { end - member.since };
            (member.is_healthy, member.longest.max(until_end))
        });
        let (_, longest) = durations.max().unwrap_or_default();
        run.details.longest_false_positive_seconds = longest.as_secs_f64();
    }
}
