//! The same load gives the same result as a scenario and as a trace, and a cluster survives any valid trace.

use std::{fs, path::Path, thread};

use proptest::{collection::vec, prelude::*};
use rumormill_protocol::{RngExt, seeded_rng};
use rumormill_results::metric;
use serde_json::{Value, json};

use crate::{
    common::Warnings,
    generator::{ANY, NETWORK, NODE, scenarios},
    program::{Outcome, run, run_command},
    runner::check,
    scenario::{Scenario, seconds},
};

const NODES: usize = 12;

/// Replays `text`. The file outlives the test, so that a failure can be reproduced.
fn replay(scenario: &Scenario, text: &str) -> Result<Outcome, TestCaseError> {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(thread::current().name().expect("a test"));
    fs::write(&path, text)?;
    let option = format!("--trace={}", path.display());
    println!("{option}");
    run_command(scenario, &["run", &option])
}

fn json_lines(rows: &[Value]) -> String {
    rows.iter().map(|row| format!("{row}\n")).collect()
}

fn csv(rows: &[Value]) -> String {
    let columns = ["time", "node", "event", "key", "bytes"];
    let lines =
        rows.iter().map(|row| columns.map(|name| row.get(name).map(Value::to_string).unwrap_or_default()));
    lines.fold(columns.join(","), |text, cells| text + "\n" + &cells.join(","))
}

fn initial_state(keys: usize) -> Vec<Value> {
    let rows = (0..NODES * keys)
        .map(|row| json!({"node": row / keys, "key": format!("k{}", row % keys), "bytes": 128}));
    rows.collect()
}

#[test]
fn the_same_load_gives_the_same_result_however_it_is_described() {
    let faults = "[{ at = '3s', kind = 'crash', nodes = [9] }], [{ at = '1s', kind = 'restart', nodes = [8], for = '4s' }]";
    let menu = [
        ("fault", 0.7, faults),
        ("cluster.boot", 0.3, "'join'"),
        ("workload.values", 1.0, ANY),
        ("workload.change", 0.3, "0.05"),
    ];
    let fixed = "cluster.nodes = 12; cluster.keys_per_node = 1; cluster.age = '0s'
        phases.warm_up = '2s'; phases.measure = '8s'";
    let writes = vec((0..8_000, 0..8, prop_oneof![Just(128), 1..3_000]), 1..30);
    let scenarios = (scenarios(fixed, &[NODE, NETWORK, &menu]), writes).prop_map(|(scenario, mut writes)| {
        // Simultaneous `[[write]]` entries would add keys.
        writes.sort_unstable();
        writes.dedup_by_key(|(at, ..)| *at);
        let tables = writes
            .iter()
            .map(|(at, node, bytes)| format!("{{ at = '{at}ms', node = {node}, bytes = {bytes} }},"));
        scenario.with(&format!("write = [{}]", String::from_iter(tables)))
    });

    check("trace", 3, scenarios, |scenario| {
        let expected = run(scenario)?.fingerprint();
        let rows = export(scenario);
        for text in [json_lines(&rows), csv(&rows)] {
            let replayed = replay(&scenario.with("fault = []; write = []"), &text);
            let replayed = replayed.map_err(|error| TestCaseError::fail(error.to_string()))?;
            let mut differences = &expected ^ &replayed.fingerprint();
            // Only generated workloads are expected to be steady.
            differences.remove("drift");
            prop_assert!(differences.is_empty(), "the trace gives another result: {differences:?}");
        }
        Ok(())
    });
}

/// Converts the writes and faults of a scenario in which each node has one key.
fn export(scenario: &Scenario) -> Vec<Value> {
    let time = |entry: &toml::Value| seconds(&scenario.0["phases.warm_up"]) + seconds(&entry["at"]);
    let mut rows = initial_state(1);
    // Time counts from the first event.
    rows.push(json!({"time": 0, "node": 0, "event": "join"}));
    for fault in scenario.faults() {
        let node = &fault["nodes"][0];
        rows.push(json!({"time": time(fault), "node": node, "event": "crash"}));
        rows.extend(
            fault
                .get("for")
                .map(|down| json!({"time": time(fault) + seconds(down), "node": node, "event": "join"})),
        );
    }
    for write in scenario.0["write"].as_array().expect("a list") {
        rows.push(json!({"time": time(write), "node": write["node"], "key": "k0", "bytes": write["bytes"]}));
    }

    rows.sort_by_key(|row| row.get("time").and_then(Value::as_f64).map(f64::to_bits));
    rows
}

#[test]
fn a_trace_of_uniform_writes_costs_as_much_as_their_rate() {
    let fixed =
        "cluster.nodes = 12; cluster.age = '0s'; workload.writes_per_second = 50; workload.round_robin = true
        phases.warm_up = '10s'; phases.measure = '40s'";
    let menu =
        [("node.sync", 1.0, ANY), ("workload.values", 1.0, ANY), ("cluster.keys_per_node", 1.0, "2, 40")];

    check("traced-rate", 2, scenarios(fixed, &[&menu]), |scenario| {
        let keys = scenario.number("cluster.keys_per_node").expect("a count") as usize;
        let mut random = seeded_rng(scenario.number("seed").expect("a seed") as u64);
        let mut rows = initial_state(keys);
        for write in 0..2_500 {
            let key = format!("k{}", random.random_range(0..keys));
            rows.push(json!({"time": write as f64 / 50.0, "node": write % NODES, "key": key, "bytes": 128}));
        }

        let outcomes = [run(scenario)?, replay(scenario, &json_lines(&rows))?];
        let [expected, replayed] =
            outcomes.map(|outcome| outcome.row().metrics.number(metric::BANDWIDTH).expect("traffic"));
        prop_assert!((replayed / expected - 1.0).abs() < 0.1, "{replayed} B/s instead of {expected} B/s");
        Ok(())
    });
}

/// One node holds `cluster.keys_per_node` keys that never change, and creates and deletes others.
#[test]
fn keys_that_nobody_touches_do_not_change_the_cost_of_deltas() {
    const DELETES_PER_SECOND: f64 = 40.0;
    const OPEN_LEASES: usize = 100;
    const COMPACTION_CYCLES: usize = 3;

    let fixed = "cluster.nodes = 5; node.sync = 'delta'; phases.warm_up = '5s'; phases.crash_round = false";
    let menu = [
        ("cluster.keys_per_node", 1.0, "500, 2000"),
        ("workload.write_bytes", 1.0, "32, 128, 1000"),
        ("workload.values", 1.0, ANY),
    ];

    check("untouched-keys", 3, scenarios(fixed, &[NETWORK, &menu]), |scenario| {
        let untouched = scenario.number("cluster.keys_per_node").expect("a count") as usize;
        let bytes = scenario.number("workload.write_bytes").expect("a size") as usize;
        let mut scenario = scenario.clone();
        scenario.0.retain(|key, _| key != "cluster.keys_per_node" && key != "workload.write_bytes");

        let bandwidth = |untouched: usize, deletes: usize| -> Result<f64, TestCaseError> {
            let lease = |number: usize| format!("lease{number}");
            let keys = (0..untouched).map(|number| format!("k{number}")).chain((0..OPEN_LEASES).map(lease));
            let mut rows = Vec::from_iter(keys.map(|key| json!({"node": 0, "key": key, "bytes": bytes})));
            for number in 0..deletes {
                let time = number as f64 / DELETES_PER_SECOND;
                rows.push(
                    json!({"time": time, "node": 0, "key": lease(OPEN_LEASES + number), "bytes": bytes}),
                );
                rows.push(json!({"time": time, "node": 0, "key": lease(number), "event": "delete"}));
            }

            let row = replay(&scenario, &json_lines(&rows))?.row();
            prop_assert!(!row.warns("dead-data"));
            Ok(row.metrics.number(metric::BANDWIDTH).expect("traffic"))
        };

        // The extra deletes give the last marker time to spread.
        let deletes = COMPACTION_CYCLES * (untouched + OPEN_LEASES) + 300;
        let without = bandwidth(0, deletes)?;
        let with = bandwidth(untouched, deletes)?;
        prop_assert!((with / without - 1.0).abs() < 0.25, "{with} B/s instead of {without} B/s");
        Ok(())
    });
}

#[test]
fn a_result_without_a_warning_pays_for_its_writes() {
    let fixed = "cluster.nodes = 12; cluster.value_bytes = 2000; workload.values = 'random'
        phases.measure = '10s'; workload.writes_per_second = 2";
    let menu = [
        ("node.sync", 0.5, ANY),
        ("network.latency", 0.5, "'20ms', '200ms'"),
        ("phases.warm_up", 0.3, "'0s', '1s'"),
        ("workload.burst_interval", 0.3, "'2s', '5s'"),
    ];
    let scenarios = (scenarios(fixed, &[&menu]), 2..10, 2..60).prop_map(|(scenario, at, rate)| {
        let stages = [(1_000 * at, 2), (900, rate), (9_100 - 1_000 * at, 2)]
            .map(|(ms, rate)| format!("{{ duration = '{ms}ms', writes_per_second = {rate} }}"));
        scenario.with(&format!("stage = [{}]", stages.join(",")))
    });

    check("edges", 4, scenarios, |scenario| {
        let traced = replay(scenario, &json_lines(&export_stages(scenario)))?;
        for outcome in [run(scenario)?, run(&scenario.with("stage = []"))?, traced] {
            let row = outcome.row();
            let [sent, offered, superseded] =
                [metric::BANDWIDTH_CLUSTER, metric::OFFERED, metric::SUPERSEDED]
                    .map(|metric| row.metrics.number(metric).expect("a metric"));
            let needed = offered * (1.0 - superseded) * 2_000.0 * (NODES - 1) as f64;
            prop_assert!(
                sent >= 0.85 * needed || row.warns("late-deliveries"),
                "{sent} B/s can't carry {needed} B/s"
            );
        }
        Ok(())
    });
}

/// Converts stages into evenly spaced inserts.
fn export_stages(scenario: &Scenario) -> Vec<Value> {
    let mut rows = initial_state(1);
    let mut start = 0.0;
    for stage in scenario.0["stage"].as_array().expect("a list") {
        let rate = stage["writes_per_second"].as_integer().expect("a rate") as f64;
        let length = seconds(&stage["duration"]);
        for write in 0..(rate * length).ceil() as u32 {
            let time = start + f64::from(write) / rate;
            rows.push(json!({"time": time, "node": rows.len() % NODES, "key": rows.len(), "bytes": 2_000}));
        }
        start += length;
    }
    rows
}

#[test]
fn a_cluster_recovers_from_any_sequence_of_events() {
    let scenarios = scenarios("phases.cool_down = '5m'", &[&[("node.sync", 1.0, ANY)], NETWORK]);
    check("traced-events", 4, scenarios, |scenario| {
        let rows = random_events(scenario.number("seed").expect("a seed") as u64);
        let outcome = replay(scenario, &json_lines(&rows))?;
        let row = outcome.row();

        prop_assert_eq!(outcome.exit_code, 0, "{}", outcome.stdout);
        for metric in [metric::DIVERGED, metric::LOST_KEYS, metric::UNDELIVERED, metric::UNDETECTED] {
            prop_assert_eq!(row.metrics.number(metric), Some(0.0), "{}", metric);
        }
        let writes = rows.iter().filter(|row| row.get("event").is_some_and(|event| event == "write")).count();
        let accounted: f64 = [metric::WRITES, metric::UNISSUED_WRITES]
            .into_iter()
            .filter_map(|metric| row.metrics.number(metric))
            .sum();
        prop_assert_eq!(accounted, writes as f64);
        Ok(())
    });
}

/// Half of the initial nodes and a few new ones write, crash, leave and join, often at the same time.
fn random_events(seed: u64) -> Vec<Value> {
    let mut random = seeded_rng(seed);
    let mut rows = initial_state(2);
    let mut is_up = Vec::from_iter((0..NODES + 3).map(|node| node < NODES));
    let mut time = 0.0;

    for _ in 0..80 {
        time += [0.0, 0.0, 0.1, 2.0][random.random_range(0..4)];
        let node = random.random_range(NODES / 2..is_up.len());
        let event = match random.random_range(0..10) {
            _ if !is_up[node] => "join",
            0 | 1 => "crash",
            2 => "leave",
            _ => "write",
        };
        is_up[node] = matches!(event, "join" | "write");

        let key = (event == "write").then(|| format!("k{}", random.random_range(0..4)));
        rows.push(json!({"time": time, "node": node, "event": event, "key": key, "value": key}));
    }
    rows
}
