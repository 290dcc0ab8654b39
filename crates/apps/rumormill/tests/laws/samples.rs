//! Users can recompute the statistics of a summary from its CSV files.

use std::{cell::RefCell, collections::BTreeMap};

use itertools::Itertools;
use proptest::{prelude::*, test_runner::TestCaseResult};
use rumormill_results::{Row, Summary};

use crate::{
    generator::{ANY, FAULT, NETWORK, scenarios, with_faults},
    outputs::read_csv,
    program::{Outcome, run, runs_of},
    runner::check,
};

const PERCENTILES: [(&str, f64); 6] =
    [("p50", 0.5), ("p90", 0.9), ("p95", 0.95), ("p99", 0.99), ("p999", 0.999), ("max", 1.0)];

/// Histograms have three significant digits.
const PRECISION: f64 = 0.001;

/// The samples of each distribution, as values with their counts.
type Samples = BTreeMap<String, Vec<(f64, u64)>>;

#[test]
fn statistics_follow_from_the_samples() {
    let fixed = "cluster.nodes = 10; phases.warm_up = '2s'; phases.measure = '20s'";
    let menu = [
        ("repetitions", 0.85, "3, 2"),
        ("protocol", 0.2, "'all-to-all', 'cassandra', 'memberlist', 'foca'"),
        ("matrix.nodes", 0.3, "[8, 12]"),
        ("phases.crash_round", 0.5, "true"),
        // The shorter one ends the run while writes and crashes are outstanding.
        ("phases.cool_down", 1.0, "'0s', '10s'"),
        ("workload.writes_per_second", 1.0, "2, 0.3, 80"),
        ("workload.hot_keys", 0.2, "2"),
        ("workload.joins_per_second", 0.3, "0.2"),
        ("workload.leaves_per_second", 0.2, "0.1"),
    ];
    let kinds = |kind: &str| ["crash", "restart", "partition", "pause", "leave", "loss"].contains(&kind);
    let ours = [("node.sync", 0.8, ANY), ("node.election", 0.2, ANY)];
    let scenarios = with_faults(scenarios(fixed, &[&menu, NETWORK, &ours]), 1..=2, &[FAULT], kinds);

    // By distribution, whether a row of several runs had censored samples.
    let checked = RefCell::new(BTreeMap::<String, bool>::new());
    check("samples", 16, scenarios, |scenario| {
        let outcome = run(scenario)?;
        let summary = outcome.summary();
        for row in &summary.rows {
            let buckets = buckets(&outcome, row, &mut checked.borrow_mut());
            statistics_match(row, &buckets, |_| true)?;
            let listed = listed(&outcome, &summary, row)?;
            statistics_match(row, &listed, |name| ["convergence", "detection"].contains(&name))?;
        }
        Ok(())
    });

    let checked = checked.into_inner();
    assert!(checked["convergence"] && checked["detection"], "{checked:?}");
    assert!(["bandwidth", "catch-up", "catch-up-bytes"].iter().all(|name| checked.contains_key(*name)));
}

/// The lines of `histograms.csv` that belong to a row.
fn buckets(outcome: &Outcome, row: &Row, checked: &mut BTreeMap<String, bool>) -> Samples {
    let mut samples = Samples::new();
    for line in read_csv(outcome, "histograms.csv") {
        if line["variant"] == row.variant && row.point.pairs().all(|(key, value)| line[key] == value) {
            let bucket = (line["value"].parse().expect("a number"), line["count"].parse().expect("a count"));
            samples.entry(line["metric"].clone()).or_default().push(bucket);
            *checked.entry(line["metric"].clone()).or_default() |=
                line["censored"] != "0" && row.samples.runs > 1;
        }
    }
    samples
}

/// The latencies in the `samples.csv` files of a row's runs.
fn listed(outcome: &Outcome, summary: &Summary, row: &Row) -> Result<Samples, TestCaseError> {
    let mut samples = Samples::new();
    for run in runs_of(summary, row) {
        for line in read_csv(outcome, &format!("{}/samples.csv", run.directory)) {
            prop_assert_eq!(&line["seed"], &run.seed.to_string());
            let name = if line["kind"] == "write" { "convergence" } else { "detection" };
            let latency = line["latency_s"].parse().ok().map(|seconds| (seconds, 1));
            samples.entry(name.to_owned()).or_default().extend(latency);
        }
    }
    Ok(samples)
}

/// Checks the distributions whose names `is_wanted` accepts. A row must have samples if and only if it has a median.
fn statistics_match(row: &Row, samples: &Samples, is_wanted: fn(&str) -> bool) -> TestCaseResult {
    let reported: BTreeMap<_, _> =
        row.metrics.iter().map(|(metric, value)| (metric.name(), value.number)).collect();
    let names: Vec<_> =
        reported.keys().filter_map(|name| name.strip_suffix("-p50")).filter(|name| is_wanted(name)).collect();
    let sampled = samples.iter().filter(|(_, values)| !values.is_empty()).map(|(name, _)| name.as_str());
    prop_assert_eq!(names.iter().copied().sorted().collect_vec(), sampled.collect_vec());

    for name in names {
        let values =
            samples[name].iter().copied().sorted_by(|left, right| left.0.total_cmp(&right.0)).collect_vec();
        let count = values.iter().map(|(_, count)| count).sum::<u64>() as f64;
        let percentile = |fraction: f64| {
            let mut seen = 0;
            let reaches_rank = |(_, count_of_value): &&(f64, u64)| {
                seen += count_of_value;
                seen as f64 >= fraction * count
            };
            values.iter().find(reaches_rank).expect("the last value has the highest rank").0
        };

        let mut expected =
            PERCENTILES.map(|(statistic, fraction)| (statistic, percentile(fraction))).to_vec();
        // The mean bandwidth is bytes divided by uptime.
        if name != "bandwidth" {
            expected.push((
                "mean",
                values.iter().map(|(value, count)| value * *count as f64).sum::<f64>() / count,
            ));
        }
        for (statistic, expected) in expected {
            let actual = reported[&format!("{name}-{statistic}")];
            // Sizes are whole bytes, and times whole microseconds.
            let step = if name.ends_with("bytes") { 0.5 } else { 1e-6 };
            prop_assert!(
                (actual - expected).abs() <= PRECISION * actual + step,
                "{name}-{statistic} of {} is {actual}, but the samples give {expected}",
                row.name()
            );
        }
    }
    Ok(())
}
