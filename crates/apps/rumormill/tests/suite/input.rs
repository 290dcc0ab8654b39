//! Input is used as written or rejected, and the summary states the assumptions behind it.

use std::{fs, os::unix::fs::symlink, path::Path};

use rand::RngExt;
use rumormill_results::{Metric, Summary, metric};
use tempfile::TempDir;

use crate::{
    common::Warnings,
    measured::Measured,
    support::{command, error_message, normalized_stdout, output, simulate, summary, warns_anywhere},
};

fn dir() -> TempDir {
    tempfile::tempdir().expect("a temporary directory")
}

/// Runs a command that must succeed, and returns its summary.
fn measure(dir: &Path, arguments: &str) -> Summary {
    normalized_stdout(&mut command(dir, &format!("{arguments} --quiet --overwrite --out out")), 0);
    summary(&dir.join("out"))
}

/// A metric of the first row of the result in `dir/out`.
fn saved(dir: &Path, metric: Metric) -> f64 {
    summary(&dir.join("out")).rows[0].number(metric)
}

#[test]
fn replayed_writes_cost_as_much_as_the_same_rate() {
    let dir = dir();
    let common = "cluster = { nodes = 5, keys_per_node = 1000 }\nphases.measure = '30s'\n";
    let entries: String = (0..600).map(|step| format!("{{ at = '{}ms', node = 0 }},", 50 * step)).collect();

    let [rate, replay] =
        ["workload = { writers = 1, writes_per_second = 20 }", &format!("write = [{entries}]")].map(
            |writes| {
                simulate(dir.path(), &format!("{common}{writes}"), "--sync delta --value-size 1kB");
                saved(dir.path(), metric::BANDWIDTH)
            },
        );
    assert!((replay / rate - 1.0).abs() < 0.1, "{replay} instead of {rate} B/s");
}

#[test]
fn simultaneous_writes_by_different_nodes_add_no_keys() {
    let dir = dir();
    let entries: String = (0..10).map(|node| format!("{{ at = '1s', node = {node}, count = 2 }},")).collect();
    simulate(dir.path(), &format!("cluster = {{ nodes = 10, keys_per_node = 2 }}\nwrite = [{entries}]"), "");
    assert_eq!([saved(dir.path(), metric::STATE), saved(dir.path(), metric::SUPERSEDED)], [256.0, 0.0]);
}

/// Sending 10 kB takes 80 ms at 1 Mbit/s, so evenly spaced writes never wait for each other.
#[test]
fn round_robin_writes_are_evenly_spaced() {
    let dir = dir();
    let scenario = "cluster = { nodes = 2, keys_per_node = 1000 }\nnetwork.rate = '1mbit'\n\
                    workload = { write_bytes = 10000, writers = 1, round_robin = true }";
    for rate in ["10", "7.5"] {
        simulate(
            dir.path(),
            scenario,
            &format!("--sync delta-tree --rate {rate} --threshold convergence-p90<100ms"),
        );
    }
}

#[test]
fn a_fanout_above_the_number_of_neighbors_is_rejected() {
    let dir = dir();
    let run = "run --on sim --nodes 30 --duration 2s --sync digest --set node.fanout=20";
    let message = error_message(&output(dir.path(), run));

    for fix in ["node.neighbors=20", "node.peers=uniform"] {
        assert!(message.contains(fix.split('=').next().expect("a key")), "{message}");
        let summary = measure(dir.path(), &format!("{run} --set {fix}"));
        assert!(!warns_anywhere(&summary, "settings-without-effect"), "{summary:?}");
    }
}

#[test]
fn host_ranges_are_expanded_and_other_brackets_are_rejected() {
    let dir = dir();
    let commands =
        normalized_stdout(&mut command(dir.path(), "run --hosts node[01-04,07],[::1] --dry-run -v"), 0);
    let hosts: Vec<_> = commands.split(" -- ").skip(1).filter_map(|rest| rest.split(' ').next()).collect();
    assert_eq!(hosts, ["node01", "node02", "node03", "node04", "node07", "::1"]);

    fs::write(dir.path().join("inventory.ini"), "[gossip]\nhost-a\n").expect("writable");
    let message = error_message(&output(dir.path(), "run --hosts @inventory.ini --dry-run"));
    assert!(message.contains("[gossip]"), "{message}");
}

#[test]
fn real_nodes_report_the_keys_that_only_the_simulator_reads() {
    let dir = dir();
    let scenario = "fidelity = 'message'\ncluster = { nodes = 4, cpu_per_packet = '1us' }\n\
                    phases.measure = '3s'\n\
                    fault = [{ at = '1s', kind = 'block', nodes = [2], for = '1s', drain_per_packet = '1ms' }, \
                    { at = '2s', kind = 'crash', nodes = [3], host = 'up' }]";
    fs::write(dir.path().join("keys.toml"), scenario).expect("writable");

    let warnings = measure(dir.path(), "run keys.toml").warnings;
    for key in ["fault.drain_per_packet", "fault.host", "fidelity", "cluster.cpu_per_packet"] {
        assert!(warnings.iter().any(|warning| warning.text.contains(key)), "{key} in {warnings:?}");
    }
    let simulated = measure(dir.path(), "run keys.toml --on sim");
    assert!(!simulated.warns("settings-without-effect"));
}

#[test]
fn exports_never_overwrite_the_files_of_a_result() {
    let dir = dir();
    let run = "run --on sim --nodes 4 --duration 2s";
    let saved = measure(dir.path(), run);
    for link in ["link.xml", "link.svg"] {
        symlink("out/summary.json", dir.path().join(link)).expect("writable");
    }

    for line in [
        format!("{run} --out new --junit new/summary.json"),
        format!("{run} --junit out/summary.json"),
        format!("{run} --junit link.xml"),
        "load --on sim --out new --junit new/summary.json".to_owned(),
        "report out --plot link.svg".to_owned(),
    ] {
        error_message(&output(dir.path(), &line));
    }
    assert_eq!(summary(&dir.path().join("out")), saved);

    measure(dir.path(), &format!("{run} --junit out/junit.xml"));
    assert!(dir.path().join("out/junit.xml").is_file());
}

#[test]
fn only_simultaneous_outages_count_against_the_cluster_size() {
    let dir = dir();
    let deploy = |seconds: u32| {
        let batches = (0..5).map(|batch| {
            let nodes = format!("{}-{}", 2 * batch, 2 * batch + 1);
            format!("{{ at = '{}s', kind = 'restart', nodes = '{nodes}', for = '{seconds}s' }},", 5 * batch)
        });
        format!(
            "cluster.nodes = 10\nworkload.writes_per_second = 5\nfault = [{}]",
            String::from_iter(batches)
        )
    };

    simulate(dir.path(), &deploy(2), "--threshold diverged<=0");

    fs::write(dir.path().join("overlapping.toml"), deploy(21)).expect("writable");
    let message = error_message(&output(dir.path(), "run overlapping.toml"));
    assert!(message.contains("all 10 nodes"), "{message}");
}

#[test]
fn only_existing_keys_are_deleted() {
    let dir = dir();
    let restarts = r#"--set fault=[{at="5s",kind="restart",nodes=5,for="2s"}]"#;
    let hot_keys = "--set workload.hot_keys=5 --set workload.hot_fraction=0.5";

    for options in ["", restarts, hot_keys] {
        let compare = "compare --on sim --nodes 10 --sync full,delta --set workload.delete_fraction=0.2";
        let summary = measure(dir.path(), &format!("{compare} {options}"));
        assert_eq!(saved(dir.path(), metric::REJECTED_WRITES), 0.0, "{options}");
        assert!(summary.headline.is_some(), "{options}: {:?}", summary.warnings);
    }

    let summary = measure(dir.path(), "run --on sim --nodes 10 --set workload.delete_fraction=0.9");
    assert!(summary.warns("too-few-keys"), "{:?}", summary.warnings);
}

#[test]
fn a_ratio_is_withheld_if_repeated_values_halve_it() {
    let dir = dir();
    let mut random = rumormill_protocol::seeded_rng(1);
    let lines: Vec<_> = (0..5_000).map(|_| format!("{:032x?}\n", random.random::<[u128; 4]>())).collect();
    let compare = |count: usize| {
        fs::write(dir.path().join("values"), lines[..count].concat()).expect("writable");
        measure(dir.path(), "compare --on sim --nodes 30 --duration 10s --sync full,delta --values values")
    };

    let true_ratio = compare(lines.len()).headline.expect("a ratio").ratio;
    for (count, has_ratio) in [(12, false), (200, true)] {
        let summary = compare(count);
        assert!(summary.warns("repeated-values"), "{count} values");
        assert_eq!(summary.headline.is_some(), has_ratio, "{count} values");

        let [full, delta] = [0, 1].map(|row| summary.rows[row].number(metric::BANDWIDTH));
        let ratio = full / delta;
        assert_eq!(ratio > true_ratio / 2.0, has_ratio, "{ratio} instead of {true_ratio}");
    }
}

#[test]
#[ignore = "slow: runs several comparisons"]
fn repeated_values_in_the_baseline_never_inflate_a_ratio_by_half() {
    let dir = dir();
    let mut random = rumormill_protocol::seeded_rng(1);
    let lines: Vec<_> = (0..5_000).map(|_| format!("{:032x?}\n", random.random::<[u128; 4]>())).collect();
    let ratio = |count: usize| {
        fs::write(dir.path().join("values"), lines[..count].concat()).expect("writable");
        let options = "--nodes 20 --rate 200 --duration 5s --sync delta,delta-tree --values values";
        measure(dir.path(), &format!("compare --on sim {options}")).rows[1].relative
    };

    let true_ratio = ratio(lines.len()).expect("a ratio");
    for count in [12, 16, 24] {
        let shown = ratio(count);
        assert!(shown.is_none_or(|shown| shown < 1.5 * true_ratio), "{shown:?} instead of {true_ratio}");
    }
    assert!(ratio(200).is_some());
}

#[test]
fn the_conditions_state_the_rate_per_node_and_the_assumed_history() {
    let dir = dir();
    for (options, expected) in [
        ("--sync digest", ["10 writes/s (30/min per node)", "cluster age 1 day"]),
        ("--writers 2 --set cluster.age=2h", ["(5/s per writer)", "cluster age 2 h"]),
        ("--preset writes --set cluster.age=2h", ["writes/s", "cluster age 2 h"]),
        ("--rate 30/h/node --duration 60s", ["(30/h per node)", "suspicion timeout 6.2 s runs"]),
    ] {
        let line = format!("run --on sim --nodes 20 --quiet --overwrite --out out {options}");
        let text = normalized_stdout(&mut command(dir.path(), &line), 0);
        assert!(expected.iter().all(|part| text.contains(part)), "{text}");
    }
}

#[test]
fn only_outages_that_touch_count_as_simultaneous() {
    let dir = dir();
    let run = |second_at: &str| {
        let batch = |at: &str, nodes: &str| {
            format!(
                "[[fault]]\nat = '{at}'\nkind = 'restart'\nnodes = '{nodes}'\nfor = '3s'\n\
                 every = '20s'\nrepeat_for = '40s'\ntiming = 'synchronized'\n"
            )
        };
        let scenario = format!("phases.measure = '60s'\n{}{}", batch("2s", "0-4"), batch(second_at, "5-9"));
        fs::write(dir.path().join("deploy.toml"), scenario).expect("writable");
        output(dir.path(), "run deploy.toml --on sim --nodes 10 --print")
    };

    assert!(run("12s").status.success());
    assert!(error_message(&run("5s")).contains("stops all 10 nodes at once at 5s"));
}
