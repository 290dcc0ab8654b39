//! A warning has a cause, names only what its subject accepts, and goes away if its advice is followed.

use std::process::Command;

use proptest::prelude::*;
use regex_lite::Regex;
use rumormill_results::{Summary, metric};

use crate::{
    common::{Json, Warnings},
    generator::{Menu, scenarios},
    program::{BINARY, run, run_command},
    runner::{Tally, check},
    scenario::Scenario,
};

const TROUBLE: Menu<'_> = &[
    ("protocol", 1.0, "'rumormill', 'memberlist', 'cassandra', 'foca', 'all-to-all'"),
    ("cluster.nodes", 1.0, "5, 12"),
    ("cluster.boot", 0.2, "'join'"),
    ("cluster.age", 0.2, "'0s'"),
    ("cluster.cpu_per_packet", 0.1, "'50ms'"),
    ("network.latency", 0.5, "'300ms', '700ms'"),
    ("network.rate", 0.25, "'50kbit'"),
    ("network.downlink_rate", 0.1, "'50kbit'"),
    ("phases.measure", 1.0, "'2s', '10s'"),
    ("phases.warm_up", 0.3, "'0s'"),
    ("phases.cool_down", 1.0, "'1s', '20s'"),
    ("workload.writes_per_second", 1.0, "2, 100"),
];

/// A scenario, the only warning that it should get, and how to follow advice that names a key but no value.
const ALARMS: &[(&str, &str, &str)] = &[
    ("node.sync = 'full'; network.rate = '20kbit'", "link-full", "network.rate = '10mbit'"),
    ("node.sync = 'full'; network.downlink_rate = '20kbit'", "link-full", "network.downlink_rate = '10mbit'"),
    ("cluster.cpu_per_packet = '60ms'", "cpu-full", "cluster.cpu_per_packet = '1ms'"),
    ("node.sync = 'rumor'; network.latency = '300ms'; phases.warm_up = '1m'", "short-probe-timeout", ""),
    (
        "protocol = 'foca'; workload.writes_per_second = 0; network.latency = '300ms'",
        "short-probe-timeout",
        "",
    ),
    (
        "protocol = 'memberlist'; workload.writes_per_second = 0; network.latency = '300ms'",
        "short-probe-timeout",
        "",
    ),
    ("protocol = 'memberlist'; cluster.age = '0s'; cluster.keys_per_node = 400", "drift", ""),
    (
        "protocol = 'memberlist'; workload.writes_per_second = 0; stage = [{ duration = '1m', writes_per_second = 10 }]; cluster.keys_per_node = 400",
        "drift",
        "",
    ),
    (
        "protocol = 'cassandra'; cluster.boot = 'join'; workload.writes_per_second = 1; workload.write_bytes = 1000",
        "drift",
        "",
    ),
    (
        "protocol = 'memberlist'; workload.writes_per_second = 100; cluster.keys_per_node = 400",
        "gossip-backlog",
        "workload.writes_per_second = 10",
    ),
    (
        "protocol = 'memberlist'; node.preset = 'serf'; workload.writes_per_second = 60",
        "gossip-backlog",
        "workload.writes_per_second = 5",
    ),
    ("protocol = 'cassandra'; cluster.age = '0s'; cluster.nodes = 30", "drift", ""),
    ("node.sync = 'full'; cluster.value_bytes = 500; workload.write_bytes = 32", "drift", ""),
    (
        "node.sync = 'full'; workload.joins_per_second = 0.3; workload.leaves_per_second = 0.3; node.expire_after = '30s'",
        "drift",
        "",
    ),
    ("protocol = 'memberlist'; cluster.nodes = 5; phases.measure = '5s'", "unsteady-traffic", ""),
    (
        "node.sync_interval = '5s'; phases.warm_up = '1s'; phases.measure = '20s'; workload.writes_per_second = 3; cluster.keys_per_node = 100",
        "late-deliveries",
        "",
    ),
    (
        "node.sync = 'rumor'; workload.writes_per_second = 0; cluster.nodes = 50; phases.warm_up = '5s'",
        "short-warm-up",
        "",
    ),
    ("phases.cool_down = '100ms'", "not-converged", "phases.cool_down = '1m'"),
    (
        "node.sync = 'iblt'; node.sync_interval = '10ms'; network.latency = '100ms'; phases.measure = '3s'",
        "sync-behind",
        "node.sync_interval = '1s'",
    ),
    (
        "protocol = 'memberlist'; cluster.nodes = 5; workload.writes_per_second = 300; cluster.keys_per_node = 2000",
        "gossip-backlog",
        "workload.writes_per_second = 10",
    ),
];

const SMALL: &str =
    "on = 'sim'; cluster.nodes = 10; workload.writes_per_second = 10; phases.crash_round = false";

#[test]
fn every_key_and_flag_in_a_warning_is_accepted() {
    let names = Regex::new(r"--[a-z-]+|\b(?:cluster|fault|group|network|node|phases|workload)\.[a-z_]+")
        .expect("valid");
    let help = stdout_of(&["run", "--help"]);

    let advised = Tally::new("keys and options");
    check("advice", 30, scenarios("", &[TROUBLE]), |scenario| {
        let keys =
            stdout_of(&["keys", "--json", "--protocol", scenario.text("protocol").expect("a protocol")]);
        let keys = Json::parse(keys);

        let summary = run(scenario)?.summary();
        for warning in summary.runs.iter().flat_map(|run| &run.warnings) {
            for name in names.find_iter(&warning.text).map(|found| found.as_str()) {
                advised.add();
                let is_key = keys.items().iter().any(|key| key["path"] == name);
                prop_assert!(
                    is_key || name.starts_with("--") && help.contains(&format!("{name} ")),
                    "{warning:?}"
                );
            }
        }
        Ok(())
    });
}

#[test]
#[ignore = "slow: some remedies are long runs"]
fn each_cause_gives_one_warning_whose_remedy_works() {
    let mut failures = Vec::new();
    for (settings, code, remedy) in ALARMS {
        let scenario = Scenario::parse(SMALL).with(settings);
        let summary = measure(&scenario, &[]);
        if summary.codes() != [*code] {
            failures.push(format!("{settings}: {:?}", summary.warnings));
            continue;
        }

        let advice = &summary.warnings[0].text;
        let options = advice.split_once("Try ").map_or("", |(_, options)| options.trim_end_matches('.'));
        assert_ne!(options.is_empty(), remedy.is_empty(), "{advice}");
        let summary = measure(&scenario.with(remedy), &Vec::from_iter(options.split_whitespace()));
        if !summary.warnings.is_empty() {
            failures.push(format!("{settings}, after `{advice}`: {:?}", summary.warnings));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "slow: runs many seeds"]
fn healthy_runs_are_quiet() {
    for settings in [
        "cluster.nodes = 35",
        "workload.writers = 1; workload.delete_fraction = 0.1",
        "node.sync = 'full'; workload.delete_fraction = 0.1",
        "protocol = 'cassandra'; cluster.keys_per_node = 20",
        "network.latency = '150ms'; phases.crash_round = true",
        "node.sync = 'full'; node.sync_interval = '10s'",
        "node.sync_interval = '5s'; phases.measure = '10s'",
        "cluster.nodes = 20; workload.joins_per_second = 0.5",
    ] {
        for seed in [1, 100] {
            let scenario = Scenario::parse(SMALL).with(&format!("{settings}; seed = {seed}"));
            let summary = measure(&scenario, &[]);
            assert!(summary.warnings.is_empty(), "{scenario}{:?}", summary.warnings);
        }
    }
}

#[test]
#[ignore = "slow: fills each history with real writes"]
fn models_start_with_the_traffic_that_they_reach_in_time() {
    for settings in
        ["protocol = 'memberlist'", "protocol = 'memberlist'; node.preset = 'serf'", "protocol = 'cassandra'"]
    {
        let warm = Scenario::parse(SMALL).with(settings).with("phases.measure = '2m'; repetitions = 1");
        let [warm, filled] =
            [warm.clone(), warm.with("cluster.age = '0s'; phases.warm_up = '8m'")].map(|scenario| {
                measure(&scenario, &[]).rows[0].metrics.number(metric::BANDWIDTH).expect("a bandwidth")
            });
        assert!((warm / filled - 1.0).abs() < 0.1, "{settings}: {warm} B/s at once, {filled} B/s in the end");
    }
}

fn measure(scenario: &Scenario, options: &[&str]) -> Summary {
    run_command(scenario, &[&["run"], options].concat()).expect("a valid scenario").summary()
}

fn stdout_of(arguments: &[&str]) -> String {
    let output = Command::new(BINARY).args(arguments).output().expect("the binary runs");
    String::from_utf8(output.stdout).expect("UTF-8")
}
