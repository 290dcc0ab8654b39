//! Repeats the run with changes, and asks each time whether the anomaly is still there.

use std::{ops::Range, sync::Arc, time::Instant};

use rumormill_harness::{Change, Error, Interrupted, Progress, Variant, max_parallel_runs, parallel_map};
use rumormill_metrics::{Anomaly, VariantResult, statistics::fisher};

use crate::{
    Subject,
    incident::{Incident, SimilarIncident},
    proof::Frequency,
    trace::{RecordedRun, Trace, TracedProgress},
};

/// If all similar runs have the anomaly, this number of them confirms that a message matters.
const CONFIRMING_RUNS: usize = 4;
/// The growing numbers of seeds for a significance test. One seed is not enough, because removing a fault changes the
/// random choices of a run.
const SEEDS: [u64; 5] = [5, 10, 20, 40, 80];
/// A difference needs a p-value below this level. The level is low, because the test is repeated for each entry of
/// [`SEEDS`].
const SIGNIFICANCE_LEVEL: f64 = 0.02;
/// From this number of seeds on, a test ends if the change has not made the trouble rarer.
const SEEDS_TO_GIVE_UP: u64 = 20;

pub(crate) struct Trials<'a> {
    variant: Variant,
    anomaly: &'a Anomaly,
    incident: Incident<'a>,
    limit: TrialLimit,
    threads: usize,
    /// Losses of messages that do not prevent the anomaly.
    similar: Vec<Change>,
    /// The trouble of runs with other seeds.
    baseline_outcomes: Vec<SimilarIncident>,
    /// Whether the time was too short for a run.
    pub(crate) is_out_of_time: bool,
}

impl<'a> Trials<'a> {
    pub(crate) fn new(
        variant: Variant,
        anomaly: &'a Anomaly,
        incident: Incident<'a>,
        until: Instant,
        interrupted: Interrupted,
    ) -> Self {
        let limit = TrialLimit { until, interrupted, death: None };
        let similar = Vec::new();
        let baseline = Vec::new();
        let threads = max_parallel_runs(variant.memory_bytes());
        Self {
            variant,
            anomaly,
            incident,
            limit,
            threads,
            similar,
            baseline_outcomes: baseline,
            is_out_of_time: false,
        }
    }

    /// Finds similar runs, each with one of these unrelated changes. Returns how many of them still have the anomaly.
    pub(crate) fn find_similar_runs(&mut self, others: Vec<Change>) -> Result<usize, Error> {
        let prevented = self.find_preventing(others.clone(), |other| vec![other.clone()])?;
        self.similar = others.into_iter().filter(|other| !prevented.contains(other)).collect();
        let same = self.similar.len();
        if prevented.is_empty() {
            self.similar.truncate(CONFIRMING_RUNS);
        }
        Ok(same)
    }

    /// The candidates whose changes prevent the anomaly.
    pub(crate) fn find_preventing<T>(
        &mut self,
        candidates: Vec<T>,
        change: impl Fn(&T) -> Vec<Change>,
    ) -> Result<Vec<T>, Error> {
        let changes: Vec<_> = candidates.iter().map(change).collect();
        let runs = parallel_map(self.threads, candidates.len(), |number| self.prevents(&changes[number]));
        let prevented = self.collect_outcomes(runs)?;
        Ok(candidates
            .into_iter()
            .zip(prevented)
            .filter(|(_, prevented)| *prevented == Some(true))
            .map(|(candidate, _)| candidate)
            .collect())
    }

    /// The candidates whose changes also prevent the anomaly in similar runs.
    pub(crate) fn confirm<T>(
        &mut self,
        candidates: Vec<T>,
        change: impl Fn(&T) -> Vec<Change>,
    ) -> Result<Vec<T>, Error> {
        let mut confirmed = candidates;
        for other in self.similar.clone() {
            confirmed = self
                .find_preventing(confirmed, |candidate| [change(candidate), vec![other.clone()]].concat())?;
        }
        Ok(confirmed)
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
            let is_rarer = with.0 * without.1 > without.0 * with.1;
            if fisher(with, without) < SIGNIFICANCE_LEVEL {
                return Ok(is_rarer);
            }
            if seeds >= SEEDS_TO_GIVE_UP && !is_rarer && with.0 > 0 {
                break;
            }
        }
        Ok(false)
    }

    /// How often the other seeds that were tested have trouble of the same kind.
    pub(crate) fn seeds(&self) -> Frequency {
        let hits = self.baseline_outcomes.iter().filter(|run| run.has_kind).count();
        Frequency { hits, runs: self.baseline_outcomes.len() }
    }

    /// The trouble of the run with changes, for each of these other seeds.
    fn test_seeds(&mut self, changes: &[Change], seeds: Range<u64>) -> Result<Vec<SimilarIncident>, Error> {
        let seeds: Vec<u64> = seeds.collect();
        let incident = self.incident.with_changes(changes);
        let runs = parallel_map(self.threads, seeds.len(), |number| {
            let mut variant = self.variant.changed(changes);
            variant.scenario.run.seed = variant.scenario.run.seed.wrapping_add(seeds[number] + 1);
            let run = self.repeat(&variant, &self.trace(&variant), self.limit.clone())?;
            Ok(run.map(|(recording, metrics)| incident.similar_incident(&recording, &metrics)))
        });
        Ok(self.collect_outcomes(runs)?.into_iter().flatten().collect())
    }

    /// The answers of these runs. `None` if a run did not finish.
    fn collect_outcomes<T>(&mut self, runs: Vec<Result<Option<T>, Error>>) -> Result<Vec<Option<T>>, Error> {
        let runs = runs.into_iter().collect::<Result<Vec<_>, Error>>()?;
        self.is_out_of_time |= runs.iter().any(Option::is_none);
        Ok(runs)
    }

    /// Whether these changes prevent the anomaly. `None` if the time was too short.
    fn prevents(&self, changes: &[Change]) -> Result<Option<bool>, Error> {
        let variant = self.variant.changed(changes);
        let trace = self.trace(&variant);
        // Stop the run as soon as the same false positive happens again.
        let stops_early = self.anomaly.kind.is_death() && self.incident.scope.is_whole();
        let limit = TrialLimit { death: stops_early.then(|| Arc::clone(&trace)), ..self.limit.clone() };
        Ok(match self.repeat(&variant, &trace, limit)? {
            Some((recording, metrics)) => {
                Some(self.incident.with_changes(changes).is_prevented(&recording, &metrics))
            }
            None => (stops_early && trace.has_death()).then_some(false),
        })
    }

    fn trace(&self, variant: &Variant) -> Arc<Trace> {
        Arc::new(Trace::without_packets(&Subject::Anomaly(self.anomaly.clone()), &variant.scenario))
    }

    /// Runs a changed variant. `None` if the limit ends it.
    fn repeat(
        &self,
        variant: &Variant,
        trace: &Arc<Trace>,
        mut limit: TrialLimit,
    ) -> Result<Option<(RecordedRun, VariantResult)>, Error> {
        if limit.interrupted() {
            return Ok(None);
        }
        let mut traced_progress = TracedProgress { progress: &mut limit, trace };
        let metrics = trace.watch(&variant.with_threads(1)).measure(&mut traced_progress)?.variant;
        if metrics.verdict.unfinished {
            return Ok(None);
        }
        Ok(Some((trace.to_recorded_run(&variant.scenario), metrics)))
    }
}

/// The number of runs with a similar anomaly, and the number of all runs.
fn hits(runs: &[SimilarIncident]) -> (u64, u64) {
    (runs.iter().filter(|run| run.is_similar).count() as u64, runs.len() as u64)
}

/// Ends a run when the time is over, after an interruption, or after the false positive that is looked for.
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
