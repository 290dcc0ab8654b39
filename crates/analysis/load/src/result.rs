//! The result of a load test, and its texts, charts and files.

mod chart;
mod csv;
mod layout;

use std::{collections::BTreeSet, fmt};

use maud::html;
use rumormill_protocol::units;
use rumormill_report::{
    Export, HTML, MARKDOWN, SUMMARY_CSV,
    chart::slide,
    export::markdown,
    html::{large_charts, page, section, table},
    summary::{Cluster, Invocation, Parameter, Point, Status, ThresholdResult, Warning},
};
use rumormill_scenario::BackendKind;
use serde::{Deserialize, Serialize};

use crate::{Bottleneck, Cause};

/// The result of a load test, which is the content of `load.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LoadResult {
    /// When, how and where the test ran.
    #[serde(flatten)]
    pub invocation: Invocation,
    /// Name of the scenario.
    pub scenario: String,
    /// Seed of the cluster.
    pub seed: u64,
    /// The worst status of any row.
    pub status: Status,
    /// Number of nodes, in the first cell.
    pub nodes: u64,
    /// Size of each written value in bytes, in the first cell.
    pub write_bytes: u64,
    /// The thresholds that define a passing step.
    pub step_thresholds: BTreeSet<String>,
    /// The outcome of every threshold at the reported rates.
    pub thresholds: Vec<ThresholdResult>,
    /// The settings that differ from the defaults, without the rate of writes.
    pub changed_settings: Vec<String>,
    /// The warnings at the reported rates, one per code.
    pub warnings: Vec<Warning>,
    /// Whether each variant has its answer. An interrupted test has only its finished steps.
    pub finished: bool,
    /// The variants of each cell, in the requested order.
    pub variants: Vec<VariantLoad>,
}

/// The load test of one protocol with one set of settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct VariantLoad {
    /// Name of the variant.
    pub name: String,
    /// The values of the swept parameters.
    pub point: Point,
    /// `INVALID` if the test ended early, and otherwise the outcome of the row's thresholds.
    pub status: Status,
    /// The warning codes at the reported rate: the sustained one, or the lowest if none passes.
    pub warnings: Vec<String>,
    /// What was measured at the reported rate.
    pub conditions: Option<Cluster>,
    /// What went wrong at the reported rate.
    pub errors: ErrorCounts,
    /// Backend in which the nodes ran.
    pub backend: BackendKind,
    /// A rate that holds, a little below the edge. 0 if no rate does.
    pub sustained_writes_per_second: f64,
    /// The range in which the cluster breaks, in writes per second. No step broke up to the first rate, and no long
    /// step was kept from the second on. Missing if the test found no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub breaking_point: Option<[f64; 2]>,
    /// Whether long steps met the thresholds at the sustained rate: one in real time, and three seeds in virtual time.
    pub confirmed: bool,
    /// The kind of `cause`.
    pub limited_by: Bottleneck,
    /// The reason why the lowest broken step broke, with its evidence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// Whether the rate is confirmed, and its steps are complete, lost no data and kept their sync interval.
    pub has_headline: bool,
    /// The steps in the order of time.
    pub steps: Vec<LoadStep>,
    /// The runs that prove the cause in virtual time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub probes: Vec<Probe>,
}

/// Counts of lost or wrong data, summed over the steps at one rate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorCounts {
    /// Writes that some node still lacked after the cool-down.
    pub undelivered: u64,
    /// Keys that no live node has any more.
    pub lost_keys: u64,
    /// Nodes whose replica differs from the others.
    pub diverged: u64,
    /// Live nodes that were declared dead.
    pub false_positives: u64,
}

/// A repetition of the lowest broken step with more of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Probe {
    /// The resource.
    pub scaled_resource: ScaledResource,
    /// The scheduled writes per second in the whole cluster.
    pub offered_per_second: f64,
    /// Whether the cluster kept up, and met the thresholds of latency.
    pub passed: bool,
    /// The median time until all nodes had a write.
    pub convergence_p50_us: u64,
}

/// Twice as much of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ScaledResource {
    /// All links have twice their rate.
    Link,
    /// A packet needs half its CPU time.
    Cpu,
}

impl fmt::Display for ScaledResource {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(if *self == Self::Link { "twice the link" } else { "half the CPU time" })
    }
}

/// One rate of a load test. Shares range from 0 to 1.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LoadStep {
    /// The scheduled writes per second in the whole cluster.
    pub offered_per_second: f64,
    /// The writes per second that arrived at their receivers. Superseded writes do not count.
    pub delivered_per_second: f64,
    /// Whether the step passed.
    pub passed: bool,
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
    /// Share of the deliveries that arrived or were superseded.
    pub arrived_fraction: f64,
    /// Share of the deliveries that a later write replaced on their way.
    pub superseded_fraction: f64,
    /// Use of the busiest link. Missing if links have no limit.
    pub link_utilization: Option<f64>,
    /// Use of the busiest simulated CPU, or of the cores of the machine with real nodes.
    pub cpu_utilization: Option<f64>,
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
        let layout = self.layout();
        let details = html! {
            (large_charts(&self.curve_chart()))
            (large_charts(&self.step_charts()))
            @if self.variants.len() > 1 {
                (section("Steps", "steps", html! {
                    @for variant in &self.variants { h3 { (variant.label()) } (table(&variant.step_table())) }
                }))
            }
        };

        let mut exports = vec![
            Export::new(HTML, page(&layout, details)),
            Export::new(MARKDOWN, markdown::render(&layout)),
            Export::new(SUMMARY_CSV, self.summary_csv()),
            Export::new(Self::STEPS, self.steps_csv()),
        ];
        exports.extend(self.chart(None).map(|chart| Export::new(Self::CHART, chart)));
        exports
    }

    fn parameters(&self) -> Vec<Parameter> {
        Parameter::varied_by(self.variants.iter().map(|variant| &variant.point))
    }

    /// The main chart as an SVG file. `title` replaces the headline. `None` without two steps.
    pub fn chart(&self, title: Option<&str>) -> Option<String> {
        let layout = self.layout();
        slide(&layout, title, &self.curve_chart()).or_else(|| slide(&layout, title, &self.step_charts()))
    }
}

impl VariantLoad {
    /// Whether the sustained rate is final.
    fn is_conclusive(&self) -> bool {
        self.confirmed || self.status != Status::Invalid
    }

    fn sustained_step(&self) -> Option<&LoadStep> {
        self.steps
            .iter()
            .rfind(|step| step.passed && step.offered_per_second == self.sustained_writes_per_second)
    }

    /// Whether the cluster may sustain more than the test found.
    pub const fn is_lower_bound(&self) -> bool {
        matches!(
            self.limited_by,
            Bottleneck::Machine | Bottleneck::Generator | Bottleneck::Coordinator | Bottleneck::None
        ) || matches!(self.cause, Some(Cause::Invalidated { .. }))
    }

    /// The name with the point. It is unique in a result.
    pub fn label(&self) -> String {
        self.point.row_name(&self.name)
    }

    /// One step for each rate, the lowest rate first. It is the last one with this rate.
    fn steps_by_rate(&self) -> Vec<&LoadStep> {
        let mut steps: Vec<_> = self.steps.iter().rev().collect();
        steps.sort_by(|left, right| left.offered_per_second.total_cmp(&right.offered_per_second));
        steps.dedup_by_key(|step| step.offered_per_second);
        steps
    }

    /// The sustained rate without its unit, with `≥` before a lower bound.
    pub fn sustained(&self) -> String {
        let sustained = self.sustained_writes_per_second;
        format!("{}{}", if sustained > 0.0 && self.is_lower_bound() { "≥ " } else { "" }, rate(sustained))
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
