//! A summary is what its runs add up to, and every output says the same.

use std::collections::BTreeSet;

use proptest::{
    prelude::*,
    sample::{select, subsequence},
    test_runner::TestCaseResult,
};
use rumormill_results::{Metric, Row, RunEntry, Status, Summary, Value, VerdictStatus, metric};

use crate::{
    common::Warnings,
    generator::{ANY, scenarios},
    outputs::{csv_matches, outputs_agree},
    program::{Outcome, names, run, run_command, runs_of, warnings},
    runner::{check, is_close},
    scenario::Scenario,
};

/// Settings that provoke warnings, usually in only some rows.
const STRESSORS: [&str; 13] = [
    "",
    "network.latency = '400ms'",
    "network.loss = 0.4",
    "network.rate = '50kbit'; workload.write_bytes = 1000",
    "network.rate = '100kbit'; workload.write_bytes = 4000; cluster.value_bytes = 128",
    "network.downlink_rate = '50kbit'; workload.write_bytes = 4000; cluster.value_bytes = 128",
    "network.latency = '100ms'; network.loss = 0.2; workload.write_bytes = 8000",
    "phases.warm_up = '0s'; phases.cool_down = '0s'",
    "cluster.value_bytes = 16; workload.write_bytes = 1000",
    "cluster.cpu_per_packet = '100ms'",
    "fault = [{ at = '1s', kind = 'partition', nodes = '50%', for = '1m' }]; node.election = 'majority'",
    "fault = [{ at = '1s', kind = 'crash', nodes = [0, 1] }]; cluster.seeds = [0, 1]",
    "fault = [{ at = '0s', kind = 'pause', nodes = '100%', for = '1m' }]",
];

const LOSSES: [Metric; 3] = [metric::UNDELIVERED, metric::LOST_KEYS, metric::DIVERGED];
const BANDWIDTH_LIMIT: f64 = 5000.0;

#[test]
fn a_summary_agrees_with_its_runs() {
    let threshold = format!("['bandwidth < {BANDWIDTH_LIMIT}B/s']");
    let menu = [
        ("repetitions", 0.7, "2, 3"),
        ("thresholds", 0.5, &threshold),
        ("phases.crash_round", 0.3, "true"),
        ("matrix.nodes", 0.3, "[4, 7]"),
        ("matrix.jitter", 0.2, "['0ms', '20ms']"),
        ("workload.writes_per_second", 1.0, "5, 30"),
    ];
    let fixed =
        "cluster.nodes = 6; workload.values = 'random'; phases.measure = '5s'; phases.cool_down = '15s'";
    let strategies =
        prop_oneof![subsequence(names("node.sync", "values"), 1..=2), Just(vec!["full", "delta"])];

    let scenarios =
        (scenarios(fixed, &[&menu]), select(&STRESSORS), strategies).prop_map(|(base, stressor, sync)| {
            let mut scenario = base.with(stressor);
            scenario.set("matrix.sync", sync);
            scenario
        });
    check("summaries", 6, scenarios, agrees_with_its_runs);
}

#[test]
fn all_outputs_of_a_load_test_agree() {
    let menu = [
        ("node.sync", 1.0, ANY),
        ("thresholds", 0.5, "['convergence-p99 <= 20s'], ['convergence-p99 <= 1s']"),
        ("matrix.nodes", 0.3, "[3, 4]"),
        ("network.latency", 0.5, "'400ms'"),
        ("network.rate", 0.3, "'50kbit'"),
        ("network.downlink_rate", 0.3, "'20kbit'"),
    ];
    check("load", 1, scenarios("cluster.nodes = 3; cluster.keys_per_node = 32", &[&menu]), |scenario| {
        let outcome = run_command(scenario, &["load", "--rate=4", "--max-rate=8", "--duration=3s"])?;
        let load = outcome.summary();

        // These warnings don't depend on the write rate.
        let plain = run(&scenario.with("workload.writes_per_second = 4; phases.measure = '3s'"))?.summary();
        for code in ["short-probe-timeout", "no-congestion-control"] {
            // A load test's larger state can fill the link, and that warning replaces the one about probes.
            let is_replaced = code == "short-probe-timeout" && load.warns("link-full");
            prop_assert!(load.warns(code) || is_replaced || !plain.warns(code), "{code} is missing");
        }
        for test in load.load_tests().iter().filter(|test| test.sustained != 0.0) {
            let row = &load.rows[test.row.expect("a reported step")];
            prop_assert_eq!(row.step.as_ref().expect("a step").rate, test.sustained);
            prop_assert!(test.sustained <= test.highest_passing);
            let p99 = row.metrics.number(metric::CONVERGENCE_P99).expect("a passing step has a latency");
            prop_assert!(p99 <= test.convergence_limit.unwrap_or(20.0));
        }

        csv_matches(&outcome, "summary.csv", "rows")?;
        outputs_agree(&outcome, &load)
    });
}

fn agrees_with_its_runs(scenario: &Scenario) -> TestCaseResult {
    let outcome = run(scenario)?;
    let summary = outcome.summary();
    for row in &summary.rows {
        let runs = runs_of(&summary, row);
        prop_assert_eq!(Some(runs.len() as f64), scenario.number("repetitions"));
        keeps_warnings(&outcome, row, &runs)?;
        aggregates(row, &runs)?;
        has_fair_ratio(&summary, row)?;
        has_honest_status(&summary, row, &runs)?;
    }

    csv_matches(&outcome, "runs.csv", "runs")?;
    csv_matches(&outcome, "summary.csv", "rows")?;
    outputs_agree(&outcome, &summary)
}

/// A pass holds for the runs' own figures, and a failure has a cause in them.
fn has_honest_status(summary: &Summary, row: &Row, runs: &[&RunEntry]) -> TestCaseResult {
    prop_assert_eq!(row.status == Status::Invalid, !runs.iter().all(is_valid));
    let has_losses = runs.iter().any(|run| LOSSES.iter().any(|&loss| run.metrics.count(loss) > 0));
    let is_below =
        |run: &&RunEntry| run.metrics.exact(metric::BANDWIDTH).is_some_and(|rate| rate < BANDWIDTH_LIMIT);
    match row.status {
        Status::Ok => prop_assert!(summary.thresholds.is_empty()),
        Status::Pass => prop_assert!(!has_losses && runs.iter().any(is_below)),
        Status::Fail => prop_assert!(has_losses || !runs.iter().all(is_below)),
        Status::Stopped | Status::Invalid => return Ok(()),
    }
    prop_assert_eq!(row.status == Status::Fail, summary.failed_checks(row).next().is_some());
    Ok(())
}

fn keeps_warnings(outcome: &Outcome, row: &Row, runs: &[&RunEntry]) -> TestCaseResult {
    // Drift is judged from all the runs of a row together, so a summary adds it to all of them or to none.
    let row_drifts = runs.iter().all(|run| run.warns("drift"));
    for &run in runs {
        let saved = outcome.result(run);
        let mut expected = warnings(&saved);
        if row_drifts {
            expected.insert("drift");
        }
        prop_assert_eq!(warnings(run), expected);
        prop_assert!(
            run.metrics.iter().all(|(metric, value)| saved.metrics.number(metric) == Some(value.number))
        );
    }
    prop_assert_eq!(warnings(row), runs.iter().flat_map(|&run| warnings(run)).collect::<BTreeSet<_>>());
    Ok(())
}

fn aggregates(row: &Row, runs: &[&RunEntry]) -> TestCaseResult {
    for metric in LOSSES.into_iter().chain([metric::FALSE_POSITIVES, metric::UNDETECTED]) {
        prop_assert_eq!(row.metrics.or_zero(metric), values(runs, metric).iter().sum::<f64>(), "{}", metric);
    }

    for metric in [
        metric::BANDWIDTH,
        metric::DELIVERED,
        metric::CONVERGENCE,
        metric::DETECTION,
        metric::CONVERGENCE_P99,
        metric::RECOVERY,
    ] {
        let values = values(runs, metric);
        prop_assert_eq!(row.metrics.number(metric).is_none(), values.is_empty(), "{}", metric);
        let Some(Value { number: reported, stddev, .. }) = row.metrics.get(metric) else { continue };

        let [least, most] = [f64::min, f64::max].map(|pick| values.iter().copied().fold(values[0], pick));
        let is_right = match metric {
            _ if metric == metric::RECOVERY => is_close(reported, most),
            _ if metric == metric::DELIVERED => is_close(reported, mean(&values)),
            // The law about samples has the exact values. Those of a union lie between those of its parts.
            _ => (0.999 * least..=1.001 * most).contains(&reported),
        };
        prop_assert!(is_right, "{metric} is {reported} ± {stddev:?}, but the runs have {values:?}");
        if values.len() > 1 && ![metric::RECOVERY, metric::CONVERGENCE_P99].contains(&metric) {
            prop_assert!(
                is_close(stddev.unwrap_or(f64::NAN), standard_deviation(&values)),
                "{metric} ± {stddev:?}"
            );
        }
    }
    Ok(())
}

/// A row that lost data, fell behind or is invalid has no ratio and no headline.
fn has_fair_ratio(summary: &Summary, row: &Row) -> TestCaseResult {
    let rows = &summary.rows;
    let has_one_variant = rows.iter().all(|other| other.variant == row.variant);
    let peers: Vec<_> = rows.iter().filter(|other| has_one_variant || other.point == row.point).collect();
    let baseline = *peers.iter().find(|other| other.variant == "delta").unwrap_or(&peers[0]);
    let is_comparable = |row: &Row| {
        let mut losses = LOSSES
            .into_iter()
            .chain([metric::REJECTED_WRITES, metric::DISAPPEARED])
            .filter_map(|metric| row.metrics.number(metric));
        row.status != Status::Invalid
            && !["sync-behind", "late-deliveries", "warm-up-deliveries", "dead-data"]
                .iter()
                .any(|code| row.warns(code))
            && losses.all(|count| count == 0.0)
    };

    let reported = row.relative;
    prop_assert_eq!(reported.is_some(), peers.len() > 1 && is_comparable(row) && is_comparable(baseline));
    if let Some(reported) = reported {
        let [ours, theirs] = [row, baseline].map(|row| row.metrics.or_zero(metric::BANDWIDTH));
        prop_assert!(is_close(reported, ours / theirs), "{reported} for {ours} and {theirs}");
    }
    if row.variant == "full" && baseline.variant == "delta" && peers.len() == rows.len() {
        prop_assert_eq!(summary.headline.as_ref().map(|headline| headline.ratio), reported);
    }
    Ok(())
}

fn is_valid(run: &&RunEntry) -> bool {
    run.verdict == Some(VerdictStatus::Valid)
}

fn values(runs: &[&RunEntry], metric: Metric) -> Vec<f64> {
    runs.iter().filter_map(|run| run.metrics.number(metric)).collect()
}

pub(crate) fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

pub(crate) fn standard_deviation(values: &[f64]) -> f64 {
    let squares: f64 = values.iter().map(|value| (value - mean(values)).powi(2)).sum();
    (squares / (values.len() - 1) as f64).sqrt()
}
