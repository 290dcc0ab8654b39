//! Tests the presets `join`, `new-node`, `outage` and `partition`.

use std::path::Path;

use rumormill_results::{Metric, RatioMetric, Statistic, Summary, metric};

use crate::{
    measured::Measured,
    support::{command, measure, normalized_stdout, summary},
};

const COMPARE: &str = "compare --on sim --sync full,delta --repetitions 1";

fn summarize(dir: &Path, arguments: &str) -> Summary {
    normalized_stdout(&mut command(dir, &format!("{arguments} --quiet --overwrite --out out")), 0);
    summary(&dir.join("out"))
}

fn both_rows(summary: &Summary, metric: Metric) -> [f64; 2] {
    [0, 1].map(|row| summary.rows[row].number(metric))
}

#[test]
#[ignore = "slow: runs several comparisons"]
fn ratios_compare_catch_up_bytes_whatever_the_duration() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    for (preset, tripled) in [("new-node", "15s"), ("outage", "2m"), ("partition", "2m")] {
        let arguments = format!("{COMPARE} --preset {preset} --nodes 6");
        let short = summarize(dir, &arguments);
        let [full, delta] = both_rows(&short, metric::CATCH_UP_BYTES);
        let ratio = short.headline.as_ref().expect("a headline").ratio;
        assert!((ratio * delta / full - 1.0).abs() < 0.01, "{preset}: {ratio} vs. {full} / {delta}");
        assert_eq!(short.rows[0].relative, Some(ratio), "{preset}");

        let long = summarize(dir, &format!("{arguments} --duration {tripled}"));
        for metric in [metric::CATCH_UP, metric::CATCH_UP_BYTES] {
            assert_eq!(both_rows(&long, metric), both_rows(&short, metric), "{preset}: {metric}");
        }
        assert!(long.headline.is_some(), "{preset}");
        assert_eq!(summarize(dir, "compare out/scenario.toml").headline, long.headline, "{preset}");
    }
}

#[test]
fn ratios_compare_bandwidth_unless_every_point_is_a_single_catch_up() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (options, expected) in [
        ("--nodes 2,5", RatioMetric::CatchUpBytes),
        ("--nodes 5 --rate 0,5", RatioMetric::CatchUpBytes),
        ("--nodes 5 --rate 0,5 --set fault.nodes=2", RatioMetric::Bandwidth),
    ] {
        let summary = summarize(dir.path(), &format!("{COMPARE} --preset new-node {options}"));
        assert_eq!(summary.ratio_metric, expected, "{options}");
    }
}

#[test]
fn a_simulated_node_fetches_thousands_of_keys_as_fast_as_a_real_one() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let arguments = "compare --on sim,local --preset new-node -n 3 --state-size 300kB --repetitions 1";
    let summary = summarize(dir.path(), arguments);
    for metric in [metric::CATCH_UP, metric::CATCH_UP_BYTES] {
        let [simulated, real] = both_rows(&summary, metric);
        assert!((simulated / real - 1.0).abs() < 0.2, "{metric}: {simulated} vs. {real}");
    }
}

#[test]
fn the_rate_determines_how_many_writes_a_node_misses() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let sweep = "run --on sim --sync delta --repetitions 1 --preset outage --nodes 6 --rate 1,100";
    let summary = summarize(dir.path(), sweep);
    assert_eq!([0, 1].map(|row| summary.rows[row].samples.writes), [10, 1_000]);

    let [few, many] = both_rows(&summary, metric::CATCH_UP_BYTES);
    assert!(few < many, "{few} vs. {many}");
}

#[test]
fn small_clusters_form_within_a_second() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = "run --preset join --on sim --nodes 3,10 --duration 2s --repetitions 5";
    for variant in measure(dir.path(), line) {
        assert!(variant.number(metric::BOOT) <= 1.0, "{:?}", variant.metrics);
    }
}

/// Sending 20 × 20 kB at 1 Mbit/s takes 3.2 s.
#[test]
fn a_node_joins_the_tree_within_twice_the_transfer_time() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = "run --preset new-node --on sim --nodes 20 --state-size 20kB --values random \
        --set network.rate=1mbit --repetitions 3";
    for variant in measure(dir.path(), line) {
        let time_us = variant.micros(metric::CATCH_UP.at(Statistic::Max));
        assert!(time_us < 6_400_000, "{time_us}");
    }
}
