//! A find in words and as files.

use std::time::Duration;

use rumormill_harness::Error;
use rumormill_metrics::{Anomaly, VariantResult};
use rumormill_protocol::{DriverFailureKind, units};
use rumormill_scenario::Scenario;
use serde::{Deserialize, Serialize};

use crate::{
    Invariant, Written,
    attempt::Attempt,
    evidence::{BreakRate, SEEDS},
    laboratory::{Laboratory, RunId, Seeds, TestedRun},
    words,
};

/// A sentence also names the longest false positive if it exceeds the median by this factor.
const OUTLIER_FACTOR: u64 = 4;

/// Faults that break an invariant.
#[derive(Clone, Debug)]
pub struct Find {
    /// The invariant.
    pub invariant: Invariant,
    /// The fault and its consequence, as a sentence.
    pub sentence: String,
    /// The number of runs with other durations of the fault that broke the invariant. Empty if there are several faults.
    pub durations: Vec<DurationRate>,
    /// Other faults that break the same invariant, such as `one node stands still for 8 s`.
    pub others: Vec<String>,
    /// A run that breaks the invariant.
    pub scenario: Scenario,
    /// The scenario as a short file.
    pub file: String,
    /// If the library crashes or hangs, the error of this run, which has no result.
    pub failure: Option<String>,
    written: Written,
}

/// How often a fault with this duration broke an invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurationRate {
    /// The duration of the fault.
    pub lasts: Duration,
    /// The number of runs that broke the invariant.
    pub hits: u64,
    /// The number of all runs.
    pub runs: u64,
}

/// The broken invariant in the kept run of a find. The record lies beside the result, and tells `explain` its subject.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeptFind {
    /// The name of the invariant.
    pub invariant: String,
    /// The fault and its consequence, as a sentence.
    pub description: String,
    /// The anomaly of the result that shows it. `None` if no single event breaks the invariant.
    pub anomaly: Option<Anomaly>,
}

impl KeptFind {
    /// The name of the file.
    pub const NAME: &str = "find.json";

    /// The record for a run that has these writes.
    pub(crate) fn new(invariant: &Invariant, sentence: &str, run: &VariantResult, written: Written) -> Self {
        let anomaly = invariant.anomaly(run, written).cloned();
        Self { invariant: invariant.name(), description: sentence.to_owned(), anomaly }
    }

    /// The text of the file.
    pub fn json(&self) -> String {
        format!("{:#}\n", serde_json::json!(self))
    }
}

impl Find {
    /// The record of the find, for the result of its scenario.
    pub fn kept(&self, run: &VariantResult) -> KeptFind {
        KeptFind::new(&self.invariant, &self.sentence, run, self.written)
    }
}

/// An attempt with a run that broke an invariant.
#[derive(Clone)]
pub(crate) struct Counterexample {
    pub(crate) invariant: usize,
    pub(crate) attempt: Attempt,
}

impl Counterexample {
    /// The attempt and its consequence. The rate follows if enough seeds have measured it.
    pub(crate) fn sentence(&self, laboratory: &Laboratory<'_>) -> Result<String, Error> {
        let statement = self.statement(laboratory)?;
        Ok(match laboratory.hits(&self.attempt, self.invariant, Seeds::Rate) {
            BreakRate { runs: ..SEEDS, .. } => format!("{statement}."),
            BreakRate { hits: 0, runs } => {
                format!("{statement}. This is rare: none of {runs} new seeds repeats it.")
            }
            BreakRate { hits, runs } => format!("{statement}: {hits} of {runs} seeds."),
        })
    }

    /// The attempt and its consequence, without a full stop.
    fn statement(&self, laboratory: &Laboratory<'_>) -> Result<String, Error> {
        let invariant = &laboratory.invariants[self.invariant];
        let mut attempt = self.attempt.clone();
        let mut consequence = invariant.describe_violation(&attempt);
        if let Some(failure) = self.broken_runs(laboratory).next().and_then(|(_, run)| run.failure.as_ref()) {
            consequence = match &failure.kind {
                DriverFailureKind::Crash(Some(status)) => format!("the library crashes ({status})"),
                DriverFailureKind::Hang => "the library hangs".to_owned(),
                _ => "the process of the library ends".to_owned(),
            };
            // Events after the failure are no part of its cause.
            let warm_up = attempt.scenario(laboratory.base, &laboratory.traits)?.phases.warm_up;
            let at = Duration::from_nanos(failure.at.nanos()).saturating_sub(warm_up);
            attempt.checks = attempt.checks_until(at, &laboratory.traits);
        }
        if matches!(invariant, Invariant::NoFalsePositives) {
            let times_us = self.broken_runs(laboratory).map(|(_, run)| run.false_positive_us).collect();
            consequence += &describe_durations(times_us);
        }
        Ok(words::sentence(&attempt, invariant, &consequence, &laboratory.special))
    }

    /// The runs that broke the invariant. Those of the rate come first.
    fn broken_runs<'a>(
        &'a self,
        laboratory: &'a Laboratory<'_>,
    ) -> impl Iterator<Item = (RunId, &'a TestedRun)> {
        let runs = Seeds::ALL.into_iter().flat_map(|seeds| laboratory.runs(&self.attempt, seeds));
        runs.filter(|(_, run)| run.broken[self.invariant])
    }

    /// The proven find, with other faults that break the same invariant.
    pub(crate) fn to_find(&self, laboratory: &Laboratory<'_>, others: &[Attempt]) -> Result<Find, Error> {
        let mut find = self.describe(laboratory, self.sentence(laboratory)?)?;
        for attempt in self.attempt.durations() {
            let first = laboratory.runs(&attempt, Seeds::Rate).take(SEEDS as usize);
            let BreakRate { hits, runs } = first.map(|(_, run)| run.broken[self.invariant]).collect();
            if runs == SEEDS
                && let Some(lasts) = attempt.faults.first().and_then(|fault| fault.lasts)
            {
                find.durations.push(DurationRate { lasts, hits, runs });
            }
        }
        for other in others {
            find.others.push(words::condition(other, &find.invariant, &laboratory.special));
        }
        Ok(find)
    }

    /// A broken run whose cause is not proven.
    pub(crate) fn to_broken_run(&self, laboratory: &Laboratory<'_>) -> Result<Find, Error> {
        let consequence = laboratory.invariants[self.invariant].describe_violation(&self.attempt);
        let faults = words::describe_faults(&self.attempt, &laboratory.special);
        self.describe(
            laboratory,
            format!("In this run, {consequence}. Its faults are not proven to be the cause: {faults}."),
        )
    }

    fn describe(&self, laboratory: &Laboratory<'_>, sentence: String) -> Result<Find, Error> {
        let (id, run) = self.broken_runs(laboratory).next().expect("a counterexample has a broken run");
        let mut builder = self.attempt.builder(laboratory.base, &laboratory.traits)?;
        let first = builder.clone().finish()?;
        builder.set(&format!("seed={}", first.seed_of_repetition(id.repetition())))?;
        // Without this key, `run` could choose a longer warm-up.
        builder.set(&format!("phases.warm_up={}", humantime::format_duration(first.phases.warm_up)))?;
        Ok(Find {
            invariant: laboratory.invariants[self.invariant].clone(),
            durations: Vec::new(),
            others: Vec::new(),
            file: format!("# {sentence}\n{}", builder.to_toml()),
            scenario: builder.finish()?,
            failure: run.failure.as_ref().map(|failure| failure.sentence.clone()),
            written: self.attempt.written(&laboratory.traits),
            sentence,
        })
    }
}

/// How long the false positives of several runs last. Each time ends when the last node in reach corrects its mistake.
/// This can be the node with the fault, long after the healthy ones.
fn describe_durations(mut times_us: Vec<u64>) -> String {
    times_us.sort_unstable();
    let Some(&longest_us) = times_us.last() else { return String::new() };
    let median_us = times_us[times_us.len() / 2];
    let mut text = format!(" for about {}", units::duration_us(median_us));
    if longest_us > OUTLIER_FACTOR * median_us {
        text += &format!(" (in the worst run, some node believes it for {})", units::duration_us(longest_us));
    }
    text
}
