//! Repeats the run with changes, and asks each time whether the anomaly is still there.

use std::{ops::Range, sync::Arc};

use rumormill_harness::{Change, Error, Interrupted, Progress, Variant, parallel_map, room_for};
use rumormill_metrics::{Anomaly, statistics::fisher};
use web_time::Instant;

use crate::{
    Subject,
    proof::Frequency,
    trace::{Noted, Trace},
    trouble::Trouble,
};

/// If all similar runs have the anomaly, this number of them confirms that a message matters.
const CONFIRMING_RUNS: usize = 4;
/// A run without a fault has other random choices. So it is compared with this number of other seeds, until chance is excluded.
const SEEDS: [u64; 3] = [5, 10, 20];
/// The probability of chance above which a difference proves nothing.
const SIGNIFICANCE_LEVEL: f64 = 0.05;

pub(crate) struct Trials<'a> {
    variant: Variant,
    anomaly: &'a Anomaly,
    trouble: Trouble<'a>,
    limit: TrialLimit,
    threads: usize,
    /// Losses of messages that do not prevent the anomaly.
    similar: Vec<Change>,
    /// For other seeds, whether the run has a similar anomaly.
    baseline_outcomes: Vec<bool>,
    /// Whether the time was too short for a run.
    pub(crate) is_short: bool,
}

impl<'a> Trials<'a> {
    pub(crate) fn new(
        variant: Variant,
        anomaly: &'a Anomaly,
        trouble: Trouble<'a>,
        until: Instant,
        interrupted: Interrupted,
    ) -> Self {
        let limit = TrialLimit { until, interrupted, death: None };
        let similar = Vec::new();
        let baseline = Vec::new();
        let threads = room_for(variant.backend.memory_needed(&variant));
        Self {
            variant,
            anomaly,
            trouble,
            limit,
            threads,
            similar,
            baseline_outcomes: baseline,
            is_short: false,
        }
    }

    /// Finds similar runs: each has one of these changes, which have nothing to do with the anomaly. Returns how many have it too.
    pub(crate) fn find_similar_runs(&mut self, others: Vec<Change>) -> Result<usize, Error> {
        let prevented = self.find_preventing(others.clone(), |other| vec![other.clone()])?;
        self.similar = others.into_iter().filter(|other| !prevented.contains(other)).collect();
        let same = self.similar.len();
        if prevented.is_empty() {
            self.similar.truncate(CONFIRMING_RUNS);
        }
        Ok(same)
    }

    /// Those of these things whose changes prevent the anomaly.
    pub(crate) fn find_preventing<T>(
        &mut self,
        all: Vec<T>,
        change: impl Fn(&T) -> Vec<Change>,
    ) -> Result<Vec<T>, Error> {
        let changes: Vec<_> = all.iter().map(change).collect();
        let runs = parallel_map(self.threads, all.len(), |number| self.repeat(&changes[number], 0));
        let prevented = self.collect_outcomes(runs)?;
        Ok(all
            .into_iter()
            .zip(prevented)
            .filter(|(_, prevented)| *prevented == Some(true))
            .map(|(candidate, _)| candidate)
            .collect())
    }

    /// Those of these things whose small changes also prevent the anomaly in similar runs.
    pub(crate) fn confirm<T>(
        &mut self,
        all: Vec<T>,
        change: impl Fn(&T) -> Vec<Change>,
    ) -> Result<Vec<T>, Error> {
        let mut sure = all;
        for other in self.similar.clone() {
            sure =
                self.find_preventing(sure, |candidate| [change(candidate), vec![other.clone()]].concat())?;
        }
        Ok(sure)
    }

    /// Runs other seeds with and without this large change. Returns whether the change makes similar trouble rarer.
    pub(crate) fn test_without(&mut self, change: &Change) -> Result<bool, Error> {
        let changes = std::slice::from_ref(change);
        let mut changed = Vec::new();
        for seeds in SEEDS {
            let usual = self.test_seeds(&[], self.baseline_outcomes.len() as u64..seeds)?;
            self.baseline_outcomes.extend(usual);
            changed.extend(self.test_seeds(changes, changed.len() as u64..seeds)?);
            let with = hits(&self.baseline_outcomes);
            let without = hits(&changed);
            if fisher(with, without) < SIGNIFICANCE_LEVEL {
                return Ok(with.0 * without.1 > without.0 * with.1);
            }
        }
        // Rare trouble that a cluster without faults never has belongs to its only fault.
        let is_only = self.variant.scenario.plan.faults.len() == 1 && matches!(change, Change::Fault { .. });
        Ok(is_only && !self.is_short && !changed.contains(&true))
    }

    /// How often the other seeds that were tested have similar trouble.
    pub(crate) fn seeds(&self) -> Frequency {
        let (same, all) = hits(&self.baseline_outcomes);
        Frequency { hits: same as usize, runs: all as usize }
    }

    /// For each of these other seeds, whether the run with changes has a similar anomaly.
    fn test_seeds(&mut self, changes: &[Change], seeds: Range<u64>) -> Result<Vec<bool>, Error> {
        let seeds: Vec<u64> = seeds.collect();
        let runs = parallel_map(self.threads, seeds.len(), |number| self.repeat(changes, seeds[number] + 1));
        Ok(self.collect_outcomes(runs)?.into_iter().flatten().collect())
    }

    /// The answers of these runs. `None` if a run did not finish.
    fn collect_outcomes(
        &mut self,
        runs: Vec<Result<Option<bool>, Error>>,
    ) -> Result<Vec<Option<bool>>, Error> {
        let runs = runs.into_iter().collect::<Result<Vec<_>, Error>>()?;
        self.is_short |= runs.contains(&None);
        Ok(runs)
    }

    /// Repeats the run with changes. Returns whether they prevent the anomaly, or, with another seed than 0, whether there is a similar anomaly.
    /// `None` if the time was too short.
    fn repeat(&self, changes: &[Change], seed: u64) -> Result<Option<bool>, Error> {
        if self.limit.interrupted() {
            return Ok(None);
        }
        let mut variant = self.variant.changed(changes);
        variant.scenario.run.seed = variant.scenario.run.seed.wrapping_add(seed);
        let variant = variant.on_one_thread();
        let trace =
            Arc::new(Trace::without_packets(&Subject::Anomaly(self.anomaly.clone()), &variant.scenario));
        // With the original seed, stop the run as soon as the same false death happens again.
        let death = (self.anomaly.kind.is_death() && seed == 0).then(|| Arc::clone(&trace));
        let mut limit = TrialLimit { death: death.clone(), ..self.limit.clone() };
        let mut noted = Noted { progress: &mut limit, trace: &trace };
        let metrics = trace.watch(&variant).measure(&mut noted)?.variant;
        if death.is_some_and(|trace| trace.has_death()) {
            return Ok(Some(false));
        }
        if metrics.verdict.unfinished {
            return Ok(None);
        }
        let seen = trace.to_recorded_run(&variant.scenario);
        let trouble = self.trouble.with_changes(changes);
        Ok(Some(match seed {
            0 => trouble.is_prevented(&seen, &metrics),
            _ => trouble.is_similar(&seen, &metrics),
        }))
    }
}

/// The number of runs with the anomaly, and of all.
fn hits(runs: &[bool]) -> (u64, u64) {
    (runs.iter().filter(|run| **run).count() as u64, runs.len() as u64)
}

/// Ends a run when the time is over, after an interruption, or after the false death that is looked for.
#[derive(Clone)]
struct TrialLimit {
    until: Instant,
    interrupted: Interrupted,
    death: Option<Arc<Trace>>,
}

impl Progress for TrialLimit {
    fn interrupted(&self) -> bool {
        let has_death = self.death.as_ref().is_some_and(|trace| trace.has_death());
        has_death || Instant::now() >= self.until || (self.interrupted)()
    }
}
