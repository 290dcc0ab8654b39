//! Turns a summary of steps into that of a load test.

use std::ops::Add;

use itertools::Itertools;
use rumormill_results::{
    Bottleneck, LimitCause, LoadResult, LoadStep, Metric, MetricGroup, Row, Status, StepPurpose, Summary,
    SummaryKind, Threshold, ThresholdResult, Verdict, VerdictStatus, code, merge_warnings, metric,
};

use crate::variant_test::VariantTest;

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
        let result = outcome(index, test, steps, summary, &mut verdict);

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
    summary.kind = SummaryKind::Load(results.clone());
    summary.thresholds = judge(summary, tests);

    let statuses = ThresholdResult::statuses(&summary.thresholds);
    for result in &mut results {
        result.status = result.status.max(statuses.get(&result.name()).copied().unwrap_or_default());
    }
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
        status: match verdict.status {
            VerdictStatus::Valid => Status::Pass,
            VerdictStatus::Stopped => Status::Stopped,
            VerdictStatus::Saturated | VerdictStatus::Invalid => Status::Invalid,
        },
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

/// Checks the thresholds of the finished tests.
fn judge(summary: &Summary, tests: &[VariantTest<'_>]) -> Vec<ThresholdResult> {
    let given = tests.iter().flat_map(|test| test.step_thresholds.iter().chain(&test.rate_thresholds));
    let given = given.cloned().collect_vec();
    let outcomes = summary.outcome_rows(&given);
    let finished = tests.iter().zip(&outcomes).filter(|(_, row)| row.status.is_valid());

    // Each test may have its own default limit.
    let mut limited: Vec<(Threshold, Vec<&Row>)> = Vec::new();
    for (test, row) in finished.clone() {
        for threshold in test.all_step_thresholds().into_iter().chain(test.rate_thresholds.clone()) {
            match limited.iter_mut().find(|(known, _)| *known == threshold) {
                Some((_, rows)) => rows.push(row),
                None => limited.push((threshold, vec![row])),
            }
        }
    }

    let mut results = Vec::from_iter(limited.into_iter().map(|(threshold, rows)| {
        if given.contains(&threshold) {
            return threshold.evaluate(&rows, &given);
        }
        // The default limit allows as many missing deliveries as a step does.
        threshold.conclude(rows.into_iter().map(|row| (row, threshold.check(row))).collect())
    }));
    results.extend(ThresholdResult::failed_rates(&finished.map(|(_, row)| row).collect_vec(), &results));
    results
}
