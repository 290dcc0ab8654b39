//! Turns the declarations about each crash into samples of detection latency.

use std::time::Duration;

use rumormill_protocol::{NodeId, NodeSet, Time};
use rumormill_results::{CensoredHistogram, CrashRecord, MAX_LISTED_SAMPLES, Run, metric};

use crate::collector::even_sample::EvenSample;

const NEVER: Time = Time(u64::MAX);

/// What the observers have said about one crash.
#[derive(Debug, Default)]
pub(super) struct Crash {
    pub(super) at: Time,
    pub(super) suspected_at: Option<Time>,
    /// Whether some node suspected it or considered it dead before it crashed.
    pub(super) was_suspected: bool,
    /// The nodes that considered it dead before it crashed.
    pub(super) already_dead_for: NodeSet,
    /// When each other observer first declared the node dead, or [`NEVER`].
    declared_dead_at: Vec<Time>,
    /// Whether an observer did not consider the crashed node dead at the end.
    pub(super) is_missed: bool,
}

impl Crash {
    pub(super) fn new(at: Time) -> Self {
        Self { at, ..Self::default() }
    }

    pub(super) fn record_declaration(&mut self, observer: NodeId, at: Time) {
        if self.already_dead_for.contains(observer) {
            return;
        }
        if self.declared_dead_at.len() <= observer.index() {
            self.declared_dead_at.resize(observer.index() + 1, NEVER);
        }
        let first = &mut self.declared_dead_at[observer.index()];
        *first = at.min(*first);
    }

    pub(super) fn is_declared_by(&self, observer: NodeId) -> bool {
        self.already_dead_for.contains(observer)
            || self.declared_dead_at.get(observer.index()).is_some_and(|&at| at != NEVER)
    }

    /// Whether no observer had anything left to notice, given how many are still awaited.
    pub(super) fn was_dead_for_all(&self, awaited: usize) -> bool {
        self.already_dead_for.count() > 0
            && awaited == 0
            && !self.is_missed
            && self.declarations().next().is_none()
    }

    /// The observers that have declared the crashed node dead, and when.
    pub(super) fn declarations(&self) -> impl Iterator<Item = (NodeId, Time)> {
        (0..).map(NodeId).zip(self.declared_dead_at.iter().copied()).filter(|&(_, at)| at != NEVER)
    }

    /// When the last observer noticed, given how many have yet to. A detection doesn't count if the observer later
    /// reverted it.
    pub(super) fn detected_at(&self, awaited: usize) -> Option<Time> {
        if awaited > 0 || self.is_missed { None } else { self.declarations().map(|(_, at)| at).max() }
    }
}

/// The samples of all detection latencies.
#[derive(Clone, Debug, Default)]
pub(crate) struct DetectionLatencies {
    first_suspect: CensoredHistogram,
    first_dead: CensoredHistogram,
    all_dead: CensoredHistogram,
    per_observer: CensoredHistogram,
    listed: EvenSample<CrashRecord>,
    /// The crashes that were offered to that list.
    crash_count: u64,
}

impl DetectionLatencies {
    /// Adds a crash that `awaited` observers still hadn't noticed after `waited`, and returns its sample of `detection`.
    pub(super) fn add(&mut self, crash: &Crash, awaited: usize, waited: Duration) -> Duration {
        let first_dead_at = crash.declarations().map(|(_, at)| at).min();
        match crash.suspected_at {
            _ if crash.was_suspected => {}
            Some(at) => self.first_suspect.record_observed(at - crash.at),
            None if first_dead_at.is_none() && awaited > 0 => self.first_suspect.record_censored(waited),
            // Some detectors declare nodes dead without suspecting them first.
            None => {}
        }
        match first_dead_at {
            _ if crash.already_dead_for.count() > 0 => {}
            Some(at) => self.first_dead.record_observed(at - crash.at),
            None if awaited > 0 => self.first_dead.record_censored(waited),
            None => {}
        }

        for (_, at) in crash.declarations() {
            self.per_observer.record_observed(at - crash.at);
        }
        for _ in 0..awaited {
            self.per_observer.record_censored(waited);
        }

        if let Some(at) = crash.detected_at(awaited) {
            self.all_dead.record_observed(at - crash.at);
            return at - crash.at;
        }
        // If every observer went down first, detection could have taken any time.
        let lower_bound = if awaited > 0 || crash.is_missed { waited } else { Duration::ZERO };
        self.all_dead.record_censored(lower_bound);
        lower_bound
    }

    pub(super) fn list(&mut self, crash: CrashRecord) {
        self.crash_count += 1;
        self.listed.add(self.crash_count, crash);
        self.listed.limit(MAX_LISTED_SAMPLES);
    }

    pub(super) fn report(self, run: &mut Run) {
        run.recording.crashes = self.listed.values().copied().collect();
        run.recording.crashes.sort_by_key(|crash| (crash.at_us, crash.node));
        run.set_distribution(metric::FIRST_SUSPECT, self.first_suspect);
        run.set_distribution(metric::FIRST_DEAD, self.first_dead);
        run.set_distribution(metric::DETECTION, self.all_dead);
        run.set_distribution(metric::DETECTION_PER_OBSERVER, self.per_observer);
    }
}
