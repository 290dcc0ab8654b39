//! Detection latency for nodes that actually crashed, as opposed to false positives.

use std::{collections::BTreeMap, ops::Range};

use rumormill_protocol::{NodeId, Time};
use rumormill_results::{CensoredHistogram, Histograms, Run, metric};

use crate::{collector::zone_times::ZoneTimes, truth::ZoneMap};

const NEVER: Time = Time(u64::MAX);

/// Tracks failures and the nodes that detect them. Stores at most one entry for each pair of nodes.
#[derive(Debug, Default)]
pub(super) struct Failures {
    crashes: BTreeMap<NodeId, Crash>,
    /// Crashes of nodes whose join or restart was still spreading. Some observers have nothing to detect, so these
    /// have no latency, but they can be missed.
    early_crashes: BTreeMap<NodeId, Crash>,
    /// The latencies of an earlier phase.
    pub(super) earlier: Histograms,
}

#[derive(Debug, Default)]
struct Crash {
    at: Time,
    suspected_at: Option<Time>,
    /// When each observer first declared the node dead, or [`NEVER`].
    declared_dead_at: Vec<Time>,
    /// Whether an observer did not consider the crashed node dead at the end.
    is_missed: bool,
}

impl Failures {
    pub(super) fn record_crash(&mut self, node: NodeId, at: Time) {
        self.crashes.entry(node).or_insert(Crash { at, ..Crash::default() });
    }

    pub(super) fn record_early_crash(&mut self, node: NodeId, at: Time) {
        self.early_crashes.insert(node, Crash { at, ..Crash::default() });
    }

    pub(super) fn is_early(&self, member: NodeId) -> bool {
        self.early_crashes.contains_key(&member)
    }

    pub(super) fn record_suspicion(&mut self, at: Time, member: NodeId) {
        if let Some(crash) = self.crashes.get_mut(&member) {
            crash.suspected_at = Some(crash.suspected_at.map_or(at, |first| first.min(at)));
        }
    }

    pub(super) fn record_declared_dead(&mut self, at: Time, observer: NodeId, member: NodeId) {
        if let Some(crash) = self.crashes.get_mut(&member) {
            if crash.declared_dead_at.len() <= observer.index() {
                crash.declared_dead_at.resize(observer.index() + 1, NEVER);
            }
            let first = &mut crash.declared_dead_at[observer.index()];
            *first = at.min(*first);
        }
    }

    /// Whether an observer has declared this node dead.
    pub(super) fn has_declared_dead(&self, observer: NodeId, member: NodeId) -> bool {
        let declared_dead_at =
            self.crashes.get(&member).and_then(|crash| crash.declared_dead_at.get(observer.index()));
        declared_dead_at.is_some_and(|&at| at != NEVER)
    }

    /// Marks a crash as missed because an observer does not consider the node dead at the end. Returns the
    /// time of the crash, or `None` if the node did not crash.
    pub(super) fn mark_missed(&mut self, member: NodeId) -> Option<Time> {
        let crash = self.crashes.get_mut(&member).or(self.early_crashes.get_mut(&member))?;
        crash.is_missed = true;
        Some(crash.at)
    }

    pub(super) fn count(&self) -> u64 {
        self.crashes.len() as u64
    }

    /// Whether all observers have declared all failed nodes dead.
    pub(super) fn is_settled(&self, live: &[bool]) -> bool {
        let observer_count = live.iter().filter(|&&live| live).count();
        self.crashes.values().all(|crash| crash.declaration_times(live).count() == observer_count)
    }

    /// For each failure that all observers know, the time from the crash to its last detection.
    pub(super) fn detection_times(&self, live: &[bool]) -> Vec<Range<Time>> {
        let observer_count = live.iter().filter(|&&live| live).count();
        let known =
            self.crashes.values().filter(|crash| crash.declaration_times(live).count() == observer_count);
        known.filter_map(|crash| Some(crash.at..crash.declaration_times(live).max()?)).collect()
    }

    pub(super) fn first_crash_at(&self) -> Option<Time> {
        self.crashes.values().map(|crash| crash.at).min()
    }

    /// The detection times by zone, for a run that ended at `end`.
    pub(super) fn by_zone(&self, end: Time, live: &[bool], zones: &ZoneMap) -> ZoneTimes {
        let mut times = ZoneTimes::new(zones);
        if zones.names().is_empty() {
            return times;
        }

        for (&member, crash) in &self.crashes {
            for (observer, _) in (0..).zip(live).filter(|(_, live)| **live) {
                let declared_dead_at =
                    crash.declared_dead_at.get(observer as usize).filter(|&&at| at != NEVER);
                times.add(
                    member,
                    NodeId(observer),
                    declared_dead_at.map(|&at| at - crash.at),
                    end - crash.at,
                );
            }
        }
        times
    }

    /// Computes the metrics about real failures in a run that ended at `end`. Stores histograms in
    /// `histograms`.
    pub(super) fn report(&self, end: Time, live: &[bool], run: &mut Run) {
        let observer_count = live.iter().filter(|&&live| live).count();
        let earlier = |metric| CensoredHistogram::from(self.earlier.get(metric).cloned().unwrap_or_default());
        let mut first_suspect = earlier(metric::FIRST_SUSPECT);
        let mut first_dead = earlier(metric::FIRST_DEAD);
        let mut all_dead = earlier(metric::DETECTION);
        let mut pairs = earlier(metric::DETECTION_PER_OBSERVER);

        for crash in self.crashes.values() {
            let waited = end - crash.at;
            let first_dead_at = crash.declared_dead_at.iter().min().filter(|&&at| at != NEVER);
            match crash.suspected_at {
                Some(at) => first_suspect.record_observed(at - crash.at),
                None if first_dead_at.is_none() && observer_count > 0 => {
                    first_suspect.record_censored(waited);
                }
                // Some detectors declare nodes dead without suspecting them first.
                None => {}
            }
            match first_dead_at {
                Some(&at) => first_dead.record_observed(at - crash.at),
                None if observer_count > 0 => first_dead.record_censored(waited),
                None => {}
            }

            let mut declarations: Vec<Time> = crash.declaration_times(live).collect();
            declarations.sort_unstable();
            for &at in &declarations {
                pairs.record_observed(at - crash.at);
            }
            for _ in declarations.len()..observer_count {
                pairs.record_censored(waited);
            }

            // A detection doesn't count if the observer later reverted it.
            let is_known_to_all = declarations.len() == observer_count && !crash.is_missed;
            let all_dead_at = if is_known_to_all { declarations.last() } else { None };
            match all_dead_at {
                Some(&at) => all_dead.record_observed(at - crash.at),
                None if observer_count > 0 => all_dead.record_censored(waited),
                None => {}
            }
        }

        run.set_distribution(metric::FIRST_SUSPECT, first_suspect);
        run.set_distribution(metric::FIRST_DEAD, first_dead);
        run.set_distribution(metric::DETECTION, all_dead);
        run.set_distribution(metric::DETECTION_PER_OBSERVER, pairs);
        let all = self.crashes.values().chain(self.early_crashes.values());
        run.metrics.set(metric::UNDETECTED, all.filter(|crash| crash.is_missed).count() as u64);
    }
}

impl Crash {
    /// The times at which live observers declared the crashed node dead.
    fn declaration_times(&self, live: &[bool]) -> impl Iterator<Item = Time> {
        self.declared_dead_at.iter().zip(live).filter(|&(&at, &live)| live && at != NEVER).map(|(&at, _)| at)
    }
}
