//! Tests the wall clock and the stepped clock, which advances only when all nodes are idle.

use std::fs;

use rumormill_results::{Metric, Run, Statistic, metric};
use rumormill_scenario::Clock;

use crate::{
    common::Warnings,
    measured::Measured,
    process::clean_command,
    support::{binary, command, measure, normalized_stdout, output, report_skipped, result, results},
};

/// The relative difference of a metric between two runs.
fn difference(runs: &[Run], metric: Metric) -> f64 {
    (runs[0].number(metric) / runs[1].number(metric) - 1.0).abs()
}

#[test]
#[ignore = "slow: runs real nodes on several networks"]
fn stepped_nodes_agree_with_simulated_packets() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for network in ["", "--set network.latency=2500us", "--topology three-zones", "--set network.rate=1mbit"]
    {
        let both = measure(
            dir.path(),
            &format!("compare --on sim,local --fidelity quic --nodes 20 --set phases.warm_up=1s {network}"),
        );
        assert_eq!([both[0].conditions.clock, both[1].conditions.clock], [None, Some(Clock::Stepped)]);
        for metric in [metric::BANDWIDTH, metric::CONVERGENCE, metric::DETECTION] {
            assert!(difference(&both, metric) < 0.02, "{network}: {metric}");
        }
    }
}

#[test]
fn simulated_messages_recover_from_loss_like_packets_but_warn() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let lossy = "run --on sim --fidelity message,quic --preset writes --nodes 40 \
                 --set network.latency=20ms --set network.loss=3%";
    let both = measure(dir.path(), lossy);
    assert!(difference(&both, metric::CONVERGENCE) < 0.05, "{}", difference(&both, metric::CONVERGENCE));
    assert_eq!(both[0].codes(), ["no-congestion-control"]);
    assert!(!both[1].warns("no-congestion-control"));
}

#[test]
fn each_command_saves_its_clock_in_the_scenario() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (arguments, clock) in [
        ("compare", "stepped"),
        ("compare --clock real", "real"),
        ("compare --processes 2", "real"),
        ("compare --hosts a,b", "real"),
        ("load", "real"),
        ("run --nodes 3", "stepped"),
        ("run --preset idle --force", "stepped"),
        ("run --clock real", "real"),
        ("run --rate 10000 --set matrix.nodes=[3,100000]", "stepped"),
    ] {
        let text = normalized_stdout(&mut command(dir.path(), &format!("{arguments} --print")), 0);
        assert!(text.contains(&format!("clock = \"{clock}\"")), "{arguments}: {text}");
        assert_eq!(text.contains("latency = \"1ms\""), clock == "stepped", "{arguments}");
    }
}

#[test]
fn an_impossible_clock_is_rejected() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for arguments in [
        "compare --set network.latency=0s",
        "compare --on sim,local --set network.latency=0s",
        "load --clock stepped",
        "run --clock stepped --processes 2",
        "run --clock stepped --hosts a,b",
    ] {
        let ended = output(dir.path(), arguments);
        assert_eq!(ended.status.code(), Some(2), "{arguments}");
        assert!(String::from_utf8_lossy(&ended.stderr).contains("--clock"), "{ended:?}");
    }
}

#[test]
fn each_table_report_and_chart_says_what_is_modeled() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let run = "run --clock stepped --nodes 5 --duration 2s --quiet";
    let table = normalized_stdout(&mut command(dir, &format!("{run} --out one --all-metrics")), 0);
    assert!(table.contains("bytes measured, latency modeled"), "{table}");
    assert!(table.contains("shared stores"), "{table}");

    normalized_stdout(&mut command(dir, &format!("{run} --out many --set matrix.nodes=[4,5]")), 0);
    normalized_stdout(&mut command(dir, "report one --plot one.svg"), 0);
    normalized_stdout(&mut command(dir, "report many --plot many.svg"), 0);
    for file in
        ["one/report.html", "one/summary.md", "one.svg", "many/report.html", "many/summary.md", "many.svg"]
    {
        assert!(
            fs::read_to_string(dir.join(file))
                .expect("it was written")
                .contains("bytes measured, latency modeled"),
            "{file}"
        );
    }
}

#[test]
fn run_warms_up_until_the_traffic_with_writes_is_steady() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let run = |options| measure(dir.path(), &format!("run --on sim --nodes 50 {options}")).remove(0);
    let rare = "--sync delta-tree --rate 0.05 --duration 1m --value-size 10kB";
    let both = [run(rare.to_owned()), run(format!("{rare} --set phases.warm_up=2m"))];
    assert!(difference(&both, metric::BANDWIDTH) < 0.05, "{}", difference(&both, metric::BANDWIDTH));
}

/// Runs stepped nodes in a private network namespace after `setup` has configured its loopback interface.
/// Returns `None` without the necessary privileges.
fn on_loopback(setup: &str) -> Option<Run> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let script = format!(
        "ip link set lo up && {setup} && echo ready && \
         '{}' run --repetitions 1 --nodes 8 --duration 3s --value-size 5kB --force --quiet --out out",
        binary()
    );
    let ended =
        clean_command("unshare").current_dir(dir.path()).args(["-rn", "sh", "-c", &script]).output().ok()?;
    ended.stdout.starts_with(b"ready").then(|| result(&dir.path().join("out")))
}

#[test]
#[ignore = "requires unshare, iproute2 and nftables; run by .ci/run"]
fn stepped_clock_tolerates_loopback_delay_and_detects_loss() {
    let Some(baseline) = on_loopback("true") else {
        return report_skipped("network namespaces are unavailable");
    };
    assert_eq!(baseline.details.transport.kernel_drops, 0);

    match on_loopback("tc qdisc add dev lo root tbf rate 20mbit burst 2kb limit 1mb") {
        Some(slow) => {
            let mean = metric::CONVERGENCE.at(Statistic::Mean);
            assert_eq!(slow.number(mean), baseline.number(mean));
            assert_eq!(slow.details.transport, baseline.details.transport);
        }
        None => report_skipped("this kernel cannot delay packets"),
    }

    let firewall = "nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }; \
                    add rule ip t c numgen inc mod 50 0 drop'";
    match on_loopback(firewall) {
        Some(lossy) => assert_eq!(lossy.codes()[0], "kernel-drops"),
        None => report_skipped("this kernel has no firewall"),
    }
}

#[test]
#[ignore = "requires unshare and iproute2; run by .ci/run"]
fn parallel_runs_match_kernel_counters() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let script = format!(
        "ip link set lo up && echo ready && '{}' compare --nodes 12 --duration 10s --jobs 4 --quiet \
         --out out",
        binary()
    );
    let ended = clean_command("unshare").current_dir(dir.path()).args(["-rn", "sh", "-c", &script]).output();
    if !ended.is_ok_and(|ended| ended.stdout.starts_with(b"ready")) {
        return report_skipped("network namespaces are unavailable");
    }

    let runs = results(&dir.path().join("out"));
    assert_eq!(runs.len(), 12);
    for run in runs {
        assert_eq!(run.count(metric::KERNEL_TOTAL), run.details.transport.submitted_wire_bytes);
    }
}
