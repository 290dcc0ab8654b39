//! The result of a command as plain data. A run, a comparison and a sweep differ only in their number of
//! rows.

mod aggregate;
mod bottleneck;
mod builder;
mod cost;
mod differences;
mod drift;
mod health;
mod hub;
mod invocation;
mod load;
mod parameter;
mod point;
mod report;
mod samples;
mod setup;

use itertools::Itertools;
use rumormill_scenario::FaultKind;
use serde::{Deserialize, Serialize};

use self::builder::stems;
use crate::{
    Check, Conditions, Diagnostic, Evidence, Metric, Metrics, NotChecked, StageResult, Threshold,
    ThresholdResult, Verdict, VerdictStatus, Warning, merge_warnings, metric,
};

pub use self::{
    bottleneck::*, builder::*, cost::*, differences::*, hub::*, invocation::*, load::*, parameter::*,
    point::*, report::*, samples::*, setup::*,
};

/// The content of `summary.json`. Numbers are in base units: bytes, seconds and fractions from 0 to 1.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Summary {
    /// The version of this format.
    pub schema_version: u32,
    /// When, how and where the command ran.
    #[serde(flatten)]
    pub invocation: Invocation,
    /// The scenario's name.
    pub scenario: String,
    /// Whether rows were simulated because full-state gossip would be too slow on that many real nodes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_simulated_by_default: bool,
    /// The worst status of any row.
    pub status: Status,
    /// The cost, which the title, the headline, each row's `relative` and the search for the cheapest row compare.
    pub ratio_metric: RatioMetric,
    /// The main ratio, if the result has a single point and both rows are fit for comparison.
    pub headline: Option<Headline>,
    /// What a `diff` concluded, which depends on runs that are saved elsewhere.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conclusion: Option<String>,
    /// The outcome of each threshold.
    pub thresholds: Vec<ThresholdResult>,
    /// Present if this is a sweep of `node.*` keys, and every row has a threshold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cheapest_passing: Option<CheapestPassing>,
    /// The warnings of all runs, one per code.
    pub warnings: Vec<Warning>,
    /// What the rows are.
    #[serde(flatten)]
    pub kind: SummaryKind,
    /// One row per variant and sweep point, or per step of a load test.
    pub rows: Vec<Row>,
    /// Every planned run, including those that haven't finished.
    pub runs: Vec<RunEntry>,
}

/// What the rows of a summary are.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", content = "load", rename_all = "lowercase", from = "SavedKind")]
pub enum SummaryKind {
    /// The variants and sweep points of `run` or `compare`.
    #[default]
    Runs,
    /// The two sides of a `diff`, whose runs are saved elsewhere.
    Diff,
    /// The steps of `load`. Only its outcomes, one per variant and sweep point, decide the status.
    Load(Vec<LoadResult>),
}

/// Makes `kind` optional like the other fields, which serde can't do for a tag.
#[derive(Deserialize)]
struct SavedKind {
    kind: Option<String>,
    load: Option<Vec<LoadResult>>,
}

impl From<SavedKind> for SummaryKind {
    fn from(SavedKind { kind, load }: SavedKind) -> Self {
        match (kind.as_deref(), load) {
            (_, Some(tests)) if !tests.is_empty() => Self::Load(tests),
            (Some("diff"), _) => Self::Diff,
            _ => Self::Runs,
        }
    }
}

/// The traffic of one variant as a multiple of another's, with the workload that determines it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Headline {
    /// The numerator's variant.
    pub subject: String,
    /// The denominator's variant.
    pub baseline: String,
    /// The quotient of their costs.
    pub ratio: f64,
    /// The fraction of state that changes per second.
    pub changed_fraction_per_second: f64,
}

/// The outcome of a search for the best settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheapestPassing {
    /// The name of the row with the lowest [cost](RatioMetric) that passes its thresholds and [is healthy](Row::is_healthy).
    /// `None` if there is none.
    pub row: Option<String>,
}

/// One variant at one sweep point, aggregated over its seeds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Row {
    /// The name of the strategy, protocol, program or backend.
    pub variant: String,
    /// The values of the swept parameters.
    pub point: Point,
    /// `INVALID` or `STOPPED` if any run is, and otherwise the outcome of the row's thresholds.
    pub status: Status,
    /// The codes of all problems of its runs, including those that [`Summary::warnings`] attributes to another.
    pub warnings: Vec<String>,
    /// What was measured, or `None` if no run produced a result.
    pub conditions: Option<Conditions>,
    /// The inputs, or `None` if no run produced a result.
    pub setup: Option<Setup>,
    /// The sample counts, summed over the runs.
    pub samples: Samples,
    /// The [`Summary::ratio_metric`] as a multiple of the baseline row's.
    pub relative: Option<f64>,
    /// Whether values repeat so often that its traffic is far too low.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub repeats_values: bool,
    /// Every named metric that the runs have.
    #[serde(flatten)]
    pub metrics: Metrics,
    /// Why the replicas of some run weren't compared at the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_checked: Option<NotChecked>,
    /// What a load test measured this row for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<LoadStep>,
    /// The stages of the first seed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub stages: Vec<StageResult>,
    /// When backends are compared, the first seed's differences from the last backend.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<Difference>,
}

/// One variant at one sweep point with one seed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunEntry {
    /// The subdirectory with its `result.json`.
    pub directory: String,
    /// The variant of its row.
    pub variant: String,
    /// The point of its row.
    pub point: Point,
    /// The 1-based repetition number.
    pub repetition: u64,
    /// The seed.
    pub seed: u64,
    /// The hash of all events, if the run was simulated.
    pub event_hash: Option<String>,
    /// Whether the metrics can be trusted, or `None` if the run has no result.
    pub verdict: Option<VerdictStatus>,
    /// Its warnings, starting with those that make it invalid.
    pub warnings: Vec<Diagnostic>,
    /// The nodes and moments behind its peaks and errors.
    #[serde(skip_serializing_if = "Evidence::is_empty")]
    pub evidence: Evidence,
    /// The metrics that are columns of `runs.csv`.
    #[serde(flatten)]
    pub metrics: Metrics,
}

impl Summary {
    /// The name of the file.
    pub const FILE: &str = "summary.json";
    /// Incremented whenever a field is renamed, removed or changes its unit.
    pub const SCHEMA_VERSION: u32 = 5;

    /// Collects rows of other summaries, each with its runs, which take on its name. The warnings are those of these runs.
    pub fn of_rows<'a>(rows: impl IntoIterator<Item = (Row, Vec<&'a RunEntry>)>) -> Self {
        let (rows, runs): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
        let mut summary = Self { schema_version: Self::SCHEMA_VERSION, rows, ..Self::default() };
        let mut verdicts = Vec::new();
        for ((row, stem), runs) in summary.rows.iter().zip(summary.file_stems()).zip(runs) {
            for run in runs.into_iter().sorted_by_key(|run| run.repetition) {
                verdicts.push((row.name(), Verdict { warnings: run.warnings.clone(), ..Verdict::default() }));
                summary.runs.push(RunEntry {
                    directory: format!("{stem}-r{}", run.repetition),
                    variant: row.variant.clone(),
                    point: row.point.clone(),
                    ..run.clone()
                });
            }
        }
        summary.warnings =
            merge_warnings(&Vec::from_iter(verdicts.iter().map(|(name, own)| (name.clone(), own))));
        summary
    }

    /// Whether the rows have more than one point, or are the steps of a load test.
    pub fn is_sweep(&self) -> bool {
        self.is_load_test() || self.rows.iter().any(|row| row.point != self.rows[0].point)
    }

    /// Whether the rows are the steps of a load test.
    pub const fn is_load_test(&self) -> bool {
        matches!(self.kind, SummaryKind::Load(_))
    }

    /// Whether its report shows the histograms of each row. Those of a large sweep could take gigabytes.
    pub fn shows_histograms(&self) -> bool {
        const MAX_ROWS: usize = 16;
        !self.is_load_test() && (!self.is_sweep() || self.rows.len() <= MAX_ROWS)
    }

    /// Whether any row has this metric.
    pub fn has(&self, metric: Metric) -> bool {
        self.rows.iter().any(|row| row.metrics.get(metric).is_some())
    }

    /// Whether the scenario's faults crash nodes, which makes detection its main result. The crash round that
    /// follows a healthy run doesn't count.
    pub fn has_crashes(&self) -> bool {
        self.conditions()
            .iter()
            .any(|cluster| cluster.has_long_restarts || cluster.faults.contains_key(FaultKind::Crash.name()))
    }

    /// The one time that it shows for the recovery from faults. Results of method 1 only timed the membership.
    pub fn recovery_metric(&self) -> Metric {
        if self.has(metric::BACK_TO_NORMAL) { metric::BACK_TO_NORMAL } else { metric::RECOVERY }
    }

    /// Whether the scenario has faults, churn, stages or a trace.
    pub fn changes_over_time(&self) -> bool {
        self.conditions().iter().any(|cluster| !cluster.faults.is_empty() || cluster.trace.is_some())
            || self.rows.iter().any(|row| !row.stages.is_empty())
    }

    /// The rows whose errors count: those with a result, except for load steps that overloaded the cluster.
    pub fn checked_rows(&self) -> Vec<&Row> {
        let is_checked = |row: &&Row| match &row.step {
            Some(step) => step.has_passed() && step.belongs_to_search(step.test),
            None => row.conditions.is_some(),
        };
        self.rows.iter().filter(is_checked).collect()
    }

    /// The thresholds that a row failed, each with its check.
    pub fn failed_checks(&self, row: &Row) -> impl Iterator<Item = (&Threshold, &Check)> {
        let name = row.name();
        let has_failed = row.status == Status::Fail;
        self.thresholds.iter().filter(move |result| has_failed && !result.passed).filter_map(move |result| {
            let check = result.checks.iter().find(|check| !check.passed && check.row == name)?;
            Some((result.parsed()?, check))
        })
    }

    /// Whether a row failed a threshold on this metric.
    pub fn has_failed(&self, row: &Row, metric: Metric) -> bool {
        self.failed_checks(row).any(|(threshold, _)| threshold.metric() == metric)
    }

    /// Whether conclusions may be drawn from its valid rows. A sweep may push some rows beyond what can be measured.
    pub fn is_conclusive(&self) -> bool {
        self.status.is_valid()
            || self.kind == SummaryKind::Runs
                && self.is_sweep()
                && self.rows.iter().any(|row| row.status.is_valid())
                && self.runs.iter().all(|run| run.status() != Status::Stopped)
    }

    /// Whether a row is the [cheapest that passes](Self::cheapest_passing).
    pub fn is_cheapest(&self, row: &Row) -> bool {
        self.cheapest_passing.as_ref().is_some_and(|best| best.row == Some(row.name()))
            && self.is_conclusive()
    }

    /// The runs of a row, ordered by seed.
    pub fn runs_of(&self, row: &Row) -> Vec<&RunEntry> {
        let own = self.runs.iter().filter(|run| run.variant == row.variant && run.point == row.point);
        own.sorted_by_key(|run| run.seed).collect()
    }

    /// The run of a row with the highest value of a listed metric, or the earliest of several.
    pub fn worst_run(&self, row: &Row, metric: Metric) -> Option<&RunEntry> {
        self.extreme_run(row, metric, true)
    }

    /// Like [`worst_run`](Self::worst_run), or with the lowest value unless `is_highest`.
    pub fn extreme_run(&self, row: &Row, metric: Metric, is_highest: bool) -> Option<&RunEntry> {
        let own = self.runs.iter().filter(|run| run.variant == row.variant && run.point == row.point);
        let sign = if is_highest { -1.0 } else { 1.0 };
        let measured = own.filter_map(|run| Some((run, sign * run.metrics.number(metric)?)));
        measured.min_by(|(_, left), (_, right)| left.total_cmp(right)).map(|(run, _)| run)
    }

    /// Names a row by its values of these parameters, and by its variant if the rows have several.
    pub fn row_label(&self, row: &Row, parameters: &[Parameter]) -> String {
        let mut words: Vec<_> = parameters.iter().map(|parameter| parameter.phrase(&row.point)).collect();
        if words.is_empty() || self.rows.iter().any(|other| other.variant != row.variant) {
            words.insert(0, row.variant.clone());
        }
        words.join(", ")
    }

    /// Whether some point has several variants.
    pub fn has_variants(&self) -> bool {
        let has_peer = |row: &Row| {
            self.rows.iter().any(|other| other.variant != row.variant && other.point.agrees_with(&row.point))
        };
        self.rows.iter().any(has_peer)
    }

    /// The swept keys.
    pub fn parameters(&self) -> Vec<Parameter> {
        let mut parameters = match &self.kind {
            SummaryKind::Load(tests) => Parameter::varied_by(tests.iter().map(|test| &test.point)),
            SummaryKind::Runs | SummaryKind::Diff => {
                Parameter::varied_by(self.rows.iter().map(|row| &row.point))
            }
        };
        for Parameter { key, unit, .. } in &mut parameters {
            *unit =
                unit.or_else(|| self.rows.iter().find_map(|row| row.cluster()?.node_units.get(key).copied()));
        }
        parameters
    }

    /// The row that answers for each variant and sweep point. In a load test, it is the step at the reported rate.
    pub fn reported_rows(&self) -> Vec<(&Point, &Row)> {
        match &self.kind {
            SummaryKind::Load(tests) => {
                tests.iter().filter_map(|test| Some((&test.point, self.reported_step(test)?))).collect()
            }
            SummaryKind::Runs | SummaryKind::Diff => self.rows.iter().map(|row| (&row.point, row)).collect(),
        }
    }

    /// The conditions of each [reported row](Self::reported_rows).
    pub fn conditions(&self) -> Vec<&Conditions> {
        self.reported_rows().into_iter().filter_map(|(_, row)| row.cluster()).collect()
    }

    /// The outcomes of a load test. Empty for the other kinds.
    pub fn load_tests(&self) -> &[LoadResult] {
        if let SummaryKind::Load(tests) = &self.kind { tests } else { &[] }
    }

    /// The user's absolute thresholds, for charts and tables that show their metrics.
    pub fn parsed_thresholds(&self) -> Vec<Threshold> {
        let all =
            self.thresholds.iter().filter(|result| !result.is_implied).filter_map(ThresholdResult::parsed);
        all.filter(|threshold| !threshold.is_change()).cloned().collect()
    }

    /// The prefix of each row's run directories and histogram files.
    pub fn file_stems(&self) -> Vec<String> {
        stems(self.rows.iter().map(Row::name))
    }
}

impl Row {
    /// The sync strategy, if the protocol offers a choice.
    pub fn strategy(&self) -> Option<&str> {
        self.setup.as_ref()?.strategy.as_deref()
    }

    /// Whether one of its stages is a spike of writes.
    pub fn has_spike(&self) -> bool {
        self.stages.iter().any(|stage| stage.is_spike)
    }

    /// Whether its nodes replicate state, rather than only broadcasting events.
    pub fn has_state(&self) -> bool {
        self.cluster().is_some_and(|cluster| cluster.workload.state_bytes_per_node.is_some())
    }

    /// The name by which warnings and thresholds refer to the row, such as `delta nodes=100`.
    pub fn name(&self) -> String {
        self.point.row_name(&self.variant)
    }

    /// What was measured, or `None` if no run produced a result.
    pub fn cluster(&self) -> Option<&Conditions> {
        self.conditions.as_ref()
    }
}

impl RunEntry {
    /// `OK`, `STOPPED` or `INVALID`. Thresholds apply to rows, not runs.
    pub fn status(&self) -> Status {
        match self.verdict {
            Some(VerdictStatus::Valid) => Status::Ok,
            Some(VerdictStatus::Stopped) => Status::Stopped,
            None if self.warnings.iter().all(|warning| !warning.invalidates) => Status::Stopped,
            _ => Status::Invalid,
        }
    }
}

/// Ordered so that the status of a whole is the maximum of its parts.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display,
)]
#[serde(rename_all = "UPPERCASE")]
#[display(rename_all = "UPPERCASE")]
pub enum Status {
    /// The result is valid and has no thresholds.
    #[default]
    Ok,
    /// The result is valid and passes all thresholds.
    Pass,
    /// The result is valid and fails a threshold.
    Fail,
    /// The command ended early. What it measured is valid, but passes no threshold.
    Stopped,
    /// A run failed, lacks data or was distorted by an overloaded machine.
    Invalid,
}

impl Status {
    /// Whether the result is complete and valid, so that conclusions may be drawn from it.
    pub fn is_valid(self) -> bool {
        self < Self::Stopped
    }

    /// `PASS` or `FAIL`.
    pub const fn from_passed(passed: bool) -> Self {
        if passed { Self::Pass } else { Self::Fail }
    }
}
