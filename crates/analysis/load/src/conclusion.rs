//! Turns a summary of steps into that of a load test.

use std::ops::Add;

use itertools::Itertools;
use rumormill_results::{
    Bottleneck, Check, LimitCause, LoadResult, LoadStep, Metric, MetricGroup, Status, StepPurpose, Summary,
    SummaryKind, Threshold, ThresholdResult, Verdict, VerdictStatus, code, merge_warnings, metric,
};

use crate::variant_test::VariantTest;

/// The threshold that every load test has implicitly. It appears only if no other one explains the failure.
const SOME_RATE: &str = "sustained > 0";

/// Adds the outcome of each test, which replaces the status and the warnings of the steps. `steps` has one
/// entry per row.
pub(crate) fn conclude(summary: &mut Summary, steps: &[LoadStep], tests: &[VariantTest<'_>]) {
    for (row, step) in summary.rows.iter_mut().zip(steps) {
        row.status = match step.purpose {
            StepPurpose::Discarded => Status::Invalid,
            _ => Status::from_passed(step.has_passed()),
        };
        row.step = Some(step.clone());
    }

    let mut verdicts = Vec::new();
    let mut results = Vec::new();
    for (index, test) in tests.iter().enumerate() {
        let mut verdict = test.verdict();
        let mut result = outcome(index, test, steps, summary, &mut verdict);
        if verdict.status.is_valid() {
            judge(&mut result, test, summary);
        }

        // This is how the rates get into the CSV and Prometheus files.
        if let Some(row) = result.row.filter(|_| result.is_conclusive()) {
            for metric in Metric::all().filter(|metric| metric.group == MetricGroup::Load) {
                summary.rows[row].metrics.set_optional(metric, result.number(metric));
            }
        }
        verdicts.push(verdict);
        results.push(result);
    }

    summary.warnings = merge_warnings(&Vec::from_iter(results.iter().map(LoadResult::name).zip(&verdicts)));
    summary.status = results.iter().map(|result| result.status).max().unwrap_or(Status::Invalid);
    summary.kind = SummaryKind::Load(results);
}

/// The outcome of the test with this index. Adds the warnings at the reported rate to `verdict`.
fn outcome(
    test_index: usize,
    test: &VariantTest<'_>,
    steps: &[LoadStep],
    summary: &Summary,
    verdict: &mut Verdict,
) -> LoadResult {
    let search = &test.search;
    let is_finished = verdict.status.is_valid();
    let confirmed = search.sustained();
    let sustained = if is_finished { confirmed } else { confirmed.or(search.best_so_far()) };

    // If no rate passes, the lowest one is reported, because its warnings may explain why.
    let rate = sustained.or(search.lowest_failed());
    let is_reported = |step: &LoadStep| {
        step.belongs_to_search(test_index)
            && Some(step.rate) == rate
            && step.has_passed() == sustained.is_some()
    };
    let reported: Vec<_> = (0..steps.len()).filter(|&index| is_reported(&steps[index])).collect();

    let mut is_intact = true;
    for &index in reported.iter().rev() {
        is_intact &= !summary.rows[index].metrics.has_lost_data();

        // An invalid step is reported only if no rate passed, in which case the test has no valid result.
        let run = &summary.runs[index];
        let status = run.verdict.unwrap_or(VerdictStatus::Invalid);
        verdict.merge(Verdict { status, warnings: run.warnings.clone(), ..Verdict::default() });
    }

    // Divergence is a bug at any rate.
    let runs = summary.runs.iter().zip(steps).filter(|(_, step)| step.test == test_index);
    let mut warnings = runs.flat_map(|(run, _)| &run.warnings);
    let diverged = warnings.find(|warning| warning.code == code::DIVERGED);
    verdict.merge(Verdict { warnings: Vec::from_iter(diverged.cloned()), ..Verdict::default() });

    // Overload excuses errors, but only in a step that failed.
    let has_passed = |step: &LoadStep| step.belongs_to_search(test_index) && step.has_passed();
    let counted = summary.rows.iter().zip(steps).filter(|(_, step)| has_passed(step) || is_reported(step));
    let total = |metric| counted.clone().filter_map(|(row, _)| row.metrics.number(metric)).reduce(f64::add);
    let errors = Metric::all()
        .filter(|metric| LoadResult::is_error(*metric))
        .filter_map(|metric| Some((metric.name(), total(metric)?.ceil() as u64)));

    let cause = test.cause();
    let has_limit = !matches!(
        cause,
        None | Some(
            LimitCause::Plateau
                | LimitCause::Coordinator { .. }
                | LimitCause::Invalidated { .. }
                | LimitCause::Capacity { .. }
        )
    );
    LoadResult {
        variant: test.variant.name.clone(),
        point: test.point.clone(),
        status: if verdict.status == VerdictStatus::Stopped { Status::Stopped } else { Status::Invalid },
        sustained: sustained.unwrap_or(0.0),
        highest_passing: sustained.map_or(0.0, |rate| search.highest_passing(rate)),
        convergence_limit: test.light_load.limit_seconds,
        own_convergence_limit: test.light_load.own_limit_seconds,
        growing_state: test.plan.growing_state,
        peak_deliveries_per_cpu: test.peak(metric::DELIVERIES_PER_CPU),
        lowest_failing: search.breaking_point().filter(|_| has_limit).map(|[_, high]| high),
        confirmed: confirmed.is_some(),
        is_comparable: is_finished && confirmed.is_some() && is_intact,
        limited_by: cause.as_ref().map_or(Bottleneck::None, LimitCause::bottleneck),
        cause,
        row: reported.last().copied(),
        errors: errors.collect(),
        writes: total(metric::WRITES).unwrap_or(0.0) as u64,
        warnings: verdict.warnings.iter().map(|warning| warning.code.clone()).unique().collect_vec(),
        step_thresholds: test.step_thresholds.iter().map(Threshold::to_string).collect(),
        changed_settings: test.changed_settings.clone(),
    }
}

/// Checks the thresholds of a finished test, and sets its status.
fn judge(result: &mut LoadResult, test: &VariantTest<'_>, summary: &mut Summary) {
    let row = summary.reported_step(result);
    let check = |threshold: &Threshold| {
        let metric = threshold.metric();
        let value = match metric.group {
            MetricGroup::Load => result.value(metric),
            _ => row.and_then(|row| row.metrics.get(metric)),
        };
        let passed = value.is_some_and(|value| threshold.accepts(value.number, value.is_lower_bound));
        let mut check = Check {
            insufficient_sample_count: row.and_then(|row| row.samples.too_few_for(metric)),
            ..Check::new(result.name(), passed, value, metric.unit)
        };
        if let Some(row) = row
            && result.step_thresholds.contains(&threshold.to_string())
        {
            check = check.require_all_samples(threshold, &row.metrics, test.step_thresholds.iter());
        }
        ThresholdResult::new(threshold, vec![check])
    };

    let mut outcomes: Vec<_> =
        test.all_step_thresholds().iter().chain(&test.rate_thresholds).map(check).collect();
    if result.sustained == 0.0 && outcomes.iter().all(|outcome| outcome.passed) {
        outcomes.push(check(&Threshold::parse(SOME_RATE, false).expect("the threshold is valid")));
    }
    result.status = Status::from_passed(outcomes.iter().all(|outcome| outcome.passed));

    for mut outcome in outcomes {
        match summary.thresholds.iter_mut().find(|known| known.threshold == outcome.threshold) {
            Some(known) => {
                known.passed &= outcome.passed;
                known.checks.append(&mut outcome.checks);
            }
            None => summary.thresholds.push(outcome),
        }
    }
}
