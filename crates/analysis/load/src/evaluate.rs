//! Decides whether a step is kept.

use std::fmt;

use rumormill_metrics::{FleetResult, Summary, Threshold, Throughput, VariantResult};
use rumormill_protocol::{Unit, units};
use rumormill_report::summary::Value;

use crate::{
    result::{LoadStep, StepTime, writes_per_second},
    search::NextStep,
};

/// The share of its deliveries that must arrive in a kept step.
const ARRIVED_MIN: f64 = 0.99;

/// The largest share of a kept step's writes that the generator may give up.
const DROPPED_MAX: f64 = 0.01;

/// The largest share of a kept step's deliveries that later writes may replace.
pub(crate) const SUPERSEDED_MAX: f64 = 0.05;

/// A reason why a step is broken.
#[derive(Clone, Debug)]
pub(crate) enum StepFailure {
    Threshold { threshold: Threshold, value: Option<Value>, is_latency: bool },
    Backlog { delivered_per_second: f64 },
    Missing { arrived_fraction: f64 },
    NotOffered { writes: u64 },
    Superseded { fraction: f64 },
    Unrecorded,
}

impl StepFailure {
    /// Whether the cluster or the harness was too slow.
    pub(crate) const fn is_overload(&self) -> bool {
        !matches!(self, Self::Threshold { is_latency: false, .. } | Self::Superseded { .. })
    }
}

impl fmt::Display for StepFailure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Threshold { threshold, value: Some(value), .. } => {
                write!(out, "{threshold} ({})", value.show(threshold.metric().unit))
            }
            Self::Threshold { threshold, .. } => write!(out, "{threshold} (not measured)"),
            Self::Backlog { delivered_per_second } => {
                write!(out, "growing backlog ({} delivered)", writes_per_second(*delivered_per_second))
            }
            Self::Missing { arrived_fraction } => {
                write!(out, "only {} of deliveries arrived", units::percent(*arrived_fraction))
            }
            Self::NotOffered { writes } => {
                write!(out, "{} writes not offered on time", units::count(*writes))
            }
            Self::Unrecorded => out.write_str("coordinator overloaded"),
            Self::Superseded { fraction } => write!(out, "{} superseded", units::percent(*fraction)),
        }
    }
}

/// The row of a finished step, in the boot with this number.
pub(crate) fn row(step: NextStep, boot: u32, result: &VariantResult, failures: &[StepFailure]) -> LoadStep {
    let throughput = result.throughput.unwrap_or_default();
    let utilization = &result.utilization;
    let convergence = &result.convergence.t100_us;
    let links = [utilization.uplink, utilization.downlink];
    let is_real = result.backend.is_some_and(|backend| !backend.has_virtual_time());
    LoadStep {
        offered_per_second: step.rate,
        delivered_per_second: throughput.delivered_per_second,
        passed: failures.is_empty(),
        problems: failures.iter().map(StepFailure::to_string).collect(),
        writes: result.convergence.writes,
        lost_writes: result.convergence.undelivered_writes,
        long: step.is_long(),
        seconds: result.measured_seconds,
        boot,
        convergence_p50: percentile(convergence, |summary| summary.p50),
        convergence_p99: percentile(convergence, |summary| summary.p99),
        bandwidth_bytes_per_second: result.bandwidth.wire_bytes_per_node_per_second.mean,
        arrived_fraction: throughput.arrived_fraction,
        superseded_fraction: throughput.superseded_fraction,
        link_utilization: links.iter().flatten().map(|link| link.fraction).reduce(f64::max),
        cpu_utilization: if is_real {
            result.load.machine_busy_fraction
        } else {
            utilization.cpu.map(|cpu| cpu.fraction)
        },
        deliveries_per_cpu_second: throughput.deliveries_per_cpu_second,
        backlog_grows: throughput.backlog_grows,
        recovery_us: throughput.recovery_us,
    }
}

/// The reasons why a step is broken. Empty if it is kept.
pub(crate) fn failures(step: NextStep, result: &VariantResult, thresholds: &[Threshold]) -> Vec<StepFailure> {
    let throughput = result.throughput.unwrap_or_default();
    let Throughput { delivered_per_second, arrived_fraction, superseded_fraction, .. } = throughput;
    let mut failures = Vec::new();
    for threshold in thresholds {
        // Only the long step has faults, so only it has metrics such as detection.
        if !threshold.is_met_by(result).unwrap_or(!step.is_long()) {
            let value = Value::read(threshold.metric(), result);
            let is_latency = threshold.metric().unit == Unit::Micros && value.is_some();
            failures.push(StepFailure::Threshold { threshold: threshold.clone(), value, is_latency });
        }
    }

    if throughput.backlog_grows {
        failures.push(StepFailure::Backlog { delivered_per_second });
    }
    if arrived_fraction < ARRIVED_MIN {
        failures.push(StepFailure::Missing { arrived_fraction });
    }
    let writes = throughput.dropped_writes + result.convergence.unissued_writes;
    if writes as f64 > step.rate * result.measured_seconds * DROPPED_MAX {
        failures.push(StepFailure::NotOffered { writes });
    }
    if superseded_fraction > SUPERSEDED_MAX {
        failures.push(StepFailure::Superseded { fraction: superseded_fraction });
    }
    if result.fleet.as_ref().is_some_and(FleetResult::has_slow_coordinator) {
        failures.push(StepFailure::Unrecorded);
    }
    failures
}

/// A percentile of all writes, also of those that never reached all nodes. `None` without writes.
pub(crate) fn percentile(summary: &Summary, pick: fn(&Summary) -> u64) -> Option<StepTime> {
    let us = pick(&summary.including_missing());
    (summary.count > 0 || summary.at_least.is_some())
        .then(|| StepTime { us, is_lower_bound: summary.is_bound(us) })
}
