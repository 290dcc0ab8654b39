//! Decides whether a step passes.

use std::fmt;

use itertools::Itertools;
use rumormill_protocol::SubjectKind;
use rumormill_results::{
    FleetResult, LoadStep, Metric, Run, StepPurpose, Threshold, Unit, Value, metric,
    units::{self, writes_per_second},
};

use crate::search::NextStep;

/// The fraction of deliveries that must arrive for a step to pass. A rejected write arrives nowhere.
const MIN_ARRIVED: f64 = 0.99;

/// The maximum fraction of writes that the generator may drop in a passing step.
const MAX_DROPPED: f64 = 0.01;

/// The maximum fraction of deliveries that may be superseded in a passing step.
const MAX_SUPERSEDED: f64 = 0.05;

/// Traffic has leveled off if it grows by at most this factor while the rate doubles, and at least this fraction of
/// the deliveries is superseded. Without overwrites, it would just be mostly idle traffic.
const MAX_PLATEAU_GROWTH: f64 = 1.05;
const MIN_PLATEAU_SUPERSEDED: f64 = 0.95;

/// Below this utilization, a resource can't be the cause of a backlog.
const RELAXED_UTILIZATION: f64 = 0.5;

/// A reason why a step failed.
#[derive(Clone, Debug)]
pub(crate) enum StepFailure {
    Invalid { codes: Vec<String> },
    Threshold { threshold: Threshold, value: Option<Value>, is_latency: bool },
    MissingSamples { metric: Metric, count: u64 },
    Backlog { delivered_per_second: f64 },
    Missing { arrived_fraction: f64 },
    Rejected { fraction: f64 },
    GeneratorBehind { writes: u64 },
    Superseded { fraction: f64, has_enough_keys: bool },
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
                | Self::Superseded { has_enough_keys: false, .. }
                | Self::TooFewWrites { .. }
                | Self::Corrupted
        )
    }
}

impl fmt::Display for StepFailure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid { codes } => write!(out, "invalid run ({})", codes.join(", ")),
            Self::Threshold { threshold, value: Some(value), .. } => {
                write!(out, "{threshold} ({})", value.show(threshold.metric().unit))
            }
            Self::Threshold { threshold, .. } => write!(out, "{threshold} (not measured)"),
            Self::MissingSamples { metric, count } => {
                write!(out, "{} {metric} (to allow some, add a threshold on {metric})", units::count(*count))
            }
            Self::Backlog { delivered_per_second } => {
                write!(out, "growing backlog ({} delivered)", writes_per_second(*delivered_per_second))
            }
            Self::Missing { arrived_fraction } => {
                write!(out, "only {} of deliveries arrived", units::percent(*arrived_fraction))
            }
            Self::Rejected { fraction } => write!(out, "{} of writes rejected", units::percent(*fraction)),
            Self::GeneratorBehind { writes } => {
                write!(out, "{} writes not offered on time", units::count(*writes))
            }
            Self::TooFewWrites { lossy_rate } => write!(
                out,
                "too few writes to rule out the losses seen at {} (increase --duration)",
                writes_per_second(*lossy_rate)
            ),
            Self::Corrupted => out.write_str("keys were lost, or values have wrong checksums"),
            Self::Unrecorded => out.write_str("coordinator overloaded"),
            Self::Superseded { fraction, .. } => write!(out, "{} superseded", units::percent(*fraction)),
        }
    }
}

/// Describes a finished step of the test with this index.
pub(crate) fn describe(test: usize, step: NextStep, run: &Run, failures: &[StepFailure]) -> LoadStep {
    LoadStep {
        test,
        rate: step.rate,
        purpose: if step.is_long() { StepPurpose::Confirmation } else { StepPurpose::Search },
        problems: failures.iter().map(StepFailure::to_string).collect(),
        link_utilization: link_utilization(run),
        cpu_utilization: cpu_utilization(run),
    }
}

fn link_utilization(run: &Run) -> Option<f64> {
    [metric::UPLINK, metric::DOWNLINK]
        .into_iter()
        .filter_map(|link| run.metrics.number(link))
        .reduce(f64::max)
}

fn cpu_utilization(run: &Run) -> Option<f64> {
    if run.conditions.is_simulated() {
        run.metrics.number(metric::NODE_CPU)
    } else {
        run.details.usage.machine_busy_fraction
    }
}

/// Returns the reasons why a step failed, or nothing if it passed.
pub(crate) fn failures(
    kind: SubjectKind,
    step: NextStep,
    result: &Run,
    thresholds: &[Threshold],
) -> Vec<StepFailure> {
    let arrived_fraction = result.details.arrived_fraction;
    let rejected = result.metrics.or_zero(metric::REJECTED_WRITES);
    let rejected_fraction = rejected / (rejected + result.metrics.or_zero(metric::WRITES)).max(1.0);

    let mut failures = Vec::new();
    if !result.verdict.status.is_valid() {
        let codes = result.verdict.reasons().map(|reason| reason.code.clone()).unique().collect_vec();
        failures.push(StepFailure::Invalid { codes });
    }
    for threshold in thresholds {
        // Only long steps include faults, so other steps may be missing metrics such as detection latency.
        if !threshold.is_met_by(result).unwrap_or(!step.is_long()) {
            let value = result.metrics.get(threshold.metric());
            let is_latency = threshold.metric().unit == Unit::Seconds && value.is_some();
            failures.push(StepFailure::Threshold { threshold: threshold.clone(), value, is_latency });
        }
    }

    if has_backlog(result) {
        failures
            .push(StepFailure::Backlog { delivered_per_second: result.metrics.or_zero(metric::DELIVERED) });
    }
    if arrived_fraction < MIN_ARRIVED {
        failures.push(StepFailure::Missing { arrived_fraction });
    } else if arrived_fraction * (1.0 - rejected_fraction) < MIN_ARRIVED {
        failures.push(StepFailure::Rejected { fraction: rejected_fraction });
    }
    let writes = result.metrics.count(metric::DROPPED_WRITES) + result.metrics.count(metric::UNISSUED_WRITES);
    if writes as f64 > step.rate * result.conditions.measured_seconds * MAX_DROPPED {
        failures.push(StepFailure::GeneratorBehind { writes });
    }
    if kind == SubjectKind::Library
        && result.metrics.count(metric::DIVERGED) + result.metrics.count(metric::LOST_KEYS) > 0
    {
        failures.push(StepFailure::Corrupted);
    }
    if result.details.fleet.as_ref().is_some_and(FleetResult::has_slow_coordinator) {
        failures.push(StepFailure::Unrecorded);
    }
    failures
}

/// Checks that few writes were overwritten in flight. With enough keys for the rate, that only happens if the cluster
/// is slow, or by chance in a step with few writes, so two standard deviations are allowed for.
pub(crate) fn superseded(run: &Run, has_enough_keys: bool) -> Option<StepFailure> {
    let fraction = run.metrics.or_zero(metric::SUPERSEDED);
    let deviation = (MAX_SUPERSEDED / run.metrics.or_zero(metric::WRITES).max(1.0)).sqrt();
    let limit = MAX_SUPERSEDED + if has_enough_keys { 2.0 * deviation } else { 0.0 };
    (fraction > limit).then_some(StepFailure::Superseded { fraction, has_enough_keys })
}

/// Whether the extra writes of a step only overwrote each other, compared with one at half its rate or less.
pub(crate) fn has_leveled_off(slower: &Run, run: &Run) -> bool {
    let [before, now] = [slower, run].map(|run| run.metrics.or_zero(metric::BANDWIDTH));
    now <= MAX_PLATEAU_GROWTH * before && run.metrics.or_zero(metric::SUPERSEDED) >= MIN_PLATEAU_SUPERSEDED
}

/// As in `run`, a threshold on a latency fails if samples are missing, unless another one says how many may be.
pub(crate) fn missing_samples(run: &Run, thresholds: &[Threshold]) -> Option<StepFailure> {
    let is_tolerated = |metric| thresholds.iter().any(|threshold| threshold.tolerates(metric));
    let mut metrics = thresholds.iter().filter_map(Threshold::missing_samples);
    let metric = metrics.find(|&metric| run.metrics.count(metric) > 0 && !is_tolerated(metric))?;
    Some(StepFailure::MissingSamples { metric, count: run.metrics.count(metric) })
}

/// Latency also rises after a fault, at any rate. That is left to the user's threshold, unless a resource is busy.
fn has_backlog(run: &Run) -> bool {
    run.metrics.count(metric::BACKLOG_GROWS) > 0
        && (run.conditions.faults.is_empty() || has_busy_resource(run))
}

/// Whether a link or a CPU was busy enough to delay anything.
pub(crate) fn has_busy_resource(run: &Run) -> bool {
    [link_utilization(run), cpu_utilization(run)].iter().any(|used| *used >= Some(RELAXED_UTILIZATION))
}

#[cfg(test)]
mod tests {
    use rumormill_results::VerdictStatus;

    use super::*;
    use crate::search::StepLength;

    /// The failures of a step that delivered 1,000 writes, after a change.
    fn failures_after(change: impl FnOnce(&mut Run)) -> Vec<StepFailure> {
        let mut run = Run::default();
        run.metrics.set(metric::WRITES, 1_000);
        run.details.arrived_fraction = 1.0;
        change(&mut run);
        failures(
            SubjectKind::Linked,
            NextStep { rate: 10.0, length: StepLength::Long, repetition: 0 },
            &run,
            &[],
        )
    }

    #[test]
    fn rejected_writes_count_toward_the_one_percent_that_may_fail() {
        for (rejected, arrived_fraction, passes) in [(9, 1.0, true), (11, 1.0, false), (6, 0.994, false)] {
            let failures = failures_after(|run| {
                run.metrics.set(metric::REJECTED_WRITES, rejected);
                run.details.arrived_fraction = arrived_fraction;
            });
            assert_eq!(failures.is_empty(), passes, "{rejected}: {failures:?}");
        }
    }

    #[test]
    fn rising_latency_after_a_fault_is_a_backlog_only_on_a_busy_resource() {
        for (has_fault, uplink, passes) in [(false, 0.1, false), (true, 0.1, true), (true, 0.9, false)] {
            let failures = failures_after(|run| {
                run.metrics.set(metric::BACKLOG_GROWS, 1);
                run.metrics.set(metric::UPLINK, uplink);
                if has_fault {
                    run.conditions.faults.insert("crash".to_owned(), 1);
                }
            });
            assert_eq!(failures.is_empty(), passes, "{has_fault}, {uplink}");
        }
    }

    #[test]
    fn only_a_valid_step_passes() {
        for status in [VerdictStatus::Valid, VerdictStatus::Saturated, VerdictStatus::Invalid] {
            assert_eq!(failures_after(|run| run.verdict.status = status).is_empty(), status.is_valid());
        }
    }
}
