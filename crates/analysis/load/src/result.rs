//! Load test results, with their tables, charts and exports.

mod chart;
mod csv;
mod layout;

use std::{collections::BTreeSet, fmt};

use maud::html;
use rumormill_metrics::NotChecked;
use rumormill_protocol::units;
use rumormill_report::{
    Export, HTML, MARKDOWN, SUMMARY_CSV,
    chart::slide,
    export::markdown,
    html::{Page, chart_grid, collapsed, table},
    summary::{Cluster, Invocation, Parameter, Point, Status, ThresholdResult, Warning},
};
use rumormill_scenario::BackendKind;
use serde::{Deserialize, Serialize};

pub(crate) use self::chart::step_charts;
use crate::{Bottleneck, LimitCause};

/// The result of a load test, saved as `load.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LoadResult {
    /// The version of the file format, [`Self::SCHEMA_VERSION`].
    pub schema_version: u32,
    /// When, how and where the test ran.
    #[serde(flatten)]
    pub invocation: Invocation,
    /// Name of the scenario.
    pub scenario: String,
    /// Seed of the cluster.
    pub seed: u64,
    /// The worst status of any row.
    pub status: Status,
    /// The cluster size at the first sweep point.
    pub nodes: u64,
    /// The value size in bytes at the first sweep point.
    pub write_bytes: u64,
    /// The thresholds that define a passing step.
    pub step_thresholds: BTreeSet<String>,
    /// The outcome of every threshold at the reported rates.
    pub thresholds: Vec<ThresholdResult>,
    /// The non-default settings, excluding the write rate.
    pub changed_settings: Vec<String>,
    /// The warnings at the reported rates, one per code and severity.
    pub warnings: Vec<Warning>,
    /// Whether the search completed for every variant. An interrupted test contains only its finished steps.
    pub finished: bool,
    /// One row per sweep point and variant, in the requested order.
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
    /// The cluster conditions at the reported rate.
    pub conditions: Option<Cluster>,
    /// The error counts at the reported rate.
    pub errors: ErrorCounts,
    /// Why some step at the reported rate had no consistency check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_checked: Option<NotChecked>,
    /// Backend in which the nodes ran.
    pub backend: BackendKind,
    /// The sustained rate, a safety margin below the breaking point. 0 if no rate passed.
    pub sustained_writes_per_second: f64,
    /// The range containing the breaking point, in writes per second. No step failed at or below the lower
    /// bound, and no long step passed above the upper bound. Absent if the test found no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub breaking_point: Option<[f64; 2]>,
    /// Whether a long step met the thresholds at the sustained rate. In virtual time, three seeds also met
    /// them at that rate or a higher one.
    pub confirmed: bool,
    /// The kind of `cause`.
    pub limited_by: Bottleneck,
    /// Why the step at the lowest failing rate failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<LimitCause>,
    /// Whether the rate is confirmed, and its steps are complete, lost no data and synced on schedule.
    pub is_comparable: bool,
    /// The steps in chronological order.
    pub steps: Vec<LoadStep>,
    /// The diagnostic runs that identified the cause. Virtual time only.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diagnostic_runs: Vec<Probe>,
}

/// Counts of lost or wrong data, summed over the steps at one rate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorCounts {
    /// Writes that had not reached every node by the end of the cool-down.
    pub undelivered: u64,
    /// Keys that no live node has any more.
    pub lost_keys: u64,
    /// Nodes whose replica differs from the others.
    pub diverged: u64,
    /// Live nodes that were declared dead.
    pub false_positives: u64,
}

/// A rerun of the lowest failing step with one resource doubled, to identify the bottleneck.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Probe {
    /// The resource that was doubled.
    pub scaled_resource: ScaledResource,
    /// The cluster-wide offered rate, in writes per second.
    pub offered_per_second: f64,
    /// Whether the cluster kept up and met the latency thresholds.
    pub passed: bool,
    /// The median convergence latency, in microseconds.
    pub convergence_p50_us: u64,
}

/// The resource that a [`Probe`] doubles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ScaledResource {
    /// All link rates are doubled.
    Link,
    /// The CPU time per packet is halved.
    Cpu,
}

impl fmt::Display for ScaledResource {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(if *self == Self::Link { "twice the link rate" } else { "half the CPU time" })
    }
}

/// The measurements at one offered rate. Fractions range from 0 to 1.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LoadStep {
    /// The cluster-wide offered rate, in writes per second.
    pub offered_per_second: f64,
    /// The delivered rate in writes per second, excluding superseded writes.
    pub delivered_per_second: f64,
    /// Whether the step passed.
    pub passed: bool,
    /// Why the step failed. Empty if it passed.
    pub problems: Vec<String>,
    /// The number of writes in the measured phase.
    #[serde(default)]
    pub writes: u64,
    /// Writes that had not reached every node by the end of the cool-down.
    #[serde(default)]
    pub undelivered_writes: u64,
    /// Whether this is a long step, which confirms a rate and includes the scenario's faults.
    pub is_confirmation: bool,
    /// Duration of the measured phase.
    pub seconds: f64,
    /// The cluster boot in which the step ran, counted from 1.
    pub boot_number: u32,
    /// The median convergence latency. Absent if no writes were issued.
    pub convergence_p50: Option<LatencyPercentile>,
    /// The p99 convergence latency.
    pub convergence_p99: Option<LatencyPercentile>,
    /// The mean outbound bandwidth per node.
    pub bandwidth_bytes_per_second: f64,
    /// The fraction of deliveries that arrived or were superseded.
    pub arrived_fraction: f64,
    /// The fraction of deliveries superseded by a later write while in flight.
    pub superseded_fraction: f64,
    /// The utilization of the busiest link. Absent if links are unlimited.
    pub link_utilization: Option<f64>,
    /// The utilization of the busiest simulated CPU or, in real time, of the whole machine.
    pub cpu_utilization: Option<f64>,
    /// Deliveries per second of CPU time. Real nodes only.
    pub deliveries_per_cpu_second: Option<f64>,
    /// Whether writes arrived more slowly than they were offered.
    pub backlog_grows: bool,
    /// Time from the last write until all writes had arrived, in microseconds. Missing if some never did.
    pub recovery_us: Option<u64>,
}

/// A latency percentile of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LatencyPercentile {
    /// The time in microseconds.
    pub us: u64,
    /// Whether the step ended before the writes converged, so that the true latency is higher.
    pub is_lower_bound: bool,
}

impl fmt::Display for LatencyPercentile {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}{}", if self.is_lower_bound { "> " } else { "" }, units::duration_us(self.us))
    }
}

impl LoadResult {
    /// The result's file name.
    pub const NAME: &str = "load.json";

    /// Increases when a release renames or removes a field, or changes its unit.
    pub const SCHEMA_VERSION: u32 = 3;

    /// The chart's file name.
    pub const CHART: &str = "load.svg";

    /// The file name of the per-step CSV export.
    pub const STEPS: &str = "steps.csv";

    /// Serializes the result as pretty-printed JSON.
    pub fn json(&self) -> String {
        serde_json::to_string_pretty(self).expect("all keys are strings") + "\n"
    }

    /// Renders the HTML report.
    pub fn html(&self) -> String {
        let lead_chart = chart_grid(&self.curve_chart());
        let main_chart = chart_grid(&self.step_charts());
        let details = html! {
            @if self.variants.len() > 1 {
                (collapsed("Steps", html! {
                    @for variant in &self.variants { h3 { (variant.label()) } (table(&variant.step_table())) }
                }))
            }
            (collapsed("Scenario", html! { pre.scroll { (self.changed_settings.join("\n")) } }))
        };
        Page { lead_chart, main_chart, details, ..Page::default() }.render(&self.layout())
    }

    /// Renders the HTML, Markdown, CSV and SVG exports.
    pub fn exports(&self) -> Vec<Export> {
        let layout = self.layout();
        let mut exports = vec![
            Export::new(HTML, self.html()),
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

    /// Renders the main chart as SVG, with `title` replacing the headline. `None` with fewer than two steps.
    pub fn chart(&self, title: Option<&str>) -> Option<String> {
        let layout = self.layout();
        slide(&layout, title, &self.curve_chart()).or_else(|| slide(&layout, title, &self.step_charts()))
    }
}

/// The last step at each rate, in ascending order.
fn last_step_per_rate(steps: &[LoadStep]) -> Vec<&LoadStep> {
    let mut steps: Vec<_> = steps.iter().rev().collect();
    steps.sort_by(|left, right| left.offered_per_second.total_cmp(&right.offered_per_second));
    steps.dedup_by_key(|step| step.offered_per_second);
    steps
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
        ) || matches!(self.cause, Some(LimitCause::Invalidated { .. }))
    }

    /// The variant name and sweep point, which together are unique within a result.
    pub fn label(&self) -> String {
        self.point.row_name(&self.name)
    }

    /// The most recent step at each rate, in ascending order of rate.
    fn steps_by_rate(&self) -> Vec<&LoadStep> {
        last_step_per_rate(&self.steps)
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
