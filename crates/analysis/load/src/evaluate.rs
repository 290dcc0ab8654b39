//! Decides whether a step passes.
//!
//! A step is one measurement of a load test, at a fixed write rate.

use std::fmt;

use rumormill_metrics::{FleetResult, Summary, Threshold, Throughput, VariantResult};
use rumormill_protocol::{NodeKind, Unit, units};
use rumormill_report::summary::Value;

use crate::{
    result::{LatencyPercentile, LoadStep, writes_per_second},
    search::NextStep,
};

/// The fraction of deliveries that must arrive for a step to pass.
const ARRIVED_MIN: f64 = 0.99;

/// The maximum fraction of writes that the generator may drop in a passing step.
const DROPPED_MAX: f64 = 0.01;

/// The maximum fraction of deliveries that may be superseded in a passing step.
pub(crate) const SUPERSEDED_MAX: f64 = 0.05;

/// A reason why a step failed.
#[derive(Clone, Debug)]
pub(crate) enum StepFailure {
    Threshold { threshold: Threshold, value: Option<Value>, is_latency: bool },
    Backlog { delivered_per_second: f64 },
    Missing { arrived_fraction: f64 },
    GeneratorBehind { writes: u64 },
    Superseded { fraction: f64 },
    Corrupted,
    Unrecorded,
}

impl StepFailure {
    /// Whether the cluster or the harness was too slow.
    pub(crate) const fn is_overload(&self) -> bool {
        !matches!(self, Self::Threshold { is_latency: false, .. } | Self::Superseded { .. } | Self::Corrupted)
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
            Self::GeneratorBehind { writes } => {
                write!(out, "{} writes not offered on time", units::count(*writes))
            }
            Self::Corrupted => out.write_str("received values have wrong checksums"),
            Self::Unrecorded => out.write_str("coordinator overloaded"),
            Self::Superseded { fraction } => write!(out, "{} superseded", units::percent(*fraction)),
        }
    }
}

/// Builds the result row for a finished step. `boot_number` counts cluster boots from 1.
pub(crate) fn row(
    step: NextStep,
    boot_number: u32,
    result: &VariantResult,
    failures: &[StepFailure],
) -> LoadStep {
    let throughput = result.throughput.unwrap_or_default();
    let utilization = &result.utilization;
    let convergence = &result.convergence.reach_all_us;
    let links = [utilization.uplink, utilization.downlink];
    let is_real = result.backend.is_some_and(|backend| !backend.has_virtual_time());

    LoadStep {
        offered_per_second: step.rate,
        delivered_per_second: throughput.delivered_per_second,
        passed: failures.is_empty(),
        problems: failures.iter().map(StepFailure::to_string).collect(),
        writes: result.convergence.writes,
        undelivered_writes: result.convergence.undelivered_writes,
        is_confirmation: step.is_long(),
        seconds: result.measured_seconds,
        boot_number,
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

/// Returns the reasons why a step failed, or nothing if it passed.
pub(crate) fn failures(step: NextStep, result: &VariantResult, thresholds: &[Threshold]) -> Vec<StepFailure> {
    let throughput = result.throughput.unwrap_or_default();
    let Throughput { delivered_per_second, arrived_fraction, superseded_fraction, .. } = throughput;

    let mut failures = Vec::new();
    for threshold in thresholds {
        // Only long steps include faults, so other steps may be missing metrics such as detection latency.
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
        failures.push(StepFailure::GeneratorBehind { writes });
    }
    if superseded_fraction > SUPERSEDED_MAX {
        failures.push(StepFailure::Superseded { fraction: superseded_fraction });
    }
    if NodeKind::from_name(&result.protocol) == NodeKind::Library && result.consistency.diverged > Some(0) {
        failures.push(StepFailure::Corrupted);
    }
    if result.fleet.as_ref().is_some_and(FleetResult::has_slow_coordinator) {
        failures.push(StepFailure::Unrecorded);
    }
    failures
}

/// A latency percentile over all writes, including undelivered ones. `None` if there were no writes.
pub(crate) fn percentile(summary: &Summary, pick: fn(&Summary) -> u64) -> Option<LatencyPercentile> {
    let us = pick(&summary.including_missing());
    (summary.count > 0 || summary.lower_bounds.is_some())
        .then(|| LatencyPercentile { us, is_lower_bound: summary.is_lower_bound(us) })
}
