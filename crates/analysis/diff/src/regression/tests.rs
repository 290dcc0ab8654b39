//! Tests of the regression rule on synthetic runs.

use std::{collections::BTreeMap, time::Duration};

use rand::RngExt;
use rumormill_protocol::seeded_rng;
use rumormill_results::{
    Histogram, Invocation, Problem, Run, Severity, Statistic, Summary, SummaryBuilder, code,
};
use rumormill_scenario::Protocols;

use super::*;
use crate::{Comparison, Conclusion, InvalidResults, Pairing, SettingDifferences, Side};

/// A run of 10 nodes with this bandwidth.
fn run(seed: u64, bandwidth: f64) -> Run {
    let mut run = Run { seed, ..Run::default() };
    run.labels.variant = "delta".into();
    run.conditions.nodes = 10;
    run.metrics.set(metric::BANDWIDTH, bandwidth);
    run
}

/// Runs with consecutive seeds.
fn runs(first_seed: u64, bandwidths: &[f64]) -> Vec<Run> {
    (first_seed..).zip(bandwidths).map(|(seed, bandwidth)| run(seed, *bandwidth)).collect()
}

fn bandwidth_finding(old: Vec<Run>, new: Vec<Run>) -> Finding {
    find(&diff_runs(old, new, None), "bandwidth-mean").finding
}

fn summarize(runs: &[Run]) -> Summary {
    let plan = runs.iter().map(|run| (run.labels.point.clone(), run.labels.variant.clone(), run.seed));
    let mut builder = SummaryBuilder::new("run", Invocation::default(), plan);
    runs.iter().enumerate().for_each(|(index, run)| builder.add(index, run));
    builder.summary()
}

#[derive(Debug)]
struct Compared {
    conclusion: Conclusion,
    diff: Diff,
    settings: SettingDifferences,
}

fn comparison(runs: Sides<Vec<Run>>, criteria: &Criteria) -> Result<Compared, InvalidResults> {
    let summaries = runs.map(|runs| summarize(&runs));
    let origins = BTreeMap::new();
    let sides = summaries.as_ref().map(|summary| Side::new(summary, &summary.rows, &origins));
    let Comparison { pairing, diff, judgment, .. } =
        Comparison::new(Pairing::of_results(sides, &Protocols::default()), criteria)?;
    Ok(Compared { conclusion: judgment.conclusion, diff, settings: pairing.settings })
}

fn diff_runs(old: Vec<Run>, new: Vec<Run>, min_effect: Option<f64>) -> Diff {
    let criteria = Criteria { min_effect, ..Criteria::default() };
    comparison(Sides { old, new }, &criteria).expect("both results are valid").diff
}

fn find<'a>(diff: &'a Diff, metric: &str) -> &'a ComparedMetric {
    diff.rows
        .iter()
        .find(|row| row.metric.name() == metric)
        .unwrap_or_else(|| panic!("{metric} in {:#?}", diff.rows))
}

#[test]
fn different_experiments_and_invalid_results_are_not_evaluated() {
    let old = run(1, 600.0);
    let mut new = run(2, 600.0);
    new.method_version = Run::METHOD_VERSION + 1;
    new.conditions.nodes = 20;
    let reasons = |old, new| {
        let compared = comparison(Sides { old, new }, &Criteria::default()).expect("both are valid");
        assert_eq!(compared.conclusion, Conclusion::NotComparable);
        Vec::from_iter(compared.settings.experiment_settings)
    };

    let lines = reasons(vec![old.clone()], vec![new.clone()]);
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert!(lines[0].contains("method_version"), "{lines:?}");
    let numbers: Vec<u32> = lines[1].split(' ').filter_map(|word| word.parse().ok()).collect();
    assert_eq!(numbers, [10, 20], "{lines:?}");

    let at = |nodes: &str| {
        let mut run = old.clone();
        run.labels.point = [("cluster.nodes", nodes.to_owned())].into_iter().collect();
        run
    };
    let lines = reasons(vec![at("10"), at("20")], vec![at("20")]);
    assert_eq!(lines, ["only OLD has the sweep point cluster.nodes=10"]);
}

#[test]
fn an_invalid_new_row_is_a_regression_only_if_its_nodes_are_to_blame() {
    let with = |problems: &[(Severity, &'static str)]| {
        let mut side = runs(1, &[600.0; 3]);
        for run in &mut side {
            run.verdict.extend(problems.iter().map(|&(severity, code)| Problem::new(severity, code, "Why.")));
        }
        side
    };
    let conclusion =
        |old, new| comparison(Sides { old, new }, &Criteria::default()).map(|found| found.conclusion);
    let defect = (Severity::Invalid, code::INCOMPLETE_STATE);
    let overload = (Severity::Saturated, code::CPU_OVERLOAD);

    assert_eq!(conclusion(with(&[]), with(&[defect])), Ok(Conclusion::Regression));
    let reasons = vec!["NEW delta is invalid. cpu-overload: Why.".to_owned()];
    assert_eq!(conclusion(with(&[]), with(&[overload])), Err(InvalidResults(reasons)));
    assert!(conclusion(with(&[]), with(&[defect, overload])).is_err());
    assert!(conclusion(with(&[]), with(&[defect, (Severity::Stopped, code::INTERRUPTED)])).is_err());
    assert!(conclusion(with(&[defect]), with(&[defect])).is_err());

    // The scenario may be to blame.
    let mut larger = with(&[defect]);
    larger.iter_mut().for_each(|run| run.conditions.nodes = 20);
    assert!(conclusion(with(&[]), larger).is_err());
}

#[test]
fn a_marked_latency_is_not_judged() {
    let side = |latency_us, machine_delay_us| {
        let mut runs = runs(1, &[600.0; 3]);
        for variant in &mut runs {
            variant.metrics.set(metric::WRITES, 60);

            let mut latencies = Histogram::default();
            latencies.record(Duration::from_micros(latency_us));
            variant.set_distribution(metric::CONVERGENCE, latencies);
            variant.verdict.machine_delay_us = machine_delay_us;
            variant.mark_invalid_metrics();
        }
        runs
    };
    let conclusion = |machine_delay_us, criteria: &Criteria| {
        let sides = Sides { old: side(30_000, None), new: side(90_000, machine_delay_us) };
        comparison(sides, criteria).expect("both are valid").conclusion
    };

    assert_eq!(conclusion(None, &Criteria::default()), Conclusion::Regression);
    assert_eq!(conclusion(Some(70_000), &Criteria::default()), Conclusion::NoRegression);

    let only = Criteria { only: vec![metric::CONVERGENCE.at(Statistic::Mean)], ..Criteria::default() };
    assert_eq!(conclusion(Some(70_000), &only), Conclusion::Marked);
}

#[test]
fn a_fault_that_does_not_heal_is_a_regression() {
    let measured_run = |seed, healed_seconds: Option<f64>| {
        let mut result = run(seed, 600.0);
        let unhealed = Value { is_lower_bound: true, ..Value::exact(60.0) };
        result.metrics.set(metric::RECOVERY, healed_seconds.map_or(unhealed, Value::exact));
        result
    };
    let side = |from: u64, healed| (from..from + 8).map(|seed| measured_run(seed, healed)).collect();

    let diff = diff_runs(side(0, Some(5.0)), side(10, None), None);
    let row = find(&diff, "recovery");
    assert_eq!(
        (row.finding, row.means.new.number, row.means.new.is_lower_bound),
        (Finding::Worse, 60.0, true)
    );
    assert!(!row.means.old.is_lower_bound);

    // "More than 60 s" is no improvement over 90 s.
    let diff = diff_runs(side(0, Some(90.0)), side(10, None), None);
    assert_eq!(find(&diff, "recovery").finding, Finding::NotEvaluated);
}

#[test]
fn a_regression_is_both_large_and_significant() {
    let finding = |new: [f64; 3]| bandwidth_finding(runs(1, &[999.0, 1_000.0, 1_001.0]), runs(11, &new));

    assert_eq!(finding([1_059.0, 1_060.0, 1_061.0]), Finding::Worse);
    assert_eq!(finding([899.0, 900.0, 901.0]), Finding::Better);
    assert_eq!(finding([1_039.0, 1_040.0, 1_041.0]), Finding::Small);
    assert_eq!(finding([900.0, 1_200.0, 1_500.0]), Finding::NotSignificant);
}

/// The finding for a metric with these values in runs of different seeds, or `None` if it isn't judged.
fn finding_of(
    metric: Metric,
    values: Sides<[f64; 3]>,
    boot: &str,
    min_effect: Option<f64>,
) -> Option<Finding> {
    let side = |first_seed, values: [f64; 3]| {
        let mut side = runs(first_seed, &[600.0; 3]);
        for (run, value) in side.iter_mut().zip(values) {
            run.metrics.set(metric, value);
            run.conditions.settings = vec![format!("cluster.boot={boot}").into()];
        }
        side
    };
    let diff = diff_runs(side(1, values.old), side(11, values.new), min_effect);
    let row = find(&diff, &metric.name());
    row.is_judged.then_some(row.finding)
}

#[test]
fn a_large_shift_of_all_runs_needs_no_significance_for_steady_metrics() {
    let old = [8.0, 9.0, 10.0];
    let shifted = Sides { old, new: [10.1, 11.0, 20.0] };
    let named = |name| Metric::find(name).expect("a metric");

    for metric in
        ["bandwidth-mean", "convergence-mean", "detection-mean", "join-propagation-p50", "boot"].map(named)
    {
        assert_eq!(finding_of(metric, shifted, "join", None), Some(Finding::Worse), "{metric}");
        assert_eq!(finding_of(metric, shifted, "join", Some(0.6)), Some(Finding::Small), "{metric}");
        for new in [[9.9, 11.0, 20.0], [10.1, 10.2, 13.0]] {
            let finding = finding_of(metric, Sides { old, new }, "join", None);
            assert_eq!(finding, Some(Finding::NotSignificant), "{metric}: {new:?}");
        }
    }
    for metric in ["convergence-p99", "recovery", "catch-up-p50", "catch-up-bytes-p50"].map(named) {
        assert_eq!(finding_of(metric, shifted, "join", None), Some(Finding::NotSignificant), "{metric}");
    }
    assert_eq!(finding_of(metric::BOOT, shifted, "warm", None), None);
}

#[test]
fn the_printed_rule_names_the_tolerances_that_apply() {
    let side = |first_seed, bandwidths: &[f64]| {
        let mut side = runs(first_seed, bandwidths);
        side.iter_mut().for_each(|run| run.metrics.set(metric::MEMORY_PER_NODE, 1.0));
        side
    };
    for (min_effect, [any, cost, shift]) in [(None, [5, 50, 25]), (Some(0.3), [30, 50, 30])] {
        let diff = diff_runs(side(1, &[8.0, 9.0, 10.0]), side(11, &[10.1, 11.0, 20.0]), min_effect);
        let rule = crate::layout::rule(&diff);
        assert!(rule.contains(&format!("more than {any}% worse ({cost}% for CPU and memory)")), "{rule}");
        assert!(rule.contains(&format!("more than {shift}% with every new run")), "{rule}");
    }
}

#[test]
fn one_run_with_a_safety_violation_is_a_regression() {
    for metric in [metric::TWO_LEADERS, metric::CONFLICTING_DECISIONS, metric::DISAPPEARED] {
        let values = Sides { old: [0.0; 3], new: [0.0, 1.0, 0.0] };
        assert_eq!(finding_of(metric, values, "warm", None), Some(Finding::Worse), "{metric}");
    }
}

#[test]
fn pairing_by_seed_removes_variance_between_seeds() {
    let old = || runs(1, &[100.0, 300.0, 900.0]);

    assert_eq!(bandwidth_finding(old(), runs(1, &[120.0, 361.0, 1_079.0])), Finding::Worse);
    assert_eq!(bandwidth_finding(old(), runs(11, &[120.0, 361.0, 1_079.0])), Finding::NotSignificant);
    assert_eq!(bandwidth_finding(old(), runs(1, &[100.0, 300.0, 900.0, 5_000.0])), Finding::Same);
}

#[test]
fn the_false_alarm_rate_of_the_t_test_is_below_5_percent() {
    let mut random = seeded_rng(1);
    for (noise, first_seed) in [(0.05, 11), (0.9, 11), (0.9, 1)] {
        let mut draw = |first_seed| {
            let mut side = runs(first_seed, &[600.0; 3]);
            for run in &mut side {
                run.metrics.set(metric::RECOVERY, 1.0 + random.random_range(-noise..noise));
            }
            side
        };
        let diffs = (0..1_000).map(|_| diff_runs(draw(1), draw(first_seed), None));
        let alarms = diffs.flat_map(|diff| diff.rows).filter(|row| row.finding == Finding::Worse).count();
        assert!(alarms < 50, "{alarms} with {noise}");
    }
}

#[test]
fn failures_in_every_run_are_a_regression_however_much_they_vary() {
    let side = |counts: [u64; 3]| {
        let mut side = runs(1, &[600.0; 3]);
        for (run, count) in side.iter_mut().zip(counts) {
            run.metrics.set(metric::FALSE_POSITIVES, count);
        }
        side
    };
    let finding = |old, new| find(&diff_runs(side(old), side(new), None), "false-positives").finding;

    assert_eq!(finding([0; 3], [1, 3, 900]), Finding::Worse);
    assert_eq!(finding([1, 3, 900], [0; 3]), Finding::Better);
    assert_eq!(finding([0; 3], [0, 0, 900]), Finding::NotSignificant);
}

#[test]
fn two_runs_pass_only_if_they_are_identical_or_meet_a_threshold() {
    let conclusion = |bandwidth, threshold: Option<&str>| {
        let thresholds = Vec::from_iter(threshold.map(|text| Threshold::parse(text, true).expect("valid")));
        let sides = Sides { old: 100.0, new: bandwidth }.map(|bandwidth| runs(1, &[bandwidth; 2]));
        let criteria = Criteria { thresholds, ..Criteria::default() };
        comparison(sides, &criteria).expect("valid").conclusion
    };

    assert_eq!(conclusion(100.0, None), Conclusion::NoRegression);
    assert_eq!(conclusion(101.0, None), Conclusion::TooFewRuns);
    assert_eq!(conclusion(109.0, Some("bandwidth <= +10%")), Conclusion::NoRegression);
    assert_eq!(conclusion(111.0, Some("bandwidth <= +10%")), Conclusion::Regression);
}

#[test]
fn a_threshold_does_not_vouch_for_more_losses_in_too_few_runs() {
    let thresholds = vec![Threshold::parse("bandwidth <= +10%", true).expect("valid")];
    let criteria = Criteria { thresholds, ..Criteria::default() };
    for (new, expected) in
        [(233, Conclusion::TooFewRuns), (5, Conclusion::NoRegression), (4, Conclusion::NoRegression)]
    {
        let sides = Sides { old: 5, new }.map(|undelivered| {
            let mut run = run(1, 600.0);
            run.metrics.set(metric::UNDELIVERED, undelivered);
            vec![run]
        });
        assert_eq!(comparison(sides, &criteria).expect("valid").conclusion, expected, "{new}");
    }
}

#[test]
fn far_more_losses_than_a_lossy_baseline_never_pass_as_noise() {
    for (new, expected) in [
        ([0, 2, 1], Conclusion::NoRegression),
        ([0, 0, 900], Conclusion::TooFewRuns),
        ([300, 900, 300], Conclusion::Regression),
    ] {
        let sides = Sides { old: [0, 2, 0], new }.map(|counts| {
            let mut side = runs(1, &[600.0; 3]);
            side.iter_mut().zip(counts).for_each(|(run, count)| run.metrics.set(metric::UNDELIVERED, count));
            side
        });
        assert_eq!(comparison(sides, &Criteria::default()).expect("valid").conclusion, expected, "{new:?}");
    }
}

#[test]
fn a_selected_metric_fails_unless_the_new_side_has_it() {
    let conclusion = |old, new| {
        let sides = Sides { old, new }.map(|count| {
            let mut side = runs(1, &[600.0; 3]);
            for run in &mut side {
                run.metrics.set(metric::WRITES, 10);
                let mut latencies = Histogram::default();
                latencies.add_entries([(100_000, count)]);
                run.set_distribution(metric::CONVERGENCE, latencies);
            }
            side
        });
        let criteria =
            Criteria { only: vec![metric::CONVERGENCE.at(Statistic::Mean)], ..Criteria::default() };
        comparison(sides, &criteria).expect("valid").conclusion
    };

    assert_eq!(conclusion(10, 10), Conclusion::NoRegression);
    assert_eq!(conclusion(10, 0), Conclusion::Regression);
    assert_eq!(conclusion(0, 0), Conclusion::Regression);
}
