use std::collections::BTreeMap;

use rumormill_protocol::{NodeId, Time};

use super::{ALL_DEAD, Detection, FIRST_DEAD, FIRST_SUSPECT, FailureTimes, PAIRS};
use crate::{
    CensoredHistogram, FEW_FAILURES, Histograms, time::micros, time_errors, truth::ZoneMap,
    zone_times::ZoneTimes,
};

const NEVER: Time = Time(u64::MAX);

/// Tracks failures and the nodes that detect them. Only nodes that are up for the whole run count as
/// observers. Stores at most one entry for each pair of nodes.
#[derive(Debug, Default)]
pub(super) struct Failures {
    crashes: BTreeMap<NodeId, Crash>,
}

#[derive(Debug)]
struct Crash {
    at: Time,
    suspected_at: Option<Time>,
    /// By observer number, the time at which it first declared the node dead. [`NEVER`] if it did not.
    dead: Vec<Time>,
    /// Whether an observer did not consider it dead at the end.
    is_missed: bool,
}

impl Failures {
    pub(super) fn record_crash(&mut self, node: NodeId, at: Time) {
        let crash = Crash { at, suspected_at: None, dead: Vec::new(), is_missed: false };
        self.crashes.entry(node).or_insert(crash);
    }

    pub(super) fn record_suspicion(&mut self, at: Time, victim: NodeId) {
        if let Some(crash) = self.crashes.get_mut(&victim) {
            crash.suspected_at = Some(crash.suspected_at.map_or(at, |first| first.min(at)));
        }
    }

    pub(super) fn record_declared_dead(&mut self, at: Time, observer: NodeId, victim: NodeId) {
        if let Some(crash) = self.crashes.get_mut(&victim) {
            if crash.dead.len() <= observer.index() {
                crash.dead.resize(observer.index() + 1, NEVER);
            }
            let first = &mut crash.dead[observer.index()];
            *first = at.min(*first);
        }
    }

    /// Whether an observer has declared this node dead.
    pub(super) fn is_known(&self, observer: NodeId, victim: NodeId) -> bool {
        let dead = self.crashes.get(&victim).and_then(|crash| crash.dead.get(observer.index()));
        dead.is_some_and(|&at| at != NEVER)
    }

    /// An observer does not consider this node dead at the end. Returns when the node failed. Ignored if it did not fail.
    pub(super) fn mark_missed(&mut self, victim: NodeId) -> Option<Time> {
        let crash = self.crashes.get_mut(&victim)?;
        crash.is_missed = true;
        Some(crash.at)
    }

    /// Number of nodes that failed.
    pub(super) fn count(&self) -> u64 {
        self.crashes.len() as u64
    }

    /// Whether all observers have declared all failed nodes dead.
    pub(super) fn is_settled(&self, live: &[bool]) -> bool {
        let nodes = live.iter().filter(|&&live| live).count();
        self.crashes.values().all(|crash| crash.observers(live).count() == nodes)
    }

    /// For each failure that all observers know, its time and the time of the last detection.
    pub(super) fn detection_times(&self, live: &[bool]) -> Vec<(Time, Time)> {
        let nodes = live.iter().filter(|&&live| live).count();
        let known = self.crashes.values().filter(|crash| crash.observers(live).count() == nodes);
        known.filter_map(|crash| Some((crash.at, crash.observers(live).max()?))).collect()
    }

    /// The time of the first failure.
    pub(super) fn first_crash_at(&self) -> Option<Time> {
        self.crashes.values().map(|crash| crash.at).min()
    }

    /// The detection times by zone, for a run that ended at `end`.
    pub(super) fn by_zone(&self, end: Time, live: &[bool], zones: &ZoneMap) -> ZoneTimes {
        let mut times = ZoneTimes::new(zones);
        for (&victim, crash) in self.crashes.iter().filter(|_| !zones.names().is_empty()) {
            for (observer, _) in (0..).zip(live).filter(|(_, live)| **live) {
                let dead = crash.dead.get(observer as usize).filter(|&&at| at != NEVER);
                times.add(victim, NodeId(observer), dead.map(|&at| at - crash.at), end - crash.at);
            }
        }
        times
    }

    /// Computes the metrics about real failures in a run that ended at `end`. Stores histograms in `histograms` and
    /// standard errors in `errors`.
    pub(super) fn detection(
        &self,
        end: Time,
        live: &[bool],
        histograms: &mut Histograms,
        errors: &mut BTreeMap<String, f64>,
    ) -> Detection {
        let nodes = live.iter().filter(|&&live| live).count();
        let mut first_suspect = CensoredHistogram::default();
        let mut first_dead = CensoredHistogram::default();
        let mut half_dead = CensoredHistogram::default();
        let mut most_dead = CensoredHistogram::default();
        let mut all_dead = CensoredHistogram::default();
        let mut pairs = CensoredHistogram::default();
        let mut each = Vec::new();
        for (node, crash) in &self.crashes {
            let waited = end - crash.at;
            let dead = crash.dead.iter().min().filter(|&&at| at != NEVER);
            match crash.suspected_at {
                Some(at) => first_suspect.record_observed(at - crash.at),
                None if dead.is_none() && nodes > 0 => first_suspect.record_censored(waited),
                // Some detectors declare nodes dead without suspecting them first.
                None => {}
            }
            match dead {
                Some(&at) => first_dead.record_observed(at - crash.at),
                None if nodes > 0 => first_dead.record_censored(waited),
                None => {}
            }
            let mut declared: Vec<Time> = crash.observers(live).collect();
            declared.sort_unstable();
            for &at in &declared {
                pairs.record_observed(at - crash.at);
            }
            for _ in declared.len()..nodes {
                pairs.record_censored(waited);
            }
            for (times, percent) in [(&mut half_dead, 50), (&mut most_dead, 99)] {
                match (nodes * percent).div_ceil(100).checked_sub(1).map(|last| declared.get(last)) {
                    Some(Some(&at)) => times.record_observed(at - crash.at),
                    Some(None) => times.record_censored(waited),
                    None => {}
                }
            }
            // A node that considers the dead one alive again has not noticed the failure.
            let known_to_all = declared.last().filter(|_| declared.len() == nodes && !crash.is_missed);
            match known_to_all {
                Some(&at) => all_dead.record_observed(at - crash.at),
                None if nodes > 0 => all_dead.record_censored(waited),
                None => {}
            }
            each.push(FailureTimes {
                node: node.0,
                first_suspect_us: crash.suspected_at.map(|at| micros(at - crash.at)),
                first_dead_us: dead.map(|&at| micros(at - crash.at)),
                all_dead_us: known_to_all.map(|&at| micros(at - crash.at)),
            });
        }
        let failures = self.count();
        errors.extend(time_errors(PAIRS, &pairs.at_least(), failures));
        for (row, times) in
            [(FIRST_SUSPECT, &first_suspect), (FIRST_DEAD, &first_dead), (ALL_DEAD, &all_dead)]
        {
            let times = times.at_least();
            errors.extend(time_errors(row, &times, times.count()));
        }
        Detection {
            failures,
            first_suspect_us: histograms.keep(FIRST_SUSPECT, first_suspect),
            first_dead_us: histograms.keep(FIRST_DEAD, first_dead),
            half_dead_us: half_dead.summary(),
            most_dead_us: most_dead.summary(),
            all_dead_us: histograms.keep(ALL_DEAD, all_dead),
            pairs_us: histograms.keep(PAIRS, pairs),
            undetected: self.crashes.values().filter(|crash| crash.is_missed).count() as u64,
            each: if failures < FEW_FAILURES { each } else { Vec::new() },
            ..Detection::default()
        }
    }
}

impl Crash {
    /// The times at which live nodes declared it dead.
    fn observers(&self, live: &[bool]) -> impl Iterator<Item = Time> {
        self.dead.iter().zip(live).filter(|&(&at, &live)| live && at != NEVER).map(|(&at, _)| at)
    }
}
