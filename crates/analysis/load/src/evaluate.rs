//! Decides whether a step passes.

use std::fmt;

use rumormill_protocol::{NodeKind, Unit, units};
use rumormill_results::{
    FleetResult, LoadStep, Run, StepPurpose, Threshold, Value, format::writes_per_second, metric,
};

use crate::search::NextStep;

/// The fraction of deliveries that must arrive for a step to pass.
const ARRIVED_MIN: f64 = 0.99;

/// The maximum fraction of writes that the generator may drop in a passing step.
const DROPPED_MAX: f64 = 0.01;

/// The maximum fraction of deliveries that may be superseded in a passing step.
const SUPERSEDED_MAX: f64 = 0.05;

/// A reason why a step failed.
#[derive(Clone, Debug)]
pub(crate) enum StepFailure {
    Threshold { threshold: Threshold, value: Option<Value>, is_latency: bool },
    Backlog { delivered_per_second: f64 },
    Missing { arrived_fraction: f64 },
    GeneratorBehind { writes: u64 },
    Superseded { fraction: f64 },
    TooFewWrites { lossy_rate: f64 },
    Corrupted,
    Unrecorded,
}

impl StepFailure {
    /// Whether the cluster or the harness was too slow.
    pub(crate) const fn is_overload(&self) -> bool {
        !matches!(
            self,
            Self::Threshold { is_latency: false, .. }
                | Self::Superseded { .. }
                | Self::TooFewWrites { .. }
                | Self::Corrupted
        )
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
            Self::TooFewWrites { lossy_rate } => write!(
                out,
                "too few writes to rule out the losses seen at {} (increase --duration)",
                writes_per_second(*lossy_rate)
            ),
            Self::Corrupted => out.write_str("received values have wrong checksums"),
            Self::Unrecorded => out.write_str("coordinator overloaded"),
            Self::Superseded { fraction } => write!(out, "{} superseded", units::percent(*fraction)),
        }
    }
}

/// Describes a finished step of the test with this index.
pub(crate) fn describe(test: usize, step: NextStep, run: &Run, failures: &[StepFailure]) -> LoadStep {
    let links = [metric::UPLINK, metric::DOWNLINK].map(|link| run.metrics.number(link));
    let is_simulated = run.conditions.backend.has_virtual_time();
    LoadStep {
        test,
        rate: step.rate,
        purpose: if step.is_long() { StepPurpose::Confirmation } else { StepPurpose::Search },
        problems: failures.iter().map(StepFailure::to_string).collect(),
        link_utilization: links.into_iter().flatten().reduce(f64::max),
        cpu_utilization: if is_simulated {
            run.metrics.number(metric::NODE_CPU)
        } else {
            run.details.usage.machine_busy_fraction
        },
    }
}

/// Returns the reasons why a step failed, or nothing if it passed.
pub(crate) fn failures(step: NextStep, result: &Run, thresholds: &[Threshold]) -> Vec<StepFailure> {
    let arrived_fraction = result.details.arrived_fraction;
    let superseded_fraction = result.metrics.or_zero(metric::SUPERSEDED);

    let mut failures = Vec::new();
    for threshold in thresholds {
        // Only long steps include faults, so other steps may be missing metrics such as detection latency.
        if !threshold.is_met_by(result).unwrap_or(!step.is_long()) {
            let value = result.metrics.get(threshold.metric());
            let is_latency = threshold.metric().unit == Unit::Seconds && value.is_some();
            failures.push(StepFailure::Threshold { threshold: threshold.clone(), value, is_latency });
        }
    }

    if result.metrics.count(metric::BACKLOG_GROWS) > 0 {
        failures
            .push(StepFailure::Backlog { delivered_per_second: result.metrics.or_zero(metric::DELIVERED) });
    }
    if arrived_fraction < ARRIVED_MIN {
        failures.push(StepFailure::Missing { arrived_fraction });
    }
    let writes = result.metrics.count(metric::DROPPED_WRITES) + result.metrics.count(metric::UNISSUED_WRITES);
    if writes as f64 > step.rate * result.conditions.measured_seconds * DROPPED_MAX {
        failures.push(StepFailure::GeneratorBehind { writes });
    }
    if superseded_fraction > SUPERSEDED_MAX {
        failures.push(StepFailure::Superseded { fraction: superseded_fraction });
    }
    if NodeKind::from_name(&result.labels.protocol) == NodeKind::Library
        && result.metrics.count(metric::DIVERGED) > 0
    {
        failures.push(StepFailure::Corrupted);
    }
    if result.details.fleet.as_ref().is_some_and(FleetResult::has_slow_coordinator) {
        failures.push(StepFailure::Unrecorded);
    }
    failures
}
