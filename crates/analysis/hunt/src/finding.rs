//! Findings, their descriptions, and the files that reproduce them.
//!
//! A finding is a set of injected faults that was shown to violate an invariant.

use std::time::Duration;

use rumormill_protocol::{Error, RuntimeFailureKind};
use rumormill_results::{Anomaly, Run, units};
use rumormill_scenario::{Case, key};

use crate::{
    Invariant, RequiredWrites,
    case::TestCase,
    describe,
    evidence::{SEEDS, ViolationRate},
    runner::{RunId, RunPurpose, TestedRun, TrialRunner, library_failure},
};

/// The longest false positive is mentioned if it exceeds the median by this factor.
const OUTLIER_FACTOR: u64 = 4;

/// A set of faults that violates an invariant.
#[derive(Clone, Debug)]
pub struct Finding {
    /// The violated invariant.
    pub invariant: Invariant,
    /// The fault and its consequence, as a sentence.
    pub description: String,
    /// The violation rate for each fault duration that was measured. Only a single fault has its duration
    /// varied.
    pub durations: Vec<DurationRate>,
    /// Other faults that violate the same invariant, such as `one node is offline for 8 s`.
    pub others: Vec<String>,
    /// A scenario and seed that reproduce the violation.
    pub scenario: Case,
    /// The same scenario as minimal TOML.
    pub file: String,
    /// The error message if the library crashed or hung, in which case the run has no result.
    pub failure: Option<String>,
    required_writes: RequiredWrites,
}

/// How often a fault of a given duration violated an invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurationRate {
    /// The duration of the fault.
    pub duration: Duration,
    /// The number of runs with a violation.
    pub violations: u64,
    /// The total number of runs.
    pub runs: u64,
}

impl Finding {
    /// The anomaly that demonstrates the violation, given the result of running
    /// [`scenario`](Self::scenario). `None` if no single event does.
    pub fn anomaly<'a>(&self, run: &'a Run) -> Option<&'a Anomaly> {
        self.invariant.anomaly(run, self.required_writes)
    }
}

/// A test case with at least one run that violated an invariant.
#[derive(Clone)]
pub(crate) struct Counterexample {
    pub(crate) invariant: usize,
    pub(crate) case: TestCase,
}

impl Counterexample {
    /// Describes the case and its consequence, including the violation rate once it has been measured.
    pub(crate) fn description(&self, runner: &TrialRunner<'_>) -> Result<String, Error> {
        let statement = self.statement(runner)?;
        Ok(match runner.violation_rate(&self.case, self.invariant, RunPurpose::Rate) {
            ViolationRate { runs: ..SEEDS, .. } => format!("{statement}."),
            ViolationRate { violations: 0, runs } => {
                format!("{statement}. This is rare: none of {runs} new seeds reproduced it.")
            }
            ViolationRate { violations, runs } => format!("{statement} ({violations} of {runs} seeds)."),
        })
    }

    /// Describes the case and its consequence, without a final period.
    fn statement(&self, runner: &TrialRunner<'_>) -> Result<String, Error> {
        let invariant = &runner.invariants[self.invariant];
        let mut case = self.case.clone();
        let mut consequence = invariant.describe_violation(&case);

        if let Some(failure) =
            self.failing_runs(runner).next().and_then(|(_, run)| library_failure(run.failure.as_ref()?))
        {
            consequence = match &failure.kind {
                RuntimeFailureKind::Crash(Some(status)) => format!("the library crashes ({status})"),
                RuntimeFailureKind::Hang => "the library hangs".to_owned(),
                _ => "the library process exits".to_owned(),
            };
            // Checks scheduled after the failure can't have caused it.
            let warm_up = case.scenario(runner.base, &runner.subject)?.phases.warm_up;
            let at = Duration::from_nanos(failure.at.nanos()).saturating_sub(warm_up);
            case.checks = case.checks_until(at, &runner.subject);
        }

        if matches!(invariant, Invariant::NoFalsePositives) {
            let times_us = self.failing_runs(runner).map(|(_, run)| run.false_positive_us).collect();
            consequence += &describe_durations(times_us);
        }

        Ok(describe::sentence(&case, invariant, &consequence, &runner.special_nodes))
    }

    /// The runs that violated the invariant, starting with those of [`RunPurpose::Rate`].
    fn failing_runs<'a>(
        &'a self,
        runner: &'a TrialRunner<'_>,
    ) -> impl Iterator<Item = (RunId, &'a TestedRun)> {
        let runs = RunPurpose::ALL.into_iter().flat_map(|purpose| runner.runs(&self.case, purpose));
        runs.filter(|(_, run)| run.violated[self.invariant])
    }

    /// Builds a proven finding. `others` are further cases that violate the same invariant.
    pub(crate) fn to_finding(&self, runner: &TrialRunner<'_>, others: &[TestCase]) -> Result<Finding, Error> {
        let mut finding = self.describe(runner, self.description(runner)?)?;
        for case in self.case.durations() {
            let first = runner.runs(&case, RunPurpose::Rate).take(SEEDS as usize);
            let ViolationRate { violations, runs } =
                first.map(|(_, run)| run.violated[self.invariant]).collect();
            if runs == SEEDS
                && let Some(duration) = case.faults.first().and_then(|fault| fault.duration)
            {
                finding.durations.push(DurationRate { duration, violations, runs });
            }
        }

        for other in others {
            finding.others.push(describe::condition(other, &finding.invariant, &runner.special_nodes));
        }
        Ok(finding)
    }

    /// Describes a failing run whose cause is unproven.
    pub(crate) fn to_failing_run(&self, runner: &TrialRunner<'_>) -> Result<Finding, Error> {
        let consequence = runner.invariants[self.invariant].describe_violation(&self.case);
        let faults = describe::describe_faults(&self.case, &runner.special_nodes);
        self.describe(
            runner,
            format!("In this run, {consequence}. Its faults are not proven to be the cause: {faults}."),
        )
    }

    fn describe(&self, runner: &TrialRunner<'_>, description: String) -> Result<Finding, Error> {
        let (id, run) = self.failing_runs(runner).next().expect("a counterexample has a failing run");
        let mut builder = self.case.builder(runner.base, &runner.subject)?;
        let first = builder.clone().finish()?;
        builder.assign(key::SEED, first.seed_of_repetition(id.repetition()))?;

        Ok(Finding {
            invariant: runner.invariants[self.invariant].clone(),
            durations: Vec::new(),
            others: Vec::new(),
            file: format!("# {description}\n{}", builder.to_toml()),
            scenario: builder.finish()?,
            failure: run.failure.as_ref().map(|failure| failure.message.clone()),
            required_writes: self.case.required_writes(&runner.subject),
            description,
        })
    }
}

/// Summarizes how long false positives lasted across runs. Each one lasts until the last reachable node
/// corrects its view, and the faulty node may do so long after the healthy ones.
fn describe_durations(mut times_us: Vec<u64>) -> String {
    times_us.sort_unstable();
    let Some(&longest_us) = times_us.last() else { return String::new() };
    let median_us = times_us[times_us.len() / 2];
    let mut text = format!(" for about {}", units::duration_us(median_us));
    if longest_us > OUTLIER_FACTOR * median_us {
        text += &format!(" (up to {} in the worst run)", units::duration_us(longest_us));
    }
    text
}
