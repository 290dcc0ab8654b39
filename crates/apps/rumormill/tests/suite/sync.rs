//! Sync strategies behave the same in every command, and their settings either work or are reported.

use rumormill_node::SyncStrategy;
use serde_json::Value;

use crate::support::{count, output};

/// The result of a simulated command with this scenario file, or `None` if the input is rejected.
fn try_measure(scenario: &str, command: &str) -> Option<Value> {
    let home = tempfile::tempdir().expect("a temporary directory");
    std::fs::write(home.path().join("scenario.toml"), scenario).expect("the directory is writable");
    let output = output(home.path(), &format!("{command} scenario.toml --on sim --quiet --json"));
    (output.status.code() != Some(2)).then(|| serde_json::from_slice(&output.stdout).expect("JSON"))
}

fn measure(scenario: &str, command: &str) -> Value {
    try_measure(scenario, command).expect("valid input")
}

fn event_hash(variant: &Value) -> &str {
    variant["event_hash"].as_str().expect("a simulation has an event hash")
}

#[test]
fn run_and_compare_simulate_the_same_events() {
    let names: Vec<_> = SyncStrategy::all().map(SyncStrategy::name).collect();
    for warm_up in ["", "phases.warm_up = '1s'"] {
        let scenario =
            format!("cluster.nodes = 30\nworkload.writes_per_second = 5\nphases.measure = '5s'\n{warm_up}");
        let comparison = measure(&scenario, &format!("compare --sync {}", names.join(",")));

        for (index, name) in names.iter().enumerate() {
            let row = &comparison["variants"][index];
            let run = &measure(&scenario, &format!("run --sync {name}"))["variants"][0];
            assert_eq!([&row["name"], &run["name"]], [name; 2]);
            assert_eq!(event_hash(row), event_hash(run), "{name} {warm_up}");
            assert_eq!(count(&row["replication"]["warm_up_us"]) == 1_000_000, !warm_up.is_empty(), "{name}");
        }
    }
}
