//! Sync strategies behave the same in every command, and their settings either work or are reported.

use rumormill_node::{Config, Peers, SyncStrategy};
use rumormill_results::{Run, Statistic, metric};

use crate::{
    common::{Json, Warnings},
    measured::{Measured, Simulated},
    support::{command, normalized_stdout, output, over_idle, results},
};

/// The variants of a simulated command with this scenario file, or `None` if the input is rejected.
fn try_measure(scenario: &str, command: &str) -> Option<Vec<Run>> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    std::fs::write(dir.path().join("scenario.toml"), over_idle(scenario)).expect("the directory is writable");
    let output = output(dir.path(), &format!("{command} scenario.toml --on sim --quiet --out out"));
    (output.status.code() != Some(2)).then(|| results(&dir.path().join("out")))
}

fn measure(scenario: &str, command: &str) -> Vec<Run> {
    try_measure(scenario, command).expect("valid input")
}

#[test]
#[ignore = "slow: runs several comparisons"]
fn run_and_compare_simulate_the_same_events() {
    let names: Vec<_> = SyncStrategy::all().map(SyncStrategy::name).collect();
    for warm_up in ["", "phases.warm_up = '1s'"] {
        let scenario =
            format!("cluster.nodes = 10\nworkload.writes_per_second = 5\nphases.measure = '5s'\n{warm_up}");
        let comparison = measure(&scenario, &format!("compare --sync {}", names.join(",")));

        for (index, name) in names.iter().enumerate() {
            let row = &comparison[index];
            let run = &measure(&scenario, &format!("run --sync {name}"))[0];
            assert_eq!([&row.labels.variant, &run.labels.variant], [name; 2]);
            assert_eq!(row.event_hash(), run.event_hash(), "{name} {warm_up}");
            assert_eq!(row.details.warm_up_seconds == 1.0, !warm_up.is_empty(), "{name}");
        }
    }
}

fn bandwidth(runs: &[Run]) -> f64 {
    runs[0].number(metric::BANDWIDTH)
}

#[test]
fn full_state_bandwidth_is_proportional_to_the_fanout() {
    let scenario =
        "cluster = { nodes = 30, keys_per_node = 8 }\nworkload.writes_per_second = 5\nphases.measure = '10s'";
    for peers in ["sticky", "uniform"] {
        let with = |fanout| {
            bandwidth(&measure(
                scenario,
                &format!("run --sync full --set node.peers={peers} --set node.fanout={fanout}"),
            ))
        };
        let ratio = with(3) / with(1);
        assert!((2.7..3.3).contains(&ratio), "{peers}: {ratio}");
    }
}

/// The tree is first rebuilt after 20 to 30 s.
#[test]
#[ignore = "slow: simulates a minute of heavy writes"]
fn a_busy_tree_is_no_faster_in_a_short_run_than_in_a_long_one() {
    let scenario = "cluster.nodes = 100\nworkload.writes_per_second = 150\nnetwork.latency = '1ms'";
    let median = |duration| {
        let command = format!("run --sync delta-tree --fidelity message --duration {duration}");
        measure(scenario, &command)[0].number(metric::CONVERGENCE)
    };

    let short = median("5s");
    let long = median("60s");
    assert!((0.9..1.1).contains(&(short / long)), "{short} s vs. {long} s");
}

#[test]
fn a_full_sync_costs_one_round_of_full_state() {
    let scenario =
        "cluster = { nodes = 20, keys_per_node = 8 }\nworkload.writes_per_second = 5\nphases.measure = '20s'";
    let with = |options: &str| bandwidth(&measure(scenario, &format!("run --sync {options}")));
    let full = with("full");
    for sync in ["delta", "delta-tree", "rumor"] {
        let added = with(&format!("{sync} --set node.full_sync_interval=10s")) - with(sync);
        assert!((0.9..1.1).contains(&(added * 10.0 / full)), "{sync}: {added} vs. {full}");
    }
}

#[test]
fn syncs_that_the_measurement_misses_are_reported() {
    let scenario = "cluster.nodes = 5\nnetwork.latency = '100ms'\nphases.measure = '3s'";
    for (setting, code) in
        [("sync_interval=10ms", "sync-behind"), ("full_sync_interval=1m", "unsteady-traffic")]
    {
        assert!(measure(scenario, &format!("run --sync iblt --set node.{setting}"))[0].warns(code));
    }
}

#[test]
fn a_joining_node_does_not_compare_the_state_that_it_is_fetching() {
    let scenario = "cluster = { nodes = 6, keys_per_node = 2000, value_bytes = 16 }
        network.downlink_rate = '500kbit'
        phases.measure = '20s'
        fault = [{ at = '1s', kind = 'join_storm', nodes = 1 }]";
    let runs = measure(scenario, "run --sync digest,merkle,iblt");
    let [digest, merkle, iblt] = [0, 1, 2].map(|row| runs[row].micros(metric::CATCH_UP));
    assert!(merkle.max(iblt) < digest * 12 / 10, "{digest}, {merkle}, {iblt}");
}

/// An exchange that worked in only one direction would take twice as long.
#[test]
fn hashes_converge_as_fast_as_digests() {
    let scenario = "cluster = { nodes = 40, keys_per_node = 8 }\nworkload.writes_per_second = 10\nphases.measure = '10s'";
    for peers in ["sticky", "uniform"] {
        let runs = measure(scenario, &format!("run --sync digest,merkle,iblt --set node.peers={peers}"));
        let [digest, merkle, iblt] = [0, 1, 2].map(|row| runs[row].micros(metric::CONVERGENCE));
        assert!(merkle.max(iblt) < digest * 11 / 10, "{peers}: {digest}, {merkle}, {iblt}");
    }
}

#[test]
fn pushing_to_all_other_nodes_takes_one_round() {
    let scenario = "cluster.nodes = 4\nworkload.writes_per_second = 20\nnode.fanout = 3";
    let result = measure(scenario, "run --sync delta-push");
    assert!(result[0].micros(metric::CONVERGENCE.at(Statistic::Max)) < 1_020_000);
}

#[test]
#[ignore = "slow: runs several comparisons"]
fn a_strategy_is_behind_exactly_when_its_link_cannot_carry_it() {
    // Each node sends 10 × 20 kB twice per second, which is 3.2 Mbit/s.
    let scenario = "cluster = { nodes = 10, keys_per_node = 20, value_bytes = 1000 }\nworkload.writes_per_second = 2\nphases.measure = '8s'";
    for (rate, is_full_behind) in [("200kbit", true), ("2mbit", true), ("50mbit", false)] {
        let result = measure(scenario, &format!("compare --sync full,delta --set network.rate={rate}"));
        let behind = [0, 1].map(|row| result[row].warns("sync-behind"));
        assert_eq!(behind, [is_full_behind, false], "{rate}");
    }
}

#[test]
fn rounds_with_unreachable_peers_do_not_count_as_skipped() {
    for fault in ["kind = 'crash'", "kind = 'partition', for = '8s'", "kind = 'pause', for = '6s'"] {
        let scenario = format!(
            "cluster = {{ nodes = 20, keys_per_node = 10, value_bytes = 1000 }}
            phases.measure = '12s'
            fault = [{{ at = '1s', nodes = '40%', {fault} }}]"
        );
        assert!(!measure(&scenario, "run --sync full")[0].warns("sync-behind"), "{fault}");
    }
}

#[test]
#[ignore = "slow: tries every setting with every strategy"]
fn every_sync_setting_changes_the_events_or_is_reported_or_rejected() {
    // Bursts fill batches and announcements, and the faults make nodes reconnect and compare what they know.
    const SCENARIO: &str = "
        cluster = { nodes = 14, keys_per_node = 4 }
        zones = [{ name = 'a', nodes = '50%' }, { name = 'b', nodes = '50%' }]
        network = { latency = '5ms', jitter = '3ms' }
        workload = { values = 'json', writes_per_second = 90 }
        phases = { warm_up = '1s', measure = '12s', cool_down = '2s' }
        fault = [{ at = '0s', kind = 'crash', nodes = 1 }, { at = '2s', kind = 'join_storm', nodes = 2 }]";
    const CHANGES: [&str; 11] = [
        "sync_interval=700ms",
        "fanout=2",
        "gossip_interval=90ms",
        "gossip_fanout=1",
        "retransmit_mult=1",
        "batch_interval=70ms",
        "children=2",
        "neighbors=4",
        "rotate_every=3s",
        "zone_aware=true",
        "compression=none",
    ];

    let configs = Config::for_all_strategies();
    for config in &configs {
        let (peers, other_peers) =
            if config.peers == Peers::Sticky { ("sticky", "uniform") } else { ("uniform", "sticky") };
        let has_choice = configs.iter().filter(|other| other.sync == config.sync).count() > 1;
        let run = format!("run --sync {}", config.sync);
        let scenario =
            if has_choice { format!("{SCENARIO}\nnode.peers = '{peers}'") } else { SCENARIO.to_owned() };
        let unchanged = measure(&scenario, &run);

        for change in CHANGES.into_iter().chain([format!("peers={other_peers}").as_str()]) {
            let case = format!("{run} --set node.{change}");
            let changed = try_measure(&scenario, &case);
            assert_eq!(changed.is_none(), change.starts_with("peers") && !has_choice, "{case}");
            let Some(changed) = changed else { continue };

            let has_effect = changed[0].event_hash() != unchanged[0].event_hash();
            let is_reported = changed[0].warns("settings-without-effect");
            assert_ne!(has_effect, is_reported, "{case} with {peers} peers");
        }
    }
}

#[test]
fn a_comparison_reports_only_settings_that_affect_no_row() {
    let is_reported = |setting: &str, rows: &str| {
        let result = measure(
            &format!("cluster.nodes = 5\nphases.measure = '2s'\n{setting}"),
            &format!("compare {rows}"),
        );
        result.iter().any(|variant| variant.warns("settings-without-effect"))
    };

    for setting in ["node.fanout = 2", "group = [{ nodes = 2, node.fanout = 2 }]"] {
        assert!(!is_reported(setting, "--sync full,delta-tree"), "{setting}");
        assert!(is_reported(setting, "--sync rumor,delta-tree"), "{setting}");
        assert!(is_reported(setting, "--protocol rumormill,central --sync delta-tree"), "{setting}");
    }
}

#[test]
#[ignore = "slow: runs a whole load test"]
fn sweeps_repetitions_and_load_tests_show_both_warnings() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let options = "--on sim -q -n 3 -d 8s --sync full --state-size 20kB --set network.rate=200kbit --set \
        node.children=5";
    for line in ["run --rate 1,2", "compare --repetitions 2", "load --rate 1 --max-rate 1"] {
        let printed = output(dir.path(), &format!("{line} {options}")).stdout;
        let text = String::from_utf8_lossy(&printed).split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(text.contains("link-full") || text.contains("sync-behind"), "{line}: {text}");
        assert!(text.contains("settings-without-effect"), "{line}: {text}");
    }
}

#[test]
fn diff_compares_the_strategy_and_warm_up_that_were_used() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let run = |line: &str, code| normalized_stdout(&mut command(dir.path(), line), code);
    // Ten nodes need log3(10) + 3 = 5 rounds.
    for (name, options) in [
        ("auto", "full,delta"),
        ("same", "delta,full --set phases.warm_up=10s"),
        ("short", "full,delta --set phases.warm_up=5s"),
    ] {
        run(
            &format!("run --on sim -q -n 10 -d 8s --set node.sync_interval=2s --out {name} --sync {options}"),
            0,
        );
    }

    let same = Json::parse(run("diff auto same --json", 0));
    for key in ["reasons", "different_settings", "different_defaults"] {
        assert_eq!(same[key], serde_json::json!([]), "{key}");
    }
    assert!(run("diff auto short", 4).contains("phases.warm_up"));
}
