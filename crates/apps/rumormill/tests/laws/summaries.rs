//! A summary is what its runs add up to, and every output says the same.

use std::collections::BTreeSet;

use proptest::{
    prelude::*,
    sample::{select, subsequence},
    test_runner::TestCaseResult,
};
use serde_json::Value;

use crate::{
    generator::{ANY, scenarios},
    outputs::{csv_matches, outputs_agree},
    program::{Outcome, items, metric, metrics, names, run, run_command, runs_of, warnings},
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

const LOSSES: [&str; 3] = ["undelivered", "lost-keys", "diverged"];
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
            prop_assert!(
                warnings(&load).contains(code) || !warnings(&plain).contains(code),
                "{code} is missing"
            );
        }
        for test in items(&load["load"]).iter().filter(|test| test["sustained"] != 0.0) {
            let step = &load["rows"][test["row"].as_u64().expect("an index") as usize];
            prop_assert_eq!(&step["step"]["rate"], &test["sustained"]);
            prop_assert!(test["sustained"].as_f64() <= test["highest-passing"].as_f64());
            prop_assert!(
                metric(step, "convergence-p99") <= test["convergence-limit"].as_f64().or(Some(20.0))
            );
        }

        csv_matches(&outcome, "summary.csv", items(&load["rows"]))?;
        outputs_agree(&outcome, &load)
    });
}

fn agrees_with_its_runs(scenario: &Scenario) -> TestCaseResult {
    let outcome = run(scenario)?;
    let summary = outcome.summary();
    for row in items(&summary["rows"]) {
        let runs = runs_of(&summary, row);
        prop_assert_eq!(Some(runs.len() as f64), scenario.number("repetitions"));
        keeps_warnings(&outcome, row, &runs)?;
        aggregates(row, &runs)?;
        has_fair_ratio(&summary, row)?;

        let status = match metric(row, "bandwidth-mean") {
            _ if !runs.iter().all(is_valid) => "INVALID",
            _ if !scenario.has("thresholds") => "OK",
            // A lower bound can't prove an upper limit.
            _ if warnings(row).contains("late-deliveries") => "FAIL",
            Some(..BANDWIDTH_LIMIT) => "PASS",
            _ => "FAIL",
        };
        prop_assert_eq!(&row["status"], status);
    }

    csv_matches(&outcome, "runs.csv", items(&summary["runs"]))?;
    csv_matches(&outcome, "summary.csv", items(&summary["rows"]))?;
    outputs_agree(&outcome, &summary)
}

fn keeps_warnings(outcome: &Outcome, row: &Value, runs: &[&Value]) -> TestCaseResult {
    for run in runs {
        let saved = outcome.result(run);
        prop_assert_eq!(warnings(run), warnings(&saved));
        prop_assert!(metrics(run).all(|(name, value)| metric(&saved, name) == Some(value)));
    }
    prop_assert_eq!(warnings(row), runs.iter().flat_map(|run| warnings(run)).collect::<BTreeSet<_>>());
    Ok(())
}

fn aggregates(row: &Value, runs: &[&Value]) -> TestCaseResult {
    for name in LOSSES.into_iter().chain(["false-positives", "undetected"]) {
        prop_assert_eq!(metric(row, name).unwrap_or(0.0), values(runs, name).iter().sum::<f64>(), "{}", name);
    }

    let valid: Vec<_> = runs.iter().copied().filter(is_valid).collect();
    let runs = if valid.is_empty() { runs } else { &valid };
    for name in
        ["bandwidth-mean", "delivered", "convergence-p50", "detection-p50", "convergence-p99", "recovery"]
    {
        let values = values(runs, name);
        prop_assert_eq!(metric(row, name).is_none(), values.is_empty(), "{}", name);
        let Some(reported) = metric(row, name) else { continue };

        let [least, most] = [f64::min, f64::max].map(|pick| values.iter().copied().fold(values[0], pick));
        let is_right = match name {
            "recovery" => is_close(reported, most),
            // A percentile of merged samples lies between those of the parts.
            "convergence-p99" => (0.999 * least..=1.001 * most).contains(&reported),
            _ => {
                let spread = row["stddev"][name].as_f64().unwrap_or(f64::NAN);
                is_close(reported, mean(&values))
                    && (values.len() == 1 || is_close(spread, standard_deviation(&values)))
            }
        };
        prop_assert!(
            is_right,
            "{name} is {reported} ± {}, but the runs have {values:?}",
            row["stddev"][name]
        );
    }
    Ok(())
}

/// A row that lost data, fell behind or is invalid has no ratio and no headline.
fn has_fair_ratio(summary: &Value, row: &Value) -> TestCaseResult {
    let rows = items(&summary["rows"]);
    let has_one_variant = rows.iter().all(|other| other["variant"] == row["variant"]);
    let peers: Vec<_> =
        rows.iter().filter(|other| has_one_variant || other["point"] == row["point"]).collect();
    let baseline = *peers.iter().find(|other| other["variant"] == "delta").unwrap_or(&peers[0]);
    let is_comparable = |row: &Value| {
        let mut losses =
            LOSSES.iter().chain(&["rejected-writes", "disappeared"]).filter_map(|name| metric(row, name));
        row["status"] != "INVALID"
            && !["sync-behind", "late-deliveries", "warm-up-deliveries", "dead-data"]
                .iter()
                .any(|code| warnings(row).contains(*code))
            && losses.all(|count| count == 0.0)
    };

    let reported = row["relative"].as_f64();
    prop_assert_eq!(reported.is_some(), peers.len() > 1 && is_comparable(row) && is_comparable(baseline));
    if let Some(reported) = reported {
        let [ours, theirs] = [row, baseline].map(|row| values(&runs_of(summary, row), "bandwidth-mean"));
        let ratios: Vec<_> = ours.iter().zip(theirs).map(|(ours, theirs)| ours / theirs).collect();
        prop_assert!(is_close(reported, mean(&ratios)), "{reported} for the ratios {ratios:?}");
    }
    if row["variant"] == "full" && baseline["variant"] == "delta" && peers.len() == rows.len() {
        prop_assert_eq!(summary["headline"]["ratio"].as_f64(), reported);
    }
    Ok(())
}

fn is_valid(run: &&Value) -> bool {
    run["verdict"] == "valid"
}

fn values(runs: &[&Value], name: &str) -> Vec<f64> {
    runs.iter().filter_map(|run| metric(run, name)).collect()
}

pub(crate) fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

pub(crate) fn standard_deviation(values: &[f64]) -> f64 {
    let squares: f64 = values.iter().map(|value| (value - mean(values)).powi(2)).sum();
    (squares / (values.len() - 1) as f64).sqrt()
}
