//! End-of-run checks for diverged nodes and lost keys.

use std::fs;

use rumormill_results::{NotChecked, Run, metric};
use tempfile::TempDir;

use crate::{
    measured::Measured,
    support::{command, normalized_stdout, output, over_idle, result, run, simulate, summary},
};

/// Node 4 misses a write, and the writer crashes. Nodes of `all-to-all` do not forward writes.
const MISSED_WRITE: &str = r#"
cluster.nodes = 6
workload.writes_per_second = 0
phases.measure = "90s"
write = [{at = "2s", node = 5}]
fault = [{at = "1s", kind = "partition", for = "5s", nodes = [4]}, {at = "4s", kind = "crash", nodes = [5]}]
"#;

fn is_intact(result: &Run) -> bool {
    result.number(metric::DIVERGED) == 0.0 && result.number(metric::LOST_KEYS) == 0.0
}

#[test]
fn diverged_nodes_are_shown_and_summed_over_runs() {
    let dir = TempDir::new().expect("a directory");
    for runs in [1, 2] {
        let text = simulate(dir.path(), MISSED_WRITE, &format!("--protocol all-to-all --repetitions {runs}"));
        assert!(text.contains(&format!(" {runs} diverged node")), "{text}");
    }
}

#[test]
fn a_missed_write_is_found_among_many_keys() {
    let dir = TempDir::new().expect("a directory");
    for (protocol, expected) in [("all-to-all", " 1 diverged node"), ("rumormill", "replicas equal")] {
        let options = format!("--protocol {protocol} --repetitions 1 --set cluster.keys_per_node=2000");
        let text = simulate(dir.path(), MISSED_WRITE, &options);
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn only_checked_and_equal_state_passes_a_threshold() {
    let dir = TempDir::new().expect("a directory");
    fs::write(dir.path().join("scenario.toml"), over_idle(MISSED_WRITE)).expect("writable");
    let arguments = "run scenario.toml --on sim --overwrite --out out --threshold diverged<=0 --threshold \
        lost-keys<=0 --protocol";
    for protocol in ["rumormill", "central", "cassandra"] {
        normalized_stdout(&mut command(dir.path(), &format!("{arguments} {protocol}")), 0);
    }

    for (protocol, diverged) in [("all-to-all", Some(1.0)), ("foca", None)] {
        normalized_stdout(&mut command(dir.path(), &format!("{arguments} {protocol}")), 1);
        let check = &summary(&dir.path().join("out")).thresholds[0].checks[0];
        assert!(!check.passed, "{protocol}");
        assert_eq!(check.value, diverged, "{protocol}");
    }
}

#[test]
fn a_rolling_restart_that_outruns_the_state_transfer_loses_every_key() {
    let dir = TempDir::new().expect("a directory");
    for (over, expected) in [("60ms", "✗ 14 lost keys"), ("12s", "replicas equal")] {
        // Each node starts with two keys, and one adds two more.
        let scenario = format!(
            r#"cluster = {{ nodes = 6, keys_per_node = 2 }}
            network.latency = "100ms"
            phases.measure = "30s"
            write = [{{ at = "1s", node = 3, count = 4 }}]
            fault = [{{ at = "8s", kind = "restart", nodes = 6, over = "{over}", for = "1ms" }}]"#
        );
        let text = simulate(dir.path(), &scenario, "--repetitions 1");
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn crashes_overwrites_and_graceful_leaves_hide_no_loss_in_a_rolling_restart() {
    let dir = TempDir::new().expect("a directory");
    // One key is overwritten twice per hop until the restart begins.
    let overwrites: Vec<_> =
        (0..160).map(|tick| format!("{},a,write,hot,20", f64::from(tick) / 20.0)).collect();
    let trace = format!("time,node,event,key,bytes\n{}\n", overwrites.join("\n"));
    fs::write(dir.path().join("hot.csv"), trace).expect("writable");

    for (sync, kind) in [("delta", "restart"), ("delta-tree", "restart"), ("delta-tree", "leave")] {
        for (over, expected) in [("60ms", "✗ 1 lost key"), ("24s", "replicas equal")] {
            let scenario = format!(
                r#"cluster = {{ nodes = 6, keys_per_node = 0 }}
                network.latency = "100ms"
                phases.measure = "40s"
                fault = [
                    {{ at = "1s", kind = "crash", nodes = [5] }},
                    {{ at = "8s", kind = "{kind}", nodes = "0-4", over = "{over}", for = "1ms" }},
                ]"#
            );
            let options = format!("--repetitions 1 --sync {sync} --trace hot.csv");
            let text = simulate(dir.path(), &scenario, &options);
            assert!(text.contains(expected), "{sync}, {kind}: {text}");
        }
    }
}

#[test]
fn writes_after_a_total_loss_are_measured() {
    let dir = TempDir::new().expect("a directory");
    let scenario = r#"cluster = { nodes = 6, keys_per_node = 2 }
        network.latency = "100ms"
        phases.measure = "30s"
        write = [{ at = "20s", node = 3, count = 30 }]
        fault = [{ at = "8s", kind = "restart", nodes = "0-5", over = "60ms", for = "1ms" }]"#;
    let text = simulate(dir.path(), scenario, "--repetitions 1");
    assert!(text.contains("lost keys") && text.contains("convergence"), "{text}");
}

#[test]
fn deleted_keys_are_not_lost() {
    let dir = TempDir::new().expect("a directory");
    let scenario = "cluster.nodes = 5\nworkload = {writes_per_second = 20, delete_fraction = 0.5}";
    assert!(is_intact(&run(dir.path(), scenario, &[])));
}

#[test]
fn restarted_nodes_end_with_the_same_state_in_each_protocol() {
    let dir = TempDir::new().expect("a directory");
    for faults in [
        // The first node is the coordinator of `central`.
        "{at = '5s', kind = 'restart', for = '5s', nodes = [0]}",
        // The seed nodes still consider the crashed writer alive when the other node joins.
        "{at = '5s', kind = 'restart', for = '1s', nodes = [4]}, {at = '6s', kind = 'crash', nodes = [5]}",
    ] {
        let scenario = format!("cluster.nodes = 6\nworkload.writes_per_second = 3\nfault = [{faults}]");
        for protocol in ["rumormill", "all-to-all", "central", "cassandra"] {
            let variant = run(dir.path(), &scenario, &["--protocol", protocol]);
            assert!(is_intact(&variant), "{protocol}: {faults}");
        }
    }
}

#[test]
fn writes_in_flight_are_not_reported_as_divergence() {
    let dir = TempDir::new().expect("a directory");
    let scenario = "cluster.nodes = 5\nworkload.writes_per_second = 50\nnetwork.latency = \
        '200ms'\nphases.cool_down = '0s'";
    let result = run(dir.path(), scenario, &[]);
    assert_eq!(result.details.not_checked, Some(NotChecked::WritesMissing));
    assert!(!result.metrics.has(metric::DIVERGED) && !result.metrics.has(metric::LOST_KEYS));
}

#[test]
fn slow_clusters_drain_until_they_converge() {
    let dir = TempDir::new().expect("a directory");
    let slow_link = "network.rate = '100kbit'\nworkload = {writes_per_second = 0, values = 'random'}\n\
        write = [{at = '29s', count = 8, bytes = 60000}]";
    let mut scenarios = vec![slow_link.to_owned()];
    for sync in ["full", "digest", "delta", "delta-push"] {
        scenarios.push(format!(
            "workload.writes_per_second = 1\nnode = {{sync = '{sync}', sync_interval = '1m'}}"
        ));
    }

    for scenario in scenarios {
        let variant = run(dir.path(), &format!("cluster.nodes = 6\n{scenario}"), &[]);
        assert!(is_intact(&variant), "{scenario}");
        assert_eq!(variant.number(metric::UNDELIVERED), 0.0, "{scenario}");
    }
}

#[test]
fn writes_that_outlast_the_drain_are_undelivered_but_not_diverged() {
    let dir = TempDir::new().expect("a directory");
    let scenario = "cluster.nodes = 3\nworkload.writes_per_second = 1\nphases.warm_up = '1s'\n\
        node = {sync = 'delta', sync_interval = '1day'}";
    let variant = run(dir.path(), scenario, &[]);
    assert_eq!(variant.details.not_checked, Some(NotChecked::WritesMissing));
    assert!(variant.count(metric::UNDELIVERED) > 0);
}

#[test]
fn congestion_collapse_is_not_divergence() {
    let dir = TempDir::new().expect("a directory");
    for (out, cause) in [("slow", "network.rate=8kbit --fidelity message"), ("lossy", "network.loss=80%")] {
        let options = format!("--nodes 6 --sync delta-push --set {cause} --repetitions 1");
        output(dir.path(), &format!("run --on sim {options} --out {out}"));
        assert_eq!(
            result(&dir.path().join(out)).details.not_checked,
            Some(NotChecked::WritesMissing),
            "{cause}"
        );
    }
}

#[test]
fn a_load_test_waits_for_slow_intervals() {
    let dir = TempDir::new().expect("a directory");
    let load = "load --on sim --nodes 5 --sync delta --set node.sync_interval=30s \
        --threshold convergence-p50<=5m --rate 1 --max-rate 2";
    assert_eq!(output(dir.path(), load).status.code(), Some(0));
}

#[test]
fn consistency_check_works_in_single_and_multi_process_runs() {
    let dir = TempDir::new().expect("a directory");
    for backend in ["--clock stepped", "--on local --processes 2"] {
        let options = "--nodes 4 --seconds 1 --set workload.writes_per_second=10 --set phases.warm_up=500ms \
            --set phases.crash_round=false";
        let ended = output(dir.path(), &format!("run {backend} {options} --overwrite --out out"));
        assert!(matches!(ended.status.code(), Some(0 | 3)), "{ended:?}");
        assert!(is_intact(&result(&dir.path().join("out"))), "{backend}");
        fs::remove_dir_all(dir.path().join("out")).expect("removable");
    }
}
