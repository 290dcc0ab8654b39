//! Simulated comparisons of several protocols on the command line.

use std::{fs, thread};

use rumormill_results::{Run, Summary, metric};
use rumormill_scenario::presets;

use crate::{
    common::Warnings,
    measured::{Measured, Simulated},
    process::clean_command,
    support::{self, binary},
};

/// The coordinator of the protocol central crashes, and later three other nodes.
const COORDINATOR_CRASH: &str = r#"
fault = [{ at = "5s", kind = "crash", nodes = [0] }, { at = "15s", kind = "crash", nodes = [7, 8, 9] }]
cluster = { nodes = 50 }
workload = { writes_per_second = 1.0 }
phases = { measure = "40s" }
"#;

/// Combines packet loss, slow and partitioned nodes, and conflicting writes.
const MIXED_FAULTS: &str = r#"
fault = [
    { at = "2s", kind = "pause", for = "3s", nodes = 2 },
    { at = "5s", kind = "partition", for = "20s", nodes = 5, direction = "out" },
    { at = "10s", kind = "skew", for = "20s", nodes = 2, drift = 1.0 },
    { at = "30s", kind = "block", for = "2s", every = "5s", repeat_for = "20s", nodes = 2 },
]
network = { latency = "20ms", loss = 0.05 }
workload = { writes_per_second = 2.0, hot_keys = 10, hot_fraction = 0.5, delete_fraction = 0.1 }
phases = { measure = "60s", cool_down = "60s" }
"#;

/// The variants in the result of these arguments.
fn results(arguments: &[&str]) -> Vec<Run> {
    let out = tempfile::tempdir().expect("a temporary directory");
    let path = out.path().join("run");
    let run = clean_command(binary())
        .args(arguments)
        .args(["--on", "sim", "--repetitions", "1", "--quiet", "--out"])
        .arg(&path)
        .output()
        .expect("the program runs");
    assert_eq!(run.status.code(), Some(0), "{run:?}");
    support::results(&path)
}

#[test]
fn only_the_central_protocol_depends_on_its_coordinator() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let scenario = dir.path().join("scenario.toml");
    fs::write(&scenario, COORDINATOR_CRASH).expect("writable");
    let runs = results(&[
        "compare",
        scenario.to_str().expect("a path"),
        "--protocol",
        "central,all-to-all,rumormill",
    ]);

    for variant in &runs {
        let undetected = variant.count(metric::UNDETECTED);
        let unconverged = variant.count(metric::UNDELIVERED);
        if variant.labels.variant == "central" {
            // Each member detects the failure of the coordinator itself, but no later ones.
            assert_eq!(undetected, 3);
            assert!(unconverged > 20, "{unconverged}");
        } else {
            assert_eq!((undetected, unconverged), (0, 0), "{}", variant.labels.variant);
        }
    }
    assert_eq!(runs.len(), 3);
}

#[test]
fn idle_traffic_is_quadratic_for_all_to_all_and_linear_for_gossip() {
    let per_node = |nodes: &str, protocol: &str| {
        let run = ["run", "--preset", "idle", "--seconds", "10", "--nodes", nodes, "--protocol", protocol];
        results(&run)[0].number(metric::MESSAGES)
    };
    for (protocol, expected) in [("all-to-all", 59.0 / 29.0), ("central", 1.0), ("rumormill", 1.0)] {
        let growth = per_node("60", protocol) / per_node("30", protocol);
        assert!((growth / expected - 1.0).abs() < 0.1, "{protocol}: {growth}");
    }
}

#[test]
fn protocols_without_election_have_no_election_metrics() {
    let run = ["compare", "--protocol", "rumormill,all-to-all", "--nodes", "10", "--seconds", "10"];
    let runs = results(&[&run[..], &["--set", "node.election=majority"]].concat());
    let [gossip, mesh] = &runs[..] else { panic!("{} variants", runs.len()) };
    assert_eq!(gossip.details.nodes_without_leader, 0);
    assert_eq!(gossip.number(metric::LEADERLESS), 0.0);
    assert!(!mesh.metrics.has(metric::ELECTIONS), "{mesh:?}");
    assert_eq!(mesh.verdict.warnings, gossip.verdict.warnings, "{mesh:?}");
}

#[test]
fn a_setting_without_effect_causes_a_warning() {
    let warns = |strategy: &str| {
        let run =
            ["run", "--preset", "idle", "--nodes", "5", "--seconds", "5", "--set", "node.sync_interval=9s"];
        let runs = results(&[&run[..], &["--sync", strategy]].concat());
        runs[0].warns("settings-without-effect")
    };
    assert_eq!([warns("delta-tree"), warns("digest")], [true, false]);
}

#[test]
fn a_preset_applies_to_the_compared_protocols_that_have_it() {
    let hashes = |preset: &str| {
        let line = format!(
            "compare --preset idle -n 5 -d 5s --protocol rumormill,memberlist --set node.preset={preset}"
        );
        let rows = results(&line.split(' ').collect::<Vec<_>>());
        [0, 1].map(|row| rows[row].event_hash().to_owned())
    };

    let ([ours, memberlist], [ours_beside_consul, consul]) = (hashes("lan"), hashes("consul"));
    assert_eq!(ours, ours_beside_consul);
    assert_ne!(memberlist, consul);
}

#[test]
fn a_setting_that_no_protocol_has_is_rejected() {
    let out = tempfile::tempdir().expect("a temporary directory");
    let rejected = |protocols: &str| {
        let run = clean_command(binary())
            .args([
                "compare",
                "--protocol",
                protocols,
                "--nodes",
                "5",
                "--on",
                "sim",
                "--set",
                "node.fanout=2",
            ])
            .args(["--seconds", "5", "--json", "--quiet", "--out"])
            .arg(out.path().join("run"))
            .output()
            .expect("the program runs");
        (run.status.code(), String::from_utf8_lossy(&run.stderr).into_owned())
    };

    let (code, message) = rejected("all-to-all,central");
    assert_eq!(code, Some(2), "{message}");
    expect_test::expect![[r#"
        error: at sweep point protocol=all-to-all: `node.fanout` is not supported by all-to-all or central
        hint: remove it, or use one of: protocol_period, probe_timeout, suspicion_mult
    "#]]
    .assert_eq(&message);
    assert_eq!(rejected("all-to-all,rumormill").0, Some(0));
}

/// One ping and one ack per period, plus a membership request and a full-packet reply every 30 periods.
#[test]
fn the_traffic_of_an_idle_foca_node_matches_its_message_format() {
    for (nodes, fidelity) in [("100", "message"), ("300", "message"), ("100", "quic")] {
        let run = ["run", "--preset", "idle", "--seconds", "60", "--protocol", "foca", "--nodes", nodes];
        let idle = &results(&[&run[..], &["--fidelity", fidelity]].concat())[0];
        let payload = idle.number(metric::PAYLOAD);
        let by_format = 29.0 + 29.0 + (26.0 + 1_150.0) / 30.0;
        assert!((payload / by_format - 1.0).abs() < 0.01, "{payload} at {nodes} nodes, {fidelity}");
    }
}

/// foca sends each write a limited number of times, so about one node in a hundred misses it. This must not
/// hide later writes.
#[test]
fn missed_foca_write_counts_as_one_lost_delivery() {
    let run = ["run", "--preset", "writes", "--nodes", "5", "--seconds", "60", "--protocol", "foca"];
    let deliveries = results(&[&run[..], &["--set", "workload.writes_per_second=5"]].concat())[0]
        .samples(metric::DELIVERY);
    let delivered = deliveries.observed as f64;
    let expected = deliveries.total() as f64;
    assert!(expected > 1_000.0, "{delivered} of {expected}");
    assert!(delivered / expected > 0.95, "{delivered} of {expected}");
}

/// The saved scenario contains the options that changed the result.
#[test]
fn a_saved_scenario_repeats_a_simulated_run_without_options() {
    let out = tempfile::tempdir().expect("a temporary directory");
    let run = |arguments: &[&str], name: &str| {
        let path = out.path().join(name);
        let run = clean_command(binary())
            .args(arguments)
            .args(["--json", "--quiet", "--out"])
            .arg(&path)
            .output()
            .expect("the program runs");
        let result: Summary = serde_json::from_slice(&run.stdout).expect("a result as JSON");
        (result.runs[0].event_hash().to_owned(), path.join("scenario.toml"))
    };

    for options in [
        "--preset crash --nodes 20 --seed 9 --set network.loss=0.1",
        "--preset crash --nodes 20 --protocol foca --set node.gossip_members=4",
        "--preset idle --nodes 5 --seconds 5 --fidelity quic",
    ] {
        let words: Vec<_> = ["run", "--on", "sim"].into_iter().chain(options.split_whitespace()).collect();
        let (first, file) = run(&words, &options.replace(' ', "_"));
        let (again, _) =
            run(&["run", file.to_str().expect("a path")], &format!("{options} again").replace(' ', "_"));

        assert_eq!(first, again, "{options}");
    }
}

#[test]
fn the_help_names_each_protocol() {
    for command in ["run", "compare"] {
        let output = clean_command(binary()).args([command, "--help"]).output();
        let help = String::from_utf8(output.expect("the program runs").stdout).expect("text");
        for protocol in rumormill::standard_registry().protocols().iter() {
            assert!(help.contains(protocol.name()), "{command} --help is missing {}", protocol.name());
        }
    }
}

/// Every combination either runs or is rejected up front. None produces an invalid result.
#[test]
#[ignore = "slow: runs every protocol with every preset"]
fn every_protocol_runs_or_rejects_each_preset_and_mixed_faults() {
    let fits = |protocol: &str| {
        let out = tempfile::tempdir().expect("a temporary directory");
        let faults = out.path().join("faults.toml");
        fs::write(&faults, MIXED_FAULTS).expect("writable");
        let mut scenarios = vec![vec![faults.to_str().expect("a path")]];
        scenarios.extend(presets().map(|preset| vec!["--preset", preset]));

        for scenario in scenarios {
            let run = clean_command(binary())
                .arg("run")
                .args(&scenario)
                .args(["--protocol", protocol, "--nodes", "10", "--on", "sim"])
                .args(["--repetitions", "1", "--quiet", "--overwrite", "--out"])
                .arg(out.path().join("run"))
                .output()
                .expect("the program runs");

            match run.status.code() {
                Some(0) => {}
                Some(2) => drop(support::error_message(&run)),
                _ => panic!("{scenario:?} with {protocol}: {run:?}"),
            }
        }
    };

    thread::scope(|scope| {
        for protocol in ["rumormill", "all-to-all", "central", "cassandra", "foca", "memberlist"] {
            scope.spawn(move || fits(protocol));
        }
    });
}

/// If many agents join together, some miss the announcement of a member.
/// They learn of it when they first exchange tables.
/// In 8 of 12 runs of the Go library (Serf 0.9.4) with 60 agents, this took 63 to 82 s.
#[test]
#[ignore = "slow: boots 24 clusters"]
fn a_boot_lasts_until_all_agents_know_each_other() {
    let mut longest = 0.0_f64;
    for seed in 1..=24 {
        let seed = seed.to_string();
        let run = [
            "run",
            "--preset",
            "join",
            "--protocol",
            "memberlist",
            "--set",
            "node.preset=consul",
            "--nodes",
            "60",
            "--seconds",
            "2",
        ];
        let runs = results(&[&run[..], &["--seed", &seed]].concat());
        assert_eq!(runs[0].details.booted_nodes, 60, "seed {seed}");
        longest = longest.max(runs[0].number(metric::BOOT));
    }

    assert!((60.0..95.0).contains(&longest), "{longest}");
}

/// Measured on 20 Nomad 1.11.3 servers: 156 B/s each when idle, and 247 B/s of UDP while five crashed.
#[test]
fn simulated_nomad_bandwidth_matches_real_servers() {
    let sent = |options: &[&str]| {
        let cluster = ["run", "--protocol", "memberlist", "--nodes", "20", "--set", "cluster.boot=join"];
        let nomad = ["--set", "node={preset='wan', serf=true, tags='nomad', name='n{}.global'}"];
        let run = results(&[&cluster[..], &nomad, options].concat()).remove(0);
        let all = run.number(metric::BANDWIDTH);
        (all, all - run.number(metric::TCP))
    };

    // The first regular push/pull comes after 60 to 120 s.
    let (idle, _) = sent(&["--preset", "idle", "--seconds", "300", "--set", "phases.warm_up=2m"]);
    assert!((idle / 156.0 - 1.0).abs() < 0.1, "{idle}");

    let crashes = r#"fault=[{kind="crash", at="1s", nodes=5, over="16s"}]"#;
    let (_, crashing) = sent(&["--preset", "crash", "--set", crashes, "--set", "phases.measure=20s"]);
    assert!((crashing / 247.0 - 1.0).abs() < 0.1, "{crashing}");
}

/// memberlist fills packets with membership updates first, leaving the rest for user events (`getBroadcasts`
/// in broadcast.go).
#[test]
fn membership_updates_that_delay_writes_cause_a_warning() {
    let backlog_warning = |loss: &str| {
        let run = [
            "run",
            "--preset",
            "writes",
            "--protocol",
            "memberlist",
            "--set",
            "node.preset=serf",
            "--nodes",
            "100",
            "--set",
            loss,
        ];
        let gossip = ["--set", "node.gossip_nodes=1", "--set", "node.gossip_interval=1s"];
        let load = ["--set", "workload.write_bytes=128", "--set", "workload.writes_per_second=2"];
        let runs = results(&[&run[..], &gossip, &load, &["--set", "phases.warm_up=30s"]].concat());
        support::messages(&runs[0], "gossip-backlog")
    };

    assert_eq!(backlog_warning("network.loss=0"), "");
    let warning = backlog_warning("network.loss=0.3");
    assert!(warning.contains("because membership updates"), "{warning}");
}

/// memberlist refuses over 20 MiB of state (`maxPushStateBytes` in net.go). Three nodes have 18 or 24 MB of values.
#[test]
fn a_state_that_memberlist_would_refuse_makes_the_run_invalid() {
    for (keys, code) in [(6_000, 0), (8_000, 3)] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let arguments = format!(
            "run --on sim --protocol memberlist --nodes 3 --duration 30s --rate 1 --value-size 1000 --out out \
             --set cluster.keys_per_node={keys} --set cluster.age=7d --set phases.crash_round=false"
        );
        let output = support::output(dir.path(), &arguments);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert_eq!(support::result(&dir.path().join("out")).warns("oversized-state"), code == 3);
    }

    let hunt = "hunt --protocol memberlist --nodes 3 --rate 1 --value-size 1000 --state-size 8MB --set cluster.age=7d";
    let dir = tempfile::tempdir().expect("a temporary directory");
    assert!(
        support::error_message(&support::output(dir.path(), &format!("{hunt} --quiet"))).contains("20 MiB")
    );
}
