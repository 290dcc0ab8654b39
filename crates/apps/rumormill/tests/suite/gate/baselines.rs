//! `diff` checks what a scenario is about, and says what it couldn't compare.

use std::{fs, path::Path};

use rumormill_results::{Metric, MetricGroup, Summary, Value, metric};
use tempfile::TempDir;

use crate::{
    common::Json,
    support::{error_message, normalized_stdout, output, raw_command, summary},
};

#[track_caller]
fn rumormill(dir: &Path, arguments: &str, code: i32) -> String {
    normalized_stdout(&mut raw_command(dir, arguments), code)
}

/// A directory with a small result named `new`.
fn with_result() -> TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    rumormill(dir.path(), "run --on sim --nodes 5 --duration 5s --quiet --out new", 0);
    dir
}

/// Saves a copy of that result's summary, in which `change` has replaced or removed each value.
fn save_copy(dir: &Path, name: &str, change: impl Fn(Metric, Value) -> Option<Value>) {
    let mut copy: Summary = summary(&dir.join("new"));
    let rows = copy.rows.iter_mut().map(|row| &mut row.metrics);
    for metrics in rows.chain(copy.runs.iter_mut().map(|run| &mut run.metrics)) {
        *metrics =
            metrics.iter().filter_map(|(metric, value)| Some((metric, change(metric, value)?))).collect();
    }
    fs::write(dir.join(name), serde_json::to_vec(&copy).expect("plain data")).expect("writable");
}

#[test]
fn each_scenario_is_judged_by_its_own_latency() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let drain = r#"--rate 0 --set fault=[{at="5s",kind="leave",nodes=4,over="20s"}]"#;
    let consensus = "--rate 0 --duration 10s --set workload.proposals_per_second=1";

    for (scenario, old, new, regressed) in [
        ("--preset leader", "election_lease=4s", "election_lease=16s", "election-latency-p50"),
        (
            &format!("{drain} --protocol memberlist"),
            "gossip_interval=200ms",
            "gossip_interval=2s",
            "leave-propagation-p50",
        ),
        ("--duration 10s --runs 5", "sync_interval=1s", "sync_interval=2s", "convergence-p50"),
        (
            "--duration 10s --topology three-zones",
            "sync_interval=1s",
            "sync_interval=200ms",
            "bandwidth-cross-zone",
        ),
    ] {
        for (out, setting) in [("old", old), ("new", new)] {
            let line =
                format!("run --on sim --nodes 12 {scenario} --set node.{setting} -q --overwrite --out {out}");
            rumormill(dir, &line, 0);
        }
        let text = rumormill(dir, "diff old new --markdown", 1);
        assert!(text.contains(&format!("| ✗ {regressed}")), "{text}");
    }

    // No setting of the node slows down only its decisions.
    rumormill(dir, &format!("run --on sim --nodes 5 {consensus} --quiet --overwrite --out new"), 0);
    save_copy(dir, "old.json", |metric, value| {
        let factor = if metric.base() == metric::DECISION { 0.5 } else { 1.0 };
        Some(Value { number: factor * value.number, ..value })
    });
    assert!(
        rumormill(dir, "diff old.json new --markdown", 1)
            .contains("Median decision latency regressed by 100%")
    );
}

#[test]
fn a_threshold_on_the_mean_or_the_median_covers_both() {
    let directory = with_result();
    let dir = directory.path();
    save_copy(dir, "old.json", |metric, value| {
        let is_average = metric.base() == metric::CONVERGENCE && metric.tail_quantile().is_none();
        Some(Value { number: value.number / if is_average { 1.2 } else { 1.0 }, ..value })
    });

    rumormill(dir, "diff old.json new --json", 1);
    for name in ["convergence", "convergence-mean"] {
        rumormill(dir, &format!("diff old.json new --json --threshold {name}<=+30%"), 0);
    }
}

#[test]
fn a_metric_that_the_baseline_lacks_is_listed_and_can_not_pass_a_relative_threshold() {
    let directory = with_result();
    let dir = directory.path();
    save_copy(dir, "old.json", |metric, value| (metric.group != MetricGroup::Bandwidth).then_some(value));

    for format in ["", "--markdown"] {
        let text = rumormill(dir, &format!("diff old.json new {format}"), 0);
        assert!(text.contains("not in the baseline"), "{text}");
        assert!(text.contains("No regression. bandwidth-mean wasn't compared"), "{text}");
    }
    let found = Json::parse(rumormill(dir, "diff old.json new --json", 0));
    assert_eq!(found["diff"]["not_in_baseline"][0]["metric"], "bandwidth-mean");

    for (options, code) in [
        ("--threshold bandwidth<=+10%", 4),
        ("--threshold bandwidth-p99<=+10%", 4),
        ("--only bandwidth", 4),
        ("--threshold convergence<=+10%", 0),
        // An absolute threshold needs no baseline.
        ("--threshold bandwidth<1MB/s", 0),
        ("--threshold bandwidth<1B/s", 1),
        ("--threshold bandwidth<=+10% --threshold convergence<1ms", 1),
    ] {
        let text = rumormill(dir, &format!("diff old.json new {options}"), code);
        assert!(text.contains("compared, because the baseline lacks"), "{options}: {text}");
    }
    assert!(rumormill(dir, "diff new old.json", 1).contains("Vanished from the new result: bandwidth-mean"));
}

#[test]
fn a_relative_threshold_on_a_lower_bound_is_undecided() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    for (cool_down, code) in [("1s", 4), ("30s", 0)] {
        for (out, seed) in [("old", 1), ("new", 2)] {
            let phases = format!("--set phases.cool_down={cool_down} --set phases.crash_round=false");
            rumormill(
                dir,
                &format!("run --on sim -n 10 -d 10s {phases} --seed {seed} -q --overwrite -o {out}"),
                0,
            );
        }
        let text = rumormill(
            dir,
            "diff old new --threshold convergence-mean<=+50% --threshold undelivered<=1000",
            code,
        );
        assert_eq!(text.contains("Lengthen `phases.cool_down`"), code == 4, "{text}");
    }
}

#[test]
fn a_lower_bound_that_seems_better_is_not_compared() {
    let directory = with_result();
    let dir = directory.path();
    save_copy(dir, "cut.json", |metric, value| {
        let is_cut = metric.base() == metric::DETECTION;
        Some(if is_cut { Value { is_lower_bound: true, ..Value::exact(1.0) } } else { value })
    });

    assert!(rumormill(dir, "diff new cut.json", 0).contains("detection-mean wasn't compared"));
    for sides in ["new cut.json", "cut.json cut.json"] {
        rumormill(dir, &format!("diff {sides} --only detection-mean"), 4);
    }
}

#[test]
fn a_cluster_without_zones_owes_no_cross_zone_bandwidth() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    rumormill(dir.path(), "run --on sim -n 6 -d 5s --topology none,three-zones --runs 1 -q -o both", 0);
    rumormill(
        dir.path(),
        "diff both --across topology=three-zones,none --threshold bandwidth<=+50% --json",
        0,
    );
}

#[test]
fn a_name_from_a_later_version_is_quoted_or_explained() {
    let directory = with_result();
    let dir = directory.path();
    let saved = serde_json::to_string(&summary(&dir.join("new"))).expect("plain data");
    let edit = |from, to| fs::write(dir.join("later.json"), saved.replace(from, to)).expect("writable");

    edit(r#""faults":{}"#, r#""faults":{"corrupt":1}"#);
    assert!(rumormill(dir, "report later.json", 0).contains("with a `corrupt` fault"));
    edit(r#""backend":"sim""#, r#""backend":"cloud""#);
    let message = error_message(&output(dir, "report later.json"));
    assert!(message.contains("`cloud`") && message.contains("upgrade rumormill"), "{message}");
}
