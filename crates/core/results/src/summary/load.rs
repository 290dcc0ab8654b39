//! The outcome of a load test. Its steps are ordinary rows of the summary.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use rumormill_scenario::Setting;
use serde::{Deserialize, Serialize};

use crate::{
    Bottleneck, LimitCause, Metric, MetricGroup, Point, Row, Status, Summary, Threshold, Value, metric,
    units::write_rate,
};

/// The load test of one variant at one sweep point. Rates are in writes per second.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LoadResult {
    /// The name of the strategy, protocol or program.
    pub variant: String,
    /// The values of the swept parameters.
    pub point: Point,
    /// `INVALID` if the test ended early or at an invalid step, and otherwise the outcome of its thresholds.
    pub status: Status,
    /// The rate that leaves a safety margin, or 0 if no rate passed.
    pub sustained: f64,
    /// The highest rate that passed below all failures, or 0.
    #[serde(rename = "highest-passing")]
    pub highest_passing: f64,
    /// The p99 convergence latency that a step may have, in seconds. `None` if a threshold replaces it.
    #[serde(rename = "convergence-limit")]
    pub convergence_limit: Option<f64>,
    /// What that limit would be if it weren't shared with slower variants.
    pub own_convergence_limit: Option<f64>,
    /// The rule that gave each step its keys, unless the user set the size of the state.
    pub growing_state: Option<GrowingState>,
    /// The most deliveries per CPU-second in a step that passed. `None` if the nodes are simulated.
    pub peak_deliveries_per_cpu: Option<f64>,
    /// The lowest rate above `highest-passing` that fails reliably, if the cluster has a limit.
    pub lowest_failing: Option<f64>,
    /// Whether a long step passed at the sustained rate. In virtual time, three seeds also passed at that rate
    /// or a higher one.
    pub confirmed: bool,
    /// Whether the rate is confirmed, and its steps are complete and lost no data.
    pub is_comparable: bool,
    /// The kind of `cause`.
    pub limited_by: Bottleneck,
    /// Why the step at the lowest failing rate failed.
    pub cause: Option<LimitCause>,
    /// The index in `rows` of the last step at the reported rate: the sustained one, or the lowest if none passed.
    pub row: Option<usize>,
    /// The error counts that were measured, summed over the passing steps, or over the reported ones if none passed.
    /// Times are rounded up to whole seconds.
    pub errors: BTreeMap<String, u64>,
    /// The writes of those steps.
    pub writes: u64,
    /// The warning codes at the reported rate.
    pub warnings: Vec<String>,
    /// The user's thresholds that a step had to meet.
    pub step_thresholds: BTreeSet<String>,
    /// The [`public_settings`](crate::Origin::public_settings), apart from those that the search replaces.
    pub changed_settings: Vec<Setting>,
}

/// Gives each step of a load test enough keys for its write rate.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct GrowingState {
    /// The mean time between two writes to a key.
    pub rewrite_seconds: f64,
    /// The most keys that all writers together get.
    pub keys_max: usize,
}

impl GrowingState {
    /// The highest rate at which the state still grows, in writes per second.
    pub fn capped_rate(self) -> f64 {
        self.keys_max as f64 / self.rewrite_seconds
    }
}

/// The role of a row in a load test.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LoadStep {
    /// The index of its test in [`SummaryKind::Load`](super::SummaryKind::Load).
    pub test: usize,
    /// The rate that it asked for, in writes per second.
    pub rate: f64,
    /// Why it ran.
    pub purpose: StepPurpose,
    /// Why it failed. Empty if it passed.
    pub problems: Vec<String>,
    /// The utilization of the busiest link, unless links are unlimited.
    pub link_utilization: Option<f64>,
    /// The utilization of the busiest simulated CPU or, in real time, of the whole machine.
    pub cpu_utilization: Option<f64>,
}

impl LoadStep {
    /// Whether it helped the test with this index to find its rate.
    pub const fn belongs_to_search(&self, test: usize) -> bool {
        self.test == test && matches!(self.purpose, StepPurpose::Search | StepPurpose::Confirmation)
    }

    /// Whether the cluster kept up and met the thresholds.
    pub const fn has_passed(&self) -> bool {
        self.problems.is_empty()
    }
}

/// Why a step ran.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, derive_more::Display, Serialize, Deserialize)]
#[display(rename_all = "kebab-case")]
#[serde(rename_all = "kebab-case")]
pub enum StepPurpose {
    /// To measure the latency at a light load.
    LightLoad,
    /// To find the breaking point.
    #[default]
    Search,
    /// To confirm a rate for longer, and with the scenario's faults.
    Confirmation,
    /// To find the bottleneck, with one resource doubled.
    Diagnosis,
    /// It doesn't count, because something interrupted or disturbed it.
    Discarded,
}

impl LoadResult {
    /// The limit that a p99 convergence latency at a light load calls for: twice as long, rounded up to 10 ms.
    pub fn limit_for(p99_seconds: f64) -> f64 {
        (2.0 * p99_seconds * 100.0).ceil() / 100.0
    }

    /// Whether a metric can appear in `errors`.
    pub fn is_error(metric: Metric) -> bool {
        metric.regression_rule() == Some(metric::RegressionRule::Safety)
            || [metric::REJECTED_WRITES, metric::FALSE_POSITIVES].contains(&metric)
    }

    /// The name by which warnings and thresholds refer to the test.
    pub fn name(&self) -> String {
        self.point.row_name(&self.variant)
    }

    /// The value of a metric of the group [`Load`](crate::MetricGroup::Load), or of an error count.
    pub fn number(&self, metric: Metric) -> Option<f64> {
        match metric {
            metric::SUSTAINED => Some(self.sustained),
            metric::HIGHEST_PASSING => Some(self.highest_passing),
            metric::CONVERGENCE_LIMIT => self.convergence_limit,
            _ => self.errors.get(&metric.name()).map(|count| *count as f64),
        }
    }

    /// Like [`number`](Self::number), but says whether a rate is only a lower bound.
    pub fn value(&self, metric: Metric) -> Option<Value> {
        let number = self.number(metric)?;
        let is_rate = [metric::SUSTAINED, metric::HIGHEST_PASSING].contains(&metric);
        Some(Value {
            is_lower_bound: is_rate && number > 0.0 && self.is_lower_bound(),
            ..Value::exact(number)
        })
    }

    /// Whether the sustained rate is final.
    pub fn is_conclusive(&self) -> bool {
        self.confirmed || self.status.is_valid()
    }

    /// Whether the search ended at a step that failed because something disturbed it.
    pub const fn was_disturbed(&self) -> bool {
        matches!(self.cause, Some(LimitCause::Invalidated { .. }))
    }

    /// Whether the cluster may sustain more than the test found.
    pub const fn is_lower_bound(&self) -> bool {
        self.was_disturbed()
            || matches!(
                self.limited_by,
                Bottleneck::None | Bottleneck::Machine | Bottleneck::Generator | Bottleneck::Coordinator
            )
    }

    /// What limits the rate, or `None` if the test is invalid.
    pub fn show_bottleneck(&self) -> Option<String> {
        let cause = self.cause.as_ref().map_or("none up to --max-rate".to_owned(), LimitCause::to_string);
        self.status.is_valid().then_some(cause)
    }

    /// The sustained rate, as [`show_rate`](Self::show_rate) formats it.
    pub fn show_sustained(&self) -> String {
        self.show_rate(self.sustained)
    }

    /// One of its rates without the unit, with `≥` before a lower bound.
    pub fn show_rate(&self, rate: f64) -> String {
        let bound = if rate > 0.0 && self.is_lower_bound() { "≥ " } else { "" };
        format!("{bound}{}", write_rate(rate))
    }
}

impl Summary {
    /// The last step at the rate that a test reports.
    pub fn reported_step(&self, test: &LoadResult) -> Option<&Row> {
        self.rows.get(test.row?)
    }

    /// Each load test as the row that these thresholds judge, which is its reported step with its rates. Every step
    /// has to meet a threshold on errors, so such a count comes from the worst step that passed.
    pub fn outcome_rows(&self, thresholds: &[Threshold]) -> Vec<Row> {
        let mut rows = Vec::new();
        for (index, test) in self.load_tests().iter().enumerate() {
            let step = self.reported_step(test).cloned().unwrap_or_default();
            let mut row =
                Row { variant: test.variant.clone(), point: test.point.clone(), status: test.status, ..step };
            for metric in Metric::all().filter(|metric| metric.group == MetricGroup::Load) {
                row.metrics.set_optional(metric, test.value(metric));
            }

            let limits = thresholds
                .iter()
                .filter(|own| own.is_upper && test.point.is_selected(&test.variant, own.selector()));
            for metric in limits.map(Threshold::metric).filter(|&metric| LoadResult::is_error(metric)) {
                let steps = self.checked_rows().into_iter();
                let steps = steps.filter(|other| other.step.as_ref().is_some_and(|step| step.test == index));
                let values = steps.chain([&row]).filter_map(|step| step.metrics.get(metric));
                let worst = values.max_by(|left, right| left.number.total_cmp(&right.number));
                row.metrics.set_optional(metric, worst);
            }
            rows.push(row);
        }
        rows
    }

    /// A row's value as tables and charts show it. Under overload, latency grows for as long as a step lasts, so a
    /// failed step that was shorter than the reported one only has a lower bound.
    pub fn shown_value(&self, row: &Row, metric: Metric) -> Option<Value> {
        let value = row.metrics.get(metric)?;
        let is_convergence = metric.is_latency() && metric.group == MetricGroup::Convergence;
        Some(Value {
            is_lower_bound: value.is_lower_bound || is_convergence && self.is_cut_short(row),
            ..value
        })
    }

    fn is_cut_short(&self, row: &Row) -> bool {
        let Some(step) = row.step.as_ref().filter(|step| !step.has_passed()) else { return false };
        let reported = self.load_tests().get(step.test).and_then(|test| self.reported_step(test));
        let clusters = row.cluster().zip(reported.and_then(Row::cluster));
        // Real time adds a few milliseconds to either.
        clusters.is_some_and(|(own, usual)| own.measured_seconds + 0.5 < usual.measured_seconds)
    }

    /// The rate of the links in bit/s, if they are all alike and limit every test.
    pub fn limiting_link_rate(&self) -> Option<u64> {
        let is_modeled_link = |test: &LoadResult| {
            test.limited_by == Bottleneck::Link && matches!(test.cause, Some(LimitCause::Resource { .. }))
        };
        let networks = self.conditions().into_iter().map(|cluster| &cluster.network);
        let rates = networks.flat_map(|network| {
            let downlinks = network.down_bits_per_second.iter().filter(|rate| rate.is_some());
            network.up_bits_per_second.iter().chain(downlinks)
        });
        rates.copied().all_equal_value().ok()?.filter(|_| self.load_tests().iter().all(is_modeled_link))
    }

    /// The step whose latency set a convergence limit. `None` if that is the minimum.
    pub fn light_load_step(&self, limit_seconds: f64) -> Option<&Row> {
        let limit = |row: &Row| row.metrics.number(metric::CONVERGENCE_P99).map(LoadResult::limit_for);
        self.rows.iter().find(|row| limit(row) == Some(limit_seconds))
    }

    /// The state rule of the test with this index, if its cap applied to a step of the search.
    pub fn capped_state(&self, test: usize) -> Option<GrowingState> {
        let state = self.load_tests().get(test)?.growing_state?;
        self.steps_by_rate(test).iter().any(|(step, _)| step.rate > state.capped_rate()).then_some(state)
    }

    /// The last step of a test's search at each rate, in ascending order. `test` is an index into `load`.
    pub fn steps_by_rate(&self, test: usize) -> Vec<(&LoadStep, &Row)> {
        let mut steps: Vec<_> =
            self.rows.iter().rev().filter_map(|row| Some((row.step.as_ref()?, row))).collect();
        steps.retain(|(step, _)| step.belongs_to_search(test));
        steps.sort_by(|(left, _), (right, _)| left.rate.total_cmp(&right.rate));
        steps.dedup_by_key(|(step, _)| step.rate);
        steps
    }
}
