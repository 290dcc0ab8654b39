//! A find in words and as files.

use std::time::Duration;

use rumormill_harness::Error;
use rumormill_metrics::{Anomaly, VariantResult};
use rumormill_protocol::{DriverFailureKind, units};
use rumormill_scenario::Scenario;
use serde::{Deserialize, Serialize};

use crate::{
    Invariant, RequiredWrites,
    case::TestCase,
    describe,
    evidence::{SEEDS, ViolationRate},
    runner::{RunId, Seeds, TestedRun, TrialRunner},
};

/// A sentence also names the longest false positive if it exceeds the median by this factor.
const OUTLIER_FACTOR: u64 = 4;

/// Faults that break an invariant.
#[derive(Clone, Debug)]
pub struct Finding {
    /// The invariant.
    pub invariant: Invariant,
    /// The fault and its consequence, as a sentence.
    pub description: String,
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
    written: RequiredWrites,
}

/// How often a fault with this duration broke an invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurationRate {
    /// The duration of the fault.
    pub duration: Duration,
    /// The number of runs that broke the invariant.
    pub hits: u64,
    /// The number of all runs.
    pub runs: u64,
}

/// The broken invariant in the kept run of a find. The record lies beside the result, and tells `explain` its subject.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedFinding {
    /// The name of the invariant.
    pub invariant: String,
    /// The fault and its consequence, as a sentence.
    pub description: String,
    /// The anomaly of the result that shows it. `None` if no single event breaks the invariant.
    pub anomaly: Option<Anomaly>,
}

impl SavedFinding {
    /// The name of the file.
    pub const NAME: &str = "finding.json";

    /// The record for a run that has these writes.
    pub(crate) fn new(
        invariant: &Invariant,
        description: &str,
        run: &VariantResult,
        written: RequiredWrites,
    ) -> Self {
        let anomaly = invariant.anomaly(run, written).cloned();
        Self { invariant: invariant.name(), description: description.to_owned(), anomaly }
    }

    /// The text of the file.
    pub fn json(&self) -> String {
        format!("{:#}\n", serde_json::json!(self))
    }
}

impl Finding {
    /// The record of the find, for the result of its scenario.
    pub fn to_saved(&self, run: &VariantResult) -> SavedFinding {
        SavedFinding::new(&self.invariant, &self.description, run, self.written)
    }
}

/// An attempt with a run that broke an invariant.
#[derive(Clone)]
pub(crate) struct Counterexample {
    pub(crate) invariant: usize,
    pub(crate) case: TestCase,
}

impl Counterexample {
    /// The attempt and its consequence. The rate follows if enough seeds have measured it.
    pub(crate) fn description(&self, runner: &TrialRunner<'_>) -> Result<String, Error> {
        let statement = self.statement(runner)?;
        Ok(match runner.hits(&self.case, self.invariant, Seeds::Rate) {
            ViolationRate { runs: ..SEEDS, .. } => format!("{statement}."),
            ViolationRate { hits: 0, runs } => {
                format!("{statement}. This is rare: none of {runs} new seeds repeats it.")
            }
            ViolationRate { hits, runs } => format!("{statement}: {hits} of {runs} seeds."),
        })
    }

    /// The attempt and its consequence, without a full stop.
    fn statement(&self, runner: &TrialRunner<'_>) -> Result<String, Error> {
        let invariant = &runner.invariants[self.invariant];
        let mut case = self.case.clone();
        let mut consequence = invariant.describe_violation(&case);
        if let Some(failure) = self.failing_runs(runner).next().and_then(|(_, run)| run.failure.as_ref()) {
            consequence = match &failure.kind {
                DriverFailureKind::Crash(Some(status)) => format!("the library crashes ({status})"),
                DriverFailureKind::Hang => "the library hangs".to_owned(),
                _ => "the process of the library ends".to_owned(),
            };
            // Events after the failure are no part of its cause.
            let warm_up = case.scenario(runner.base, &runner.traits)?.phases.warm_up;
            let at = Duration::from_nanos(failure.at.nanos()).saturating_sub(warm_up);
            case.checks = case.checks_until(at, &runner.traits);
        }
        if matches!(invariant, Invariant::NoFalsePositives) {
            let times_us = self.failing_runs(runner).map(|(_, run)| run.false_positive_us).collect();
            consequence += &describe_durations(times_us);
        }
        Ok(describe::sentence(&case, invariant, &consequence, &runner.special))
    }

    /// The runs that broke the invariant. Those of the rate come first.
    fn failing_runs<'a>(
        &'a self,
        runner: &'a TrialRunner<'_>,
    ) -> impl Iterator<Item = (RunId, &'a TestedRun)> {
        let runs = Seeds::ALL.into_iter().flat_map(|seeds| runner.runs(&self.case, seeds));
        runs.filter(|(_, run)| run.violated[self.invariant])
    }

    /// The proven find, with other faults that break the same invariant.
    pub(crate) fn to_finding(&self, runner: &TrialRunner<'_>, others: &[TestCase]) -> Result<Finding, Error> {
        let mut finding = self.describe(runner, self.description(runner)?)?;
        for case in self.case.durations() {
            let first = runner.runs(&case, Seeds::Rate).take(SEEDS as usize);
            let ViolationRate { hits, runs } = first.map(|(_, run)| run.violated[self.invariant]).collect();
            if runs == SEEDS
                && let Some(duration) = case.faults.first().and_then(|fault| fault.duration)
            {
                finding.durations.push(DurationRate { duration, hits, runs });
            }
        }
        for other in others {
            finding.others.push(describe::condition(other, &finding.invariant, &runner.special));
        }
        Ok(finding)
    }

    /// A broken run whose cause is not proven.
    pub(crate) fn to_failing_run(&self, runner: &TrialRunner<'_>) -> Result<Finding, Error> {
        let consequence = runner.invariants[self.invariant].describe_violation(&self.case);
        let faults = describe::describe_faults(&self.case, &runner.special);
        self.describe(
            runner,
            format!("In this run, {consequence}. Its faults are not proven to be the cause: {faults}."),
        )
    }

    fn describe(&self, runner: &TrialRunner<'_>, description: String) -> Result<Finding, Error> {
        let (id, run) = self.failing_runs(runner).next().expect("a counterexample has a broken run");
        let mut builder = self.case.builder(runner.base, &runner.traits)?;
        let first = builder.clone().finish()?;
        builder.set(&format!("seed={}", first.seed_of_repetition(id.repetition())))?;
        // Without this key, `run` could choose a longer warm-up.
        builder.set(&format!("phases.warm_up={}", humantime::format_duration(first.phases.warm_up)))?;
        Ok(Finding {
            invariant: runner.invariants[self.invariant].clone(),
            durations: Vec::new(),
            others: Vec::new(),
            file: format!("# {description}\n{}", builder.to_toml()),
            scenario: builder.finish()?,
            failure: run.failure.as_ref().map(|failure| failure.message.clone()),
            written: self.case.written(&runner.traits),
            description,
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
