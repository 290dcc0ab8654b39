//! A workload without faults is what the result says it is, and stays that way.

use std::{fs, path::Path, sync::LazyLock};

use proptest::prelude::*;
use rumormill_results::{Row, metric};

use crate::{
    common::Warnings,
    generator::{ANY, BASE, Menu, scenarios},
    program::{Outcome, names, run_command},
    runner::{Tally, check},
    scenario::Scenario,
    summaries::{mean, standard_deviation},
};

/// An upper bound on what a full state needs for each key, apart from its value.
const KEY_OVERHEAD_BYTES: f64 = 12.0;

const WRITES: Menu<'_> = &[
    // A scenario can't refer to a file of values, so this name stands for `--values VALUES_FILE`.
    ("name", 0.3, "'with-values-file'"),
    ("workload.values", 1.0, ANY),
    ("cluster.nodes", 1.0, "5, 12, 30"),
    ("phases.measure", 1.0, "'10s', '20s', '30s'"),
    ("workload.writes_per_second", 1.0, "2, 10, 40"),
    ("workload.write_bytes", 0.7, "32, 400, 1000"),
    ("workload.writers", 0.25, "1, '20%'"),
    ("workload.burst_interval", 0.15, "'2s', '5s'"),
    ("workload.round_robin", 0.15, "true"),
];

const STATE: Menu<'_> = &[
    ("cluster.keys_per_node", 0.6, "1, 3, 20"),
    ("cluster.value_bytes", 0.3, "32, 400, 1000"),
    ("cluster.constant_bytes", 0.15, "300"),
    ("cluster.owners", 0.2, "'writers'"),
    ("cluster.age", 0.2, "'30d'"),
];

const OWN_NODE: Menu<'_> =
    &[("node.sync", 1.0, ANY), ("workload.delete_fraction", 0.15, "0.3"), ("workload.hot_keys", 0.15, "20")];

/// A file of values with different lengths. It outlives the test, so that a failure can be reproduced.
static VALUES_FILE: LazyLock<String> = LazyLock::new(|| {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("values.txt");
    let lines = (0..20_000).map(|line| format!("{line} {}\n", "ok ".repeat(line * 37 % 61)));
    fs::write(&path, String::from_iter(lines)).expect("a writable directory");
    path.display().to_string()
});

fn workloads(menus: &[Menu<'_>]) -> BoxedStrategy<Scenario> {
    let workloads =
        scenarios("workload.hot_fraction = 0.5; network.latency = '1ms'", &[WRITES, &menus.concat()])
            .prop_map(|mut scenario| {
                if scenario.has("name") {
                    scenario.0.retain(|key, _| key != "workload.write_bytes" && key != "cluster.value_bytes");
                }
                scenario
            });
    workloads.boxed()
}

fn workloads_with_state() -> impl Strategy<Value = Scenario> {
    prop_oneof![
        2 => workloads(&[STATE, OWN_NODE]),
        1 => workloads(&[STATE, &[("protocol", 1.0, "'all-to-all', 'central'")]]),
    ]
}

#[test]
fn the_reported_state_is_what_a_full_sync_sends() {
    // With the same warm-up, both runs see the same writes.
    let scenarios = workloads_with_state().prop_map(|scenario| scenario.with("phases.warm_up = '20s'"));
    check("state", 3, scenarios, |scenario| {
        let reported = run(scenario)?.row().metrics.number(metric::STATE).expect("a state size");

        // Each node takes part in ten exchanges per second, and sends the state of all nodes in each.
        let full = "protocol = 'rumormill'; node.sync = 'full'; node.compression = 'none'; node.sync_interval = '200ms'";
        let bandwidth = run(&scenario.with(full))?
            .row()
            .metrics
            .number(metric::BANDWIDTH_FOR.of_type("full-state"))
            .expect("traffic");
        let nodes = scenario.number("cluster.nodes").expect("a size");
        let sent = bandwidth / 10.0 / nodes;

        let own_keys = scenario.number("cluster.keys_per_node").unwrap_or(8.0);
        let overhead =
            (1.0 + own_keys + scenario.number("workload.hot_keys").unwrap_or(0.0)) * KEY_OVERHEAD_BYTES;
        let plausible = 0.95 * sent - overhead..=1.05 * sent;
        prop_assert!(plausible.contains(&reported), "{reported} B reported, {sent} B sent");
        Ok(())
    });
}

#[test]
fn the_duration_does_not_change_the_bandwidth_without_a_warning() {
    let stateless = workloads(&[&[("protocol", 1.0, "'memberlist', 'cassandra', 'foca'")]]);
    let steady = Tally::new("runs without a warning");
    check("duration", 3, prop_oneof![2 => workloads_with_state(), 1 => stateless], |short| {
        let seconds = short.seconds("phases.measure").expect("a duration");
        let long = short.with(&format!("phases.measure = '{}s'", 3.0 * seconds));
        let rows = [run(short)?.row(), run(&long)?.row()];
        let ratio = bandwidth(&rows[1]) / bandwidth(&rows[0]);
        if rows.iter().any(|row| row.warns("drift")) {
            return Ok(());
        }
        steady.add();
        if (ratio - 1.0).abs() <= 0.1 {
            return Ok(());
        }

        let [short, long] = [bandwidth_by_seed(short)?, bandwidth_by_seed(&long)?];
        // Two single runs differ by less than this 95% of the time.
        let noise = 2.0 * standard_deviation(&short).hypot(standard_deviation(&long));
        let difference = (mean(&long) - mean(&short)).abs();
        prop_assert!(difference <= noise.max(0.1 * mean(&short)), "{short:?}, but {long:?} in a longer run");
        Ok(())
    });
}

#[test]
fn no_named_workload_drifts() {
    for name in names("workload.name", "values") {
        let scenario = Scenario::parse(BASE).with("cluster.nodes = 20; phases.measure = '30s'");
        let outcome = run_command(&scenario, &["compare", "--workload", name]).expect("a valid scenario");
        assert!(!outcome.summary().warns("drift"), "{}", outcome.stdout);
    }
}

fn run(scenario: &Scenario) -> Result<Outcome, TestCaseError> {
    let arguments: &[&str] = if scenario.has("name") { &["run", "--values", &VALUES_FILE] } else { &["run"] };
    run_command(scenario, arguments)
}

fn bandwidth_by_seed(scenario: &Scenario) -> Result<Vec<f64>, TestCaseError> {
    (1..=6).map(|seed| Ok(bandwidth(&run(&scenario.with(&format!("seed = {seed}")))?.row()))).collect()
}

fn bandwidth(row: &Row) -> f64 {
    row.metrics.number(metric::BANDWIDTH).expect("traffic")
}
