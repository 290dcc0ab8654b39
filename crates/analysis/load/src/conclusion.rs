//! Summarizes a variant's steps as one result row.
//!
//! A step is one measurement of a load test, at a fixed write rate.

use rumormill_harness::Variant;
use rumormill_metrics::{Problem, VariantResult, Verdict, VerdictStatus};
use rumormill_protocol::Unit;
use rumormill_report::summary::{Check, Cluster, Point, Samples, Status, Value, is_sync_behind};

use crate::{Bottleneck, ErrorCounts, LimitCause, LoadThresholds, VariantLoad, stepper::StepRunner};

/// The threshold that every load test has implicitly. It appears only if no other one explains the failure.
const SOME_RATE: &str = "sustained > 0";

/// The outcome of load testing one variant.
pub(crate) struct Conclusion {
    pub(crate) row: VariantLoad,
    /// The warnings at the reported rate, and the reason if the test ended early.
    pub(crate) verdict: Verdict,
    /// Each threshold with its outcome in this row.
    pub(crate) checks: Vec<(String, Check)>,
}

/// Builds the row for a variant. `problems` concern the test as a whole rather than a single step.
pub(crate) fn conclude(
    variant: &Variant,
    point: &Point,
    changed_settings: &[String],
    thresholds: &LoadThresholds,
    stepper: &StepRunner,
    problems: Vec<Problem>,
) -> Conclusion {
    let confirmed = stepper.search.sustained();
    let sustained =
        if stepper.is_finished() { confirmed } else { confirmed.or(stepper.search.best_so_far()) };
    let cause = stepper.cause();
    let has_breaking_point = !matches!(
        cause,
        None | Some(LimitCause::Superseded | LimitCause::Coordinator { .. } | LimitCause::Invalidated { .. })
    );

    // If no rate passes, the lowest one is reported, because its warnings may explain why.
    let reported_rate = sustained.or(stepper.search.lowest_failed());
    let steps = stepper.steps.iter().zip(&stepper.results);
    let reported: Vec<&VariantResult> = steps
        .filter(|(step, _)| {
            Some(step.offered_per_second) == reported_rate && step.passed == sustained.is_some()
        })
        .map(|(_, result)| result)
        .collect();

    // A load test saturates the machine on purpose, so a step's verdict doesn't invalidate the test.
    let mut verdict: Verdict = problems.into_iter().chain(stepper.interference_warning()).collect();
    let mut step_verdict = Verdict::default();
    for result in reported.iter().rev() {
        step_verdict.merge(result.verdict.clone());
    }
    verdict.merge_as_warnings(step_verdict);

    let mut codes = Vec::new();
    for diagnostic in verdict.diagnostics() {
        if !codes.contains(&diagnostic.code) {
            codes.push(diagnostic.code.clone());
        }
    }

    let mut row = VariantLoad {
        name: variant.name.to_owned(),
        point: point.clone(),
        status: Status::Invalid,
        warnings: codes,
        conditions: reported
            .last()
            .map(|result| Cluster::new(&variant.scenario.to_toml(), changed_settings, result)),
        backend: variant.backend.name(),
        sustained_writes_per_second: sustained.unwrap_or(0.0),
        breaking_point: if has_breaking_point { stepper.search.breaking_point() } else { None },
        confirmed: confirmed.is_some(),
        is_comparable: stepper.is_finished()
            && confirmed.is_some()
            && reported.iter().all(|result| is_intact(result)),
        errors: error_counts(&reported),
        not_checked: reported.iter().find_map(|result| result.consistency.not_checked),
        limited_by: cause.as_ref().map_or(Bottleneck::None, LimitCause::bottleneck),
        cause,
        steps: stepper.steps.clone(),
        diagnostic_runs: stepper.diagnostic_runs.clone(),
    };
    if !stepper.is_finished() {
        return Conclusion { row, verdict, checks: Vec::new() };
    }

    let checks = checks(&row, reported.last().copied(), thresholds);
    row.status = Status::from_passed(checks.iter().all(|(_, check)| check.passed));
    Conclusion { row, verdict, checks }
}

fn is_intact(step: &VariantResult) -> bool {
    step.verdict.status != VerdictStatus::Invalid
        && step.convergence.undelivered_writes == 0
        && !step.consistency.has_divergence_or_loss()
        && !step.verdict.diagnostics().any(|diagnostic| is_sync_behind(&diagnostic.code))
}

fn error_counts(steps: &[&VariantResult]) -> ErrorCounts {
    let sum = |count: fn(&VariantResult) -> u64| steps.iter().copied().map(count).sum();
    ErrorCounts {
        undelivered: sum(|step| step.convergence.undelivered_writes),
        lost_keys: sum(|step| step.consistency.lost_keys.unwrap_or(0)),
        diverged: sum(|step| step.consistency.diverged.unwrap_or(0)),
        false_positives: sum(|step| step.detection.false_positives),
    }
}

fn checks(
    row: &VariantLoad,
    step: Option<&VariantResult>,
    thresholds: &LoadThresholds,
) -> Vec<(String, Check)> {
    let mut samples = Samples::default();
    if let Some(step) = step {
        samples.add(step);
    }

    let mut checks = Vec::new();
    for threshold in &thresholds.step {
        let metric = threshold.metric();
        let passed = step.and_then(|step| threshold.is_met_by(step)) == Some(true);
        let value = step.and_then(|step| Value::read(metric, step));
        let check = Check::new(row.label(), passed, value, metric.unit);
        checks.push((
            threshold.to_string(),
            Check { insufficient_sample_count: samples.too_few_for(metric), ..check },
        ));
    }

    let rate = row.sustained_writes_per_second;
    let rate_check = |passed| Check::new(row.label(), passed, Some(Value::exact(rate)), Unit::Count);
    for threshold in &thresholds.sustained {
        checks.push((threshold.to_string(), rate_check(threshold.accepts(rate, rate))));
    }
    if rate == 0.0 && checks.iter().all(|(_, check)| check.passed) {
        checks.push((SOME_RATE.to_owned(), rate_check(false)));
    }
    checks
}
