//! Reruns a simulation with changes and checks whether the anomaly persists.
//!
//! An anomaly is a misbehavior reported in a result, such as a false positive or an undelivered write.

use std::{ops::Range, sync::Arc, time::Instant};

use rumormill_harness::{Change, Error, Interrupted, Progress, Variant, max_parallel_runs, parallel_map};
use rumormill_metrics::{Anomaly, VariantResult, statistics::fisher};

use crate::{
    Subject,
    incident::{Incident, SimilarIncident},
    proof::Frequency,
    trace::{RecordedRun, Trace, TracedProgress},
};

/// The number of similar runs used for confirmation when all of them have the anomaly.
const CONFIRMING_RUNS: usize = 4;
/// The increasing sample sizes of the sequential significance test. One seed is not enough, because removing
/// a fault changes a run's random choices.
const SEEDS: [u64; 5] = [5, 10, 20, 40, 80];
/// Stricter than the usual 0.05, because the test is repeated for each entry of [`SEEDS`].
const SIGNIFICANCE_LEVEL: f64 = 0.02;
/// The sample size from which a test stops early if the change hasn't made the anomaly rarer.
const SEEDS_TO_GIVE_UP: u64 = 20;

pub(crate) struct RerunTester<'a> {
    variant: Variant,
    anomaly: &'a Anomaly,
    incident: Incident<'a>,
    limit: TrialLimit,
    threads: usize,
    /// Unrelated message losses that leave the anomaly intact.
    similar: Vec<Change>,
    /// The outcomes of unchanged runs with other seeds.
    baseline_outcomes: Vec<SimilarIncident>,
    /// Whether any run was cut short.
    pub(crate) is_out_of_time: bool,
}

impl<'a> RerunTester<'a> {
    pub(crate) fn new(
        variant: Variant,
        anomaly: &'a Anomaly,
        incident: Incident<'a>,
        until: Instant,
        interrupted: Interrupted,
    ) -> Self {
        let limit = TrialLimit { until, interrupted, watched: None };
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

    /// Finds similar runs, each with one of these unrelated changes. Returns how many of them still have the
    /// anomaly.
    pub(crate) fn find_similar_runs(&mut self, others: Vec<Change>) -> Result<usize, Error> {
        let prevented = self.find_preventing_changes(others.clone(), |other| vec![other.clone()])?;
        self.similar = others.into_iter().filter(|other| !prevented.contains(other)).collect();
        let same = self.similar.len();
        if prevented.is_empty() {
            self.similar.truncate(CONFIRMING_RUNS);
        }
        Ok(same)
    }

    /// The candidates whose changes prevent the anomaly.
    pub(crate) fn find_preventing_changes<T>(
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
            confirmed = self.find_preventing_changes(confirmed, |candidate| {
                [change(candidate), vec![other.clone()]].concat()
            })?;
        }
        Ok(confirmed)
    }

    /// Whether `change` makes similar anomalies significantly rarer across other seeds (Fisher's exact test).
    pub(crate) fn is_rarer_with_change(&mut self, change: &Change) -> Result<bool, Error> {
        let changes = std::slice::from_ref(change);
        let mut changed = Vec::new();
        for seeds in SEEDS {
            let baseline = self.test_seeds(&[], self.baseline_outcomes.len() as u64..seeds)?;
            self.baseline_outcomes.extend(baseline);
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

    /// How many of the other seeds tested so far have the same kind of anomaly.
    pub(crate) fn seeds(&self) -> Frequency {
        let hits = self.baseline_outcomes.iter().filter(|run| run.has_same_anomaly_kind).count();
        Frequency { hits, runs: self.baseline_outcomes.len() }
    }

    /// Runs the changed variant once per seed offset, skipping runs that don't finish.
    fn test_seeds(&mut self, changes: &[Change], seeds: Range<u64>) -> Result<Vec<SimilarIncident>, Error> {
        let seeds: Vec<u64> = seeds.collect();
        let incident = self.incident.with_changes(changes);
        let runs = parallel_map(self.threads, seeds.len(), |number| {
            let mut variant = self.variant.with_changes(changes);
            variant.scenario.run.seed = variant.scenario.run.seed.wrapping_add(seeds[number] + 1);
            let run = self.rerun(&variant, &self.trace(&variant), self.limit.clone())?;
            Ok(run.map(|(recording, metrics)| incident.similar_incident(&recording, &metrics)))
        });
        Ok(self.collect_outcomes(runs)?.into_iter().flatten().collect())
    }

    /// Propagates the first error, and notes whether any run was cut short (`None`).
    fn collect_outcomes<T>(&mut self, runs: Vec<Result<Option<T>, Error>>) -> Result<Vec<Option<T>>, Error> {
        let runs = runs.into_iter().collect::<Result<Vec<_>, Error>>()?;
        self.is_out_of_time |= runs.iter().any(Option::is_none);
        Ok(runs)
    }

    /// Whether these changes prevent the anomaly. `None` if time ran out.
    fn prevents(&self, changes: &[Change]) -> Result<Option<bool>, Error> {
        let variant = self.variant.with_changes(changes);
        let trace = self.trace(&variant);

        // Stop the run as soon as the same false positive happens again.
        let stops_early = self.anomaly.kind.is_declared_dead() && self.incident.scope.covers_all();
        let limit = TrialLimit { watched: stops_early.then(|| Arc::clone(&trace)), ..self.limit.clone() };
        Ok(match self.rerun(&variant, &trace, limit)? {
            Some((recording, metrics)) => {
                Some(self.incident.with_changes(changes).is_prevented(&recording, &metrics))
            }
            None => (stops_early && trace.has_false_positive()).then_some(false),
        })
    }

    fn trace(&self, variant: &Variant) -> Arc<Trace> {
        Arc::new(Trace::without_packets(&Subject::Anomaly(self.anomaly.clone()), &variant.scenario))
    }

    /// Runs a changed variant. `None` if `limit` stops it early.
    fn rerun(
        &self,
        variant: &Variant,
        trace: &Arc<Trace>,
        mut limit: TrialLimit,
    ) -> Result<Option<(RecordedRun, VariantResult)>, Error> {
        if limit.interrupted() {
            return Ok(None);
        }

        let mut traced_progress = TracedProgress { progress: &mut limit, trace };
        let metrics = trace.attach_to(&variant.with_threads(1)).measure(&mut traced_progress)?.variant;
        if metrics.verdict.unfinished {
            return Ok(None);
        }
        Ok(Some((trace.to_recorded_run(&variant.scenario), metrics)))
    }
}

/// Returns the number of runs with a similar anomaly, and the total.
fn hits(runs: &[SimilarIncident]) -> (u64, u64) {
    (runs.iter().filter(|run| run.is_similar).count() as u64, runs.len() as u64)
}

/// Stops a run at the deadline, on interruption, or once the watched trace records a false positive.
#[derive(Clone)]
struct TrialLimit {
    until: Instant,
    interrupted: Interrupted,
    watched: Option<Arc<Trace>>,
}

impl Progress for TrialLimit {
    fn reports_interrupted_runs(&self) -> bool {
        false
    }

    fn interrupted(&self) -> bool {
        let has_false_positive = self.watched.as_ref().is_some_and(|trace| trace.has_false_positive());
        has_false_positive || Instant::now() >= self.until || (self.interrupted)()
    }
}
