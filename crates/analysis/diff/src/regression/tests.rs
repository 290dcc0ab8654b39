//! Tests of the regression rule on synthetic runs.

use std::time::Duration;

use rand::RngExt;
use rumormill_protocol::seeded_rng;
use rumormill_results::{Run, Statistic, Threshold, VerdictStatus};
use rumormill_scenario::Protocols;

use super::*;
use crate::{Comparison, Conclusion, InvalidResults, SavedRun};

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
    find(&evaluate(&Sides { old, new }.map(single_point), &Criteria::default()), "bandwidth-mean").finding
}

fn single_point(runs: Vec<Run>) -> Vec<ComparedPoint> {
    ComparedPoint::group(runs.into_iter().map(SavedRun::from).collect())
}

fn comparison(sides: Sides<Vec<ComparedPoint>>, criteria: &Criteria) -> Result<Comparison, InvalidResults> {
    Comparison::of_results(sides, criteria, &Protocols::default(), &|_, _| {})
}

fn compare(
    old: Vec<ComparedPoint>,
    new: Vec<ComparedPoint>,
    min_effect: Option<f64>,
) -> Result<Diff, InvalidResults> {
    let criteria = Criteria { min_effect, ..Criteria::default() };
    comparison(Sides { old, new }, &criteria).map(|comparison| comparison.diff)
}

fn diff_runs(old: Vec<Run>, new: Vec<Run>, min_effect: Option<f64>) -> Diff {
    compare(single_point(old), single_point(new), min_effect).expect("the results are comparable")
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
        compared.settings.experiment_settings
    };

    let lines = reasons(single_point(vec![old.clone()]), single_point(vec![new.clone()]));
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert!(lines[0].contains("method_version"), "{lines:?}");
    let numbers: Vec<u32> = lines[1].split(' ').filter_map(|word| word.parse().ok()).collect();
    assert_eq!(numbers, [10, 20], "{lines:?}");

    let named = |name: &str| {
        vec![ComparedPoint { name: name.into(), saved: vec![old.clone().into()], ..ComparedPoint::default() }]
    };
    let lines =
        reasons([named("cluster.nodes=10"), named("cluster.nodes=20")].concat(), named("cluster.nodes=20"));
    assert_eq!(lines.len(), 1, "{lines:?}");
    for name in ["OLD", "cluster.nodes=10"] {
        assert!(lines[0].contains(name), "{name} in {lines:?}");
    }

    new.verdict.status = VerdictStatus::Saturated;
    let compared = compare(single_point(vec![old]), single_point(vec![new]), None);
    let InvalidResults(lines) = compared.expect_err("the new run is saturated");
    for name in ["NEW", "delta", "saturated"] {
        assert!(lines[0].contains(name), "{name} in {lines:?}");
    }
}

#[test]
fn a_marked_latency_is_not_judged() {
    let side = |latency_us, machine_delay_us| {
        let mut runs = runs(1, &[600.0; 3]);
        for variant in &mut runs {
            variant.metrics.set(metric::WRITES, 60);

            variant.metrics.set(metric::CONVERGENCE.at(Statistic::Mean), Duration::from_micros(latency_us));
            variant.verdict.machine_delay_us = machine_delay_us;
            variant.mark_invalid_metrics();
        }
        single_point(runs)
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
    assert_eq!((row.finding, row.new, row.new_is_bound), (Finding::Worse, 60.0, true));
    assert!(!row.old_is_bound);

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
            single_point(side)
        };
        let pairs = (0..1_000).map(|_| Sides { old: draw(1), new: draw(first_seed) });
        let alarms: usize =
            pairs.map(|sides| evaluate(&sides, &Criteria::default()).regressions().count()).sum();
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
        let sides =
            Sides { old: 100.0, new: bandwidth }.map(|bandwidth| single_point(runs(1, &[bandwidth; 2])));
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
            single_point(vec![run])
        });
        assert_eq!(comparison(sides, &criteria).expect("valid").conclusion, expected, "{new}");
    }
}

#[test]
fn a_selected_metric_fails_unless_the_new_side_has_it() {
    let conclusion = |old, new| {
        let sides = Sides { old, new }.map(|count| {
            let mut side = runs(1, &[600.0; 3]);
            for run in &mut side {
                run.metrics.set(metric::WRITES, 10);
                run.metrics.set_optional(metric::CONVERGENCE.at(Statistic::Mean), (count > 0).then_some(0.1));
            }
            single_point(side)
        });
        let criteria =
            Criteria { only: vec![metric::CONVERGENCE.at(Statistic::Mean)], ..Criteria::default() };
        comparison(sides, &criteria).expect("valid").conclusion
    };

    assert_eq!(conclusion(10, 10), Conclusion::NoRegression);
    assert_eq!(conclusion(10, 0), Conclusion::Regression);
    assert_eq!(conclusion(0, 0), Conclusion::Regression);
}
