//! The result of a load test, and its texts, charts and files.

mod chart;
mod page;
mod summary;
mod table;

use std::fmt;

use rumormill_metrics::{Environment, LimitResult};
use rumormill_protocol::units;
use rumormill_report::{Conditions, Export, Header, PAGE, chart::slide};
use rumormill_scenario::BackendKind;
use serde::{Deserialize, Serialize};

use crate::cause::{Bottleneck, Cause};

/// The result of a load test, which is the content of `load.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LoadResult {
    /// Name and version of the program that made it.
    pub tool: String,
    /// Name of the scenario.
    pub scenario: String,
    /// Seed of the cluster.
    pub seed: u64,
    /// The facts that all cells have in common.
    #[serde(default)]
    pub conditions: Conditions,
    /// Number of nodes, in the first cell.
    pub nodes: u64,
    /// Size of each written value in bytes, in the first cell.
    pub write_bytes: u64,
    /// The limits that each step has to keep, as the user wrote them.
    pub limits: Vec<String>,
    /// The settings that differ from the defaults, without the rate of writes.
    pub changed_settings: Vec<String>,
    /// Sentences about the whole test, such as default values that decide its answer.
    pub notes: Vec<String>,
    /// Whether each variant has its answer. An interrupted test has only its finished steps.
    pub finished: bool,
    /// The variants of each cell, in the requested order.
    pub variants: Vec<VariantLoad>,
    /// The machine and the program that made it.
    pub environment: Environment,
}

/// The load test of one protocol with one set of settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct VariantLoad {
    /// Name of the variant.
    pub name: String,
    /// The values of the lists, such as `cluster.nodes=100`. Missing without lists.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub cell: String,
    /// The limits of the sustained rate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<LimitResult>,
    /// Backend in which the nodes ran.
    pub backend: BackendKind,
    /// A rate that holds, a little below the edge. 0 if no rate does.
    pub sustained_writes_per_second: f64,
    /// The range in which the cluster breaks, in writes per second. No step broke up to the first rate, and no long
    /// step was kept from the second on. Missing if the test found no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub breaks_between: Option<[f64; 2]>,
    /// Whether long steps kept the limits at the sustained rate: one in real time, and three seeds in virtual time.
    pub confirmed: bool,
    /// The kind of `cause`.
    pub limited_by: Bottleneck,
    /// The reason why the lowest broken step broke, with its evidence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The answer in words.
    pub answer: String,
    /// Further findings, such as a spoiled step.
    pub notes: Vec<String>,
    /// The steps in the order of time.
    pub steps: Vec<LoadStep>,
    /// The runs that prove the cause in virtual time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub probes: Vec<Probe>,
}

/// A repetition of the lowest broken step with more of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Probe {
    /// The resource.
    pub relief: Relief,
    /// The scheduled writes per second in the whole cluster.
    pub offered_per_second: f64,
    /// Whether the cluster kept up, and kept the limits of latency.
    pub kept: bool,
    /// The median time until all nodes had a write.
    pub convergence_p50_us: u64,
}

/// Twice as much of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Relief {
    /// All links have twice their rate.
    Link,
    /// A packet needs half its CPU time.
    Cpu,
}

impl fmt::Display for Relief {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(if *self == Self::Link { "twice the link" } else { "half the CPU time" })
    }
}

/// One rate of a load test. Shares range from 0 to 1.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LoadStep {
    /// The scheduled writes per second in the whole cluster.
    pub offered_per_second: f64,
    /// The writes per second that arrived at their receivers. Skipped writes do not count.
    pub delivered_per_second: f64,
    /// Whether the step kept all limits.
    pub kept: bool,
    /// The reasons why the step is broken. Empty if it is kept.
    pub problems: Vec<String>,
    /// The writes of the measured phase.
    #[serde(default)]
    pub writes: u64,
    /// The writes that some node still lacked after the cool-down.
    #[serde(default)]
    pub lost_writes: u64,
    /// Whether this is a long step, which confirms an answer and has the faults of the scenario.
    pub long: bool,
    /// Duration of the measured phase.
    pub seconds: f64,
    /// Number of the cluster's boot, from 1.
    pub boot: u32,
    /// Median time until all nodes have a write. Missing if no write was made.
    pub convergence_p50: Option<StepTime>,
    /// The 99th percentile of this time.
    pub convergence_p99: Option<StepTime>,
    /// Bytes that a node sends per second, the mean of all nodes.
    pub bandwidth_bytes_per_second: f64,
    /// Share of the deliveries that arrived or were skipped.
    pub arrived_share: f64,
    /// Share of the deliveries that a later write replaced on their way.
    pub skipped_share: f64,
    /// Use of the busiest link. Missing if links have no limit.
    pub link_share: Option<f64>,
    /// Use of the busiest simulated CPU, or of the cores of the machine with real nodes.
    pub cpu_share: Option<f64>,
    /// Deliveries for each second of CPU time. Only real nodes have it.
    pub deliveries_per_cpu_second: Option<f64>,
    /// Whether writes arrived more slowly than they were offered.
    pub backlog_grows: bool,
    /// Time from the last write until all writes had arrived, in microseconds. Missing if some never did.
    pub recovery_us: Option<u64>,
}

/// A percentile of the times of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepTime {
    /// The time in microseconds.
    pub us: u64,
    /// Whether the true time is longer, because the step ended first.
    pub is_lower_bound: bool,
}

impl fmt::Display for StepTime {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}{}", if self.is_lower_bound { "> " } else { "" }, units::duration_us(self.us))
    }
}

impl LoadResult {
    /// The name of the file with the result.
    pub const NAME: &str = "load.json";

    /// The name of the file with the charts.
    pub const CHART: &str = "load.svg";

    /// The name of the file with a row for each step.
    pub const STEPS: &str = "steps.csv";

    /// The result as the text of its file.
    pub fn json(&self) -> String {
        serde_json::to_string_pretty(self).expect("all keys are texts") + "\n"
    }

    /// The files that are made from the result.
    pub fn exports(&self) -> Vec<Export> {
        let export = |name: &str, text: String| Export { name: name.to_owned(), content: text.into_bytes() };
        let mut exports = vec![export(PAGE, self.page()), export(Self::STEPS, self.csv())];
        exports.push(export(rumormill_report::summary::NAME, self.summary_csv()));
        exports.extend(self.chart(None).map(|chart| export(Self::CHART, chart)));
        exports
    }

    /// The main chart as an SVG file. `title` replaces the finding. `None` without two steps.
    pub fn chart(&self, title: Option<&str>) -> Option<String> {
        let header = self.header();
        let header = Header { finding: title.map_or(header.finding, str::to_owned), ..header };
        slide(&header, "", &self.curve_chart()).or_else(|| slide(&header, "", &self.step_charts()))
    }

    /// The cluster, the writes and the limits, as one sentence.
    pub fn question(&self) -> String {
        let is_real = self.variants.iter().any(|variant| !variant.backend.has_virtual_time());
        let clock = if is_real { " in real time" } else { "" };
        format!(
            "{} nodes{clock}, writes of {}, limit: {}.",
            units::count(self.nodes),
            size(self.write_bytes),
            self.limits.join(" and ")
        )
    }

    /// The notes of all variants.
    fn variant_notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for variant in &self.variants {
            notes.extend(variant.notes.iter().map(|note| self.sentence_about(variant, note)));
        }
        notes
    }

    fn sentence_about(&self, variant: &VariantLoad, sentence: &str) -> String {
        let name = self.name(variant);
        if self.variants.len() > 1 && !sentence.starts_with(&name) {
            format!("{name}: {sentence}")
        } else {
            sentence.to_owned()
        }
    }
}

impl VariantLoad {
    /// Whether some rate keeps the limits of the steps, and the sustained rate keeps its own.
    pub fn keeps_limits(&self) -> bool {
        self.sustained_writes_per_second > 0.0 && self.limits.iter().all(|limit| limit.kept)
    }

    /// Whether the cluster may sustain more than the test found.
    pub const fn is_lower_bound(&self) -> bool {
        matches!(
            self.limited_by,
            Bottleneck::Machine | Bottleneck::Generator | Bottleneck::Coordinator | Bottleneck::None
        ) || matches!(self.cause, Some(Cause::Spoiled { .. }))
    }

    /// The name with the cell. It is unique in a result.
    pub fn label(&self) -> String {
        if self.cell.is_empty() { self.name.clone() } else { format!("{}, {}", self.name, self.cell) }
    }

    /// One step for each rate, the lowest rate first. It is the last one with this rate.
    pub fn steps_by_rate(&self) -> Vec<&LoadStep> {
        let mut steps: Vec<_> = self.steps.iter().rev().collect();
        steps.sort_by(|left, right| left.offered_per_second.total_cmp(&right.offered_per_second));
        steps.dedup_by_key(|step| step.offered_per_second);
        steps
    }

    /// The sustained rate in words, such as `at least 1,200 writes/s`.
    pub fn sustained(&self) -> String {
        let rate = self.sustained_writes_per_second;
        let is_bound = rate > 0.0 && self.is_lower_bound();
        format!("{}{}", if is_bound { "at least " } else { "" }, writes_per_second(rate))
    }
}

/// A rate without its unit: `2.5`, `1,200`.
pub fn rate(per_second: f64) -> String {
    if per_second >= 100.0 {
        units::count(per_second.round() as u64)
    } else {
        let scale = if per_second < 1.0 { 100.0 } else { 10.0 };
        ((per_second * scale).round() / scale).to_string()
    }
}

/// A rate with its unit: `1 write/s`, `1,200 writes/s`.
pub fn writes_per_second(per_second: f64) -> String {
    format!("{} {}/s", rate(per_second), if per_second == 1.0 { "write" } else { "writes" })
}

/// The size of a value: `1 kB`, `1,024 B`.
pub(crate) fn size(bytes: u64) -> String {
    if bytes.is_multiple_of(1_000) {
        format!("{} kB", bytes / 1_000)
    } else {
        format!("{} B", units::count(bytes))
    }
}
