//! The sample counts behind a row.

use serde::{Deserialize, Serialize};

use crate::{Metric, MetricGroup, OutageOutcome, Row, Run, Statistic, WriteOutcome, metric};

/// A p99 is unreliable with fewer samples than this, because fewer than ten would exceed it.
const MIN_P99_SAMPLES: u64 = 1_000;

/// The same for a p90. It is more lenient because a run has at most a few dozen crashes.
const MIN_P90_SAMPLES: u64 = 20;

/// The numbers of independent samples behind a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Samples {
    /// Runs with a result.
    pub runs: u64,
    /// Bandwidth samples: one per node per second.
    pub node_seconds: u64,
    /// Measured writes.
    pub writes: u64,
    /// Writes that were left out because their writer isn't one of `workload.measured_nodes`.
    pub unmeasured_writes: u64,
    /// Crashed nodes.
    pub crashes: u64,
    /// Restarts that were too short to count as crashes.
    pub short_restarts: u64,
    /// Crashes without a latency, because some nodes didn't know yet that the node was up.
    pub early_crashes: u64,
    /// Crashes without a latency, because all nodes considered the node dead beforehand.
    pub already_dead_crashes: u64,
    /// The time in which false positives were counted, summed over the live nodes.
    pub observed_node_seconds: u64,
    /// The writes that have a convergence latency, or a lower bound for it.
    pub timed_writes: u64,
    /// Writes that arrived at a node, counted once per node.
    pub deliveries: u64,
}

impl Samples {
    /// Adds the samples of a cluster's run.
    pub(super) fn add(&mut self, run: &Run) {
        for (total, count) in [
            (&mut self.runs, 1),
            (&mut self.node_seconds, run.samples(metric::BANDWIDTH).total()),
            (&mut self.writes, run.metrics.count(metric::WRITES)),
            (&mut self.unmeasured_writes, run.details.writes.count(WriteOutcome::Unmeasured)),
            (&mut self.crashes, run.metrics.count(metric::FAILURES)),
            (&mut self.short_restarts, run.details.outages.count(OutageOutcome::TooShort)),
            (&mut self.early_crashes, run.details.outages.count(OutageOutcome::TooEarly)),
            (&mut self.already_dead_crashes, run.details.outages.count(OutageOutcome::AlreadyDead)),
            (&mut self.observed_node_seconds, run.details.observed_node_seconds),
            (&mut self.timed_writes, run.samples(metric::CONVERGENCE).total()),
            (&mut self.deliveries, run.samples(metric::DELIVERY).total()),
        ] {
            *total = total.saturating_add(count);
        }
    }

    /// The sample count of one of the three main distributions.
    pub fn of(&self, metric: Metric) -> Option<u64> {
        match metric.base() {
            metric::BANDWIDTH => Some(self.node_seconds),
            metric::CONVERGENCE => Some(self.timed_writes),
            metric::DETECTION => Some(self.crashes),
            _ => None,
        }
    }

    /// The sample count behind a percentile, if it is too small for that percentile to be reliable.
    pub fn too_few_for(&self, metric: Metric) -> Option<u64> {
        let needed = match metric.statistic? {
            Statistic::P90 => MIN_P90_SAMPLES,
            Statistic::P95 => 2 * MIN_P90_SAMPLES,
            Statistic::P99 => MIN_P99_SAMPLES,
            Statistic::P999 => 10 * MIN_P99_SAMPLES,
            Statistic::Mean | Statistic::P50 | Statistic::Max => return None,
        };
        let count = match metric.group {
            MetricGroup::Convergence => self.writes,
            MetricGroup::Detection => self.crashes,
            MetricGroup::Bandwidth => self.node_seconds,
            _ => return None,
        };
        (count < needed).then_some(count)
    }
}

impl Row {
    /// Whether it has a metric, and had a chance to make it anything but 0. Without a crash, none can go undetected.
    pub fn has_measured(&self, metric: Metric) -> bool {
        let had_chance = match metric.group {
            _ if metric == metric::UNDETECTED => self.samples.crashes > 0,
            MetricGroup::Convergence | MetricGroup::Throughput if metric.is_error_count() => {
                self.samples.writes > 0
            }
            _ => true,
        };
        self.metrics.number(metric).is_some_and(|number| had_chance || number > 0.0)
    }
}
