use std::collections::{BTreeMap, BTreeSet};

use rumormill_metrics::{
    Family, Level, Limit, LimitResult, Metric, Remark, ReplicationResult, RunResult, VariantResult,
    VerdictStatus, metrics,
};
use rumormill_protocol::Unit;
use rumormill_scenario::Clock;
use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};

use crate::{Conditions, parameter::settings};

/// The content of `index.json`, which describes the runs in a directory. The other files beside it are
/// created from it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Index {
    /// Name of the scenario.
    pub scenario: String,
    /// Number of repetitions per cell.
    pub repetitions: u64,
    /// All planned runs, in the order of execution.
    pub runs: Vec<IndexEntry>,
    /// The paths of metrics with a limit. The table shows them too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub limited: Vec<String>,
    /// The facts that all finished runs have in common.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conditions: Option<Conditions>,
    /// The answer of `diff`, whose runs lie in other directories. Other studies have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diff_answer: Option<String>,
}

/// One run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexEntry {
    /// Directory of the run, relative to the index.
    pub directory: String,
    /// The settings that identify the cell, such as `cluster.nodes=100, node.fanout=3`. Empty without a
    /// matrix.
    pub cell: String,
    /// The settings of `cell` as keys and values.
    pub values: BTreeMap<String, Value>,
    /// Number of the repetition, from 1.
    pub repetition: u64,
    /// Seed of the run.
    pub seed: u64,
    /// Whether the scenario changes no key of `[node]`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_default_settings: bool,
    /// Verdict of the run. `None` until it has finished.
    pub verdict: Option<VerdictStatus>,
    /// The warnings that the run measured something other than what was asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub setup_warnings: Vec<Remark>,
    /// The variants of the run. Empty until it has finished.
    pub variants: Vec<VariantOutline>,
}

/// The main metrics of a variant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VariantOutline {
    /// Name of the variant.
    pub name: String,
    /// The sync strategy, if the protocol offers a choice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication: Option<ReplicationResult>,
    /// Verdict of the variant.
    pub verdict: VerdictStatus,
    /// Whether the verdict is `saturated`, but the bytes are valid.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_times: bool,
    /// The delay of the machine, if it is the only reason of the verdict. It spoils only short times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine_delay_us: Option<u64>,
    /// The largest error of a time between two hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_uncertainty_us: Option<u64>,
    /// The clock of real nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Clock>,
    /// Whether the nodes are rumormill's model of another implementation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_model: bool,
    /// A sentence that says what the model of a protocol or of QUIC leaves out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leaves_out: Option<String>,
    /// The metrics, by their paths in a variant of `result.json`. Times include events that had not happened
    /// when the run ended.
    pub metrics: BTreeMap<String, Number>,
    /// The metrics that are lower bounds, because the run ended first.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub bounds: BTreeSet<String>,
    /// The standard errors that the run estimates itself. Its 95 % confidence interval reaches 1.96 times as far.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub errors: BTreeMap<String, Number>,
    /// The limits of `--require`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<LimitResult>,
}

impl Index {
    /// File name of the index.
    pub const NAME: &str = "index.json";
    /// File name of the report of all runs.
    pub const PAGE: &str = "index.html";
    /// File name of the table for the terminal.
    pub(crate) const SUMMARY: &str = "summary.txt";
    /// File name of the table with the metrics of each run.
    pub(crate) const RUNS: &str = "metrics.csv";
    /// File name of the table with confidence intervals.
    pub(crate) const INTERVALS: &str = "intervals.csv";

    /// The study that consists of one run.
    pub(crate) fn of_result(result: &RunResult) -> Self {
        let limits = result.variants.iter().flat_map(|variant| &variant.limits);
        let mut index = Self {
            scenario: result.scenario.clone(),
            repetitions: 1,
            runs: vec![IndexEntry::new(String::new(), String::new(), 1, result.seed)],
            limited: limits
                .filter_map(|result| Some(Limit::parse(&result.limit, false).ok()?.metric().path.clone()))
                .collect(),
            ..Self::default()
        };
        index.add(0, result);
        index
    }

    /// Adds the result of the run at this position, with its intervals and conditions.
    pub fn add(&mut self, position: usize, result: &RunResult) {
        let limited: Vec<_> = self.limited.iter().filter_map(|path| Metric::find(path)).collect();
        let run = &mut self.runs[position];
        run.finish_with(result, &limited);
        for (outline, variant) in run.variants.iter_mut().zip(&result.variants) {
            let errors = variant
                .intervals
                .iter()
                .filter_map(|(path, interval)| Some((path.clone(), Number::from_f64(interval.error())?)));
            outline.errors.extend(errors);
        }
        let conditions = Conditions::of_result(result);
        match &mut self.conditions {
            Some(common) => common.narrow(&conditions),
            None => self.conditions = Some(conditions),
        }
    }

    /// The keys of the matrix.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.runs.iter().take(1).flat_map(IndexEntry::cell_settings).map(|(key, _)| key)
    }

    /// The index as JSON.
    ///
    /// # Panics
    /// Never, because an index contains only plain data.
    pub fn json(&self) -> String {
        serde_json::to_string_pretty(self).expect("an index is plain data") + "\n"
    }

    /// Whether the runs are epidemics, which have no cluster.
    pub fn is_epidemic(&self) -> bool {
        metrics().iter().any(|metric| metric.family == Family::Epidemic && self.has(metric))
    }

    /// Whether all runs are repetitions of one scenario, without a matrix.
    pub fn has_one_scenario(&self) -> bool {
        self.runs.first().is_some_and(|run| run.cell.is_empty())
    }

    /// Whether a finished run has this metric.
    pub fn has(&self, metric: &Metric) -> bool {
        let mut outlines = self.runs.iter().flat_map(|run| &run.variants);
        outlines.any(|outline| outline.metrics.contains_key(&metric.path))
    }

    /// The clock of real nodes. All runs have the same one.
    pub(crate) fn clock(&self) -> Option<Clock> {
        self.runs.iter().flat_map(|run| &run.variants).find_map(|outline| outline.clock)
    }

    /// The sentences that say what the runs leave out: one for the clock, and one for each model.
    pub(crate) fn omissions(&self) -> BTreeSet<&str> {
        let outlines = self.runs.iter().flat_map(|run| &run.variants);
        outlines
            .filter_map(|outline| outline.leaves_out.as_deref())
            .chain(self.clock().map(crate::clock::meaning))
            .collect()
    }

    /// One line per code of the runs' setup warnings, with the text from the first run that has it.
    pub(crate) fn warning_lines(&self) -> Vec<String> {
        let mut lines = BTreeMap::new();
        for run in &self.runs {
            for Remark { code, text } in &run.setup_warnings {
                lines.entry(code).or_insert_with(|| {
                    let has_it =
                        |run: &&IndexEntry| run.setup_warnings.iter().any(|warning| warning.code == *code);
                    let count = self.runs.iter().filter(has_it).count();
                    let example = if run.cell.is_empty() {
                        String::new()
                    } else {
                        format!(", first with {}", run.cell)
                    };
                    format!("Warning ({code}) in {count} of {} runs{example}: {text}", self.runs.len())
                });
            }
        }
        lines.into_values().collect()
    }

    /// The metrics of at least this level. Epidemics and clusters have different metrics.
    pub(crate) fn metrics(&self, least: Level) -> impl Iterator<Item = &'static Metric> {
        let is_epidemic = self.is_epidemic();
        let all = metrics().iter().filter(move |metric| metric.level >= least);
        all.filter(move |metric| (metric.family == Family::Epidemic) == is_epidemic)
    }
}

impl IndexEntry {
    /// A run that has not started.
    pub fn new(directory: String, cell: String, repetition: u64, seed: u64) -> Self {
        let mut values = BTreeMap::new();
        for (key, text) in settings(&cell) {
            let value = serde_json::from_str(text).map_or_else(|_| text.into(), Value::Number);
            values.insert(key.to_owned(), value);
        }
        Self {
            directory,
            cell,
            values,
            repetition,
            seed,
            has_default_settings: false,
            verdict: None,
            setup_warnings: Vec::new(),
            variants: Vec::new(),
        }
    }

    /// Adds the metrics of a finished run, and others.
    pub fn finish_with(&mut self, result: &RunResult, others: &[Metric]) {
        let mut listed: Vec<_> = metrics().iter().filter(|metric| metric.level >= Level::Listed).collect();
        listed.extend(others);
        self.has_default_settings = result
            .changed_settings
            .as_ref()
            .is_some_and(|changed| !changed.iter().any(|setting| setting.starts_with("node.")));
        self.verdict = Some(result.verdict.status);
        self.setup_warnings =
            result.verdict.warnings.iter().filter(|warning| warning.is_about_setup()).cloned().collect();
        self.variants = result.variants.iter().map(|variant| outline(variant, &listed)).collect();
    }

    /// The settings that identify the cell, as keys and values.
    pub fn cell_settings(&self) -> impl Iterator<Item = (&str, &str)> {
        settings(&self.cell)
    }
}

fn outline(variant: &VariantResult, metrics: &[&Metric]) -> VariantOutline {
    let mut shown = BTreeMap::new();
    let mut bounds = BTreeSet::new();
    let mut errors = BTreeMap::new();
    for metric in metrics {
        let Some(measured) = metric.get(variant) else { continue };
        // Counts and times are whole numbers in result.json.
        let number = match metric.unit {
            Unit::Count | Unit::Micros | Unit::Bytes => Some(Number::from(measured.value as u64)),
            _ => Number::from_f64(measured.value),
        };
        shown.extend(number.map(|number| (metric.path.clone(), number)));
        if measured.is_bound {
            bounds.insert(metric.path.clone());
        }
        let error = metric.error_of_repetitions(variant).and_then(Number::from_f64);
        errors.extend(error.map(|error| (metric.path.clone(), error)));
    }
    VariantOutline {
        name: variant.name.clone(),
        replication: variant.replication.clone(),
        verdict: variant.verdict.status,
        only_times: variant.verdict.only_times,
        machine_delay_us: variant.verdict.machine_delay_us,
        time_uncertainty_us: variant.fleet.as_ref().map(|fleet| fleet.time_uncertainty_us),
        clock: variant.clock,
        is_model: variant.follows.is_some() && !variant.is_library(),
        leaves_out: variant.leaves_out.clone(),
        metrics: shown,
        bounds,
        errors,
        limits: variant.limits.clone(),
    }
}

impl VariantOutline {
    /// Whether the value of a metric describes the protocol.
    pub(crate) fn trusts(&self, metric: &Metric) -> bool {
        if let Some(error_us) = self.time_uncertainty_us
            && self
                .metric_value(&metric.path)
                .is_some_and(|value| metric.is_below_clock_error(value, error_us))
        {
            return false;
        }
        match self.machine_delay_us {
            Some(delay_us) => {
                !self.metric_value(&metric.path).is_some_and(|value| metric.is_delayed(value, delay_us))
            }
            None => metric.basis.is_valid(self.verdict, self.only_times),
        }
    }

    /// The metric with this path.
    pub(crate) fn metric_value(&self, path: &str) -> Option<f64> {
        self.metrics.get(path)?.as_f64()
    }
}
