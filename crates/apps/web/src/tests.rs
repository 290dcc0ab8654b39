//! End-to-end tests of the update stream, using simulated runs.

use std::time::Duration;

use rumormill_harness::{Experiment, LiveStatus, NoProgress, Phase, Progress, Registry};

use crate::{
    Part, Watch,
    changes::{PageUpdate, UpdateKind},
};

const SCENARIO: &str = r#"
    on = "sim"
    protocol = "memberlist"
    cluster = {nodes = 20}
    phases = {warm_up = "0s", measure = "20s"}
    write = [{at = "1s"}]
    fault = [{at = "2s", kind = "crash", nodes = [7]}]
"#;

/// Collects what a browser would receive.
#[derive(Default)]
struct Viewer {
    watch: Watch,
    parts: Vec<Part>,
}

impl Progress for Viewer {
    fn phase(&mut self, phase: Phase, _: Option<Duration>) {
        self.watch.phase(phase);
    }

    fn tick(&mut self, status: &LiveStatus) {
        self.parts.push(self.watch.tick(status));
    }
}

fn registry() -> Registry {
    Registry::new([rumormill_node::all(), rumormill_models::all()])
}

fn experiment(scenario: &str) -> Experiment {
    let registry = registry();
    let mut builder = registry.builder();
    builder.overlay(scenario).expect("known keys");
    let scenario = builder.finish().expect("a valid scenario");
    rumormill_sim::build_experiment(scenario, &registry).expect("a valid experiment")
}

fn parts(scenario: &str) -> Vec<Part> {
    let mut experiment = experiment(scenario);
    let mut viewer = Viewer::default();
    viewer.watch.follow(&mut experiment.variants[0]);
    experiment.measure(0, &registry(), &mut viewer).expect("it runs");
    viewer.parts.push(viewer.watch.rest());
    viewer.parts
}

fn changes(scenario: &str) -> Vec<PageUpdate> {
    parts(scenario).into_iter().flat_map(|part| part.changes).collect()
}

fn updates_with_kind(changes: &[PageUpdate], kind: UpdateKind) -> Vec<PageUpdate> {
    changes.iter().copied().filter(|change| change.kind == kind).collect()
}

#[test]
fn the_page_sees_a_write_and_a_crash_reach_all_nodes() {
    let seen = changes(SCENARIO);
    assert!(seen.is_sorted_by_key(|change| change.at));
    let began = seen.iter().find(|change| change.kind == UpdateKind::Measured).expect("it is measured").at;
    assert_eq!(updates_with_kind(&seen, UpdateKind::Started).len(), 20);

    let writes = updates_with_kind(&seen, UpdateKind::Wrote);
    assert_eq!((writes.len(), writes[0].at - began), (1, 1_000));
    assert_eq!(updates_with_kind(&seen, UpdateKind::Received).len(), 19);

    let crashes = updates_with_kind(&seen, UpdateKind::Stopped);
    assert_eq!((crashes.len(), crashes[0].at - began, crashes[0].node), (1, 2_000, 7));
    let dead = updates_with_kind(&seen, UpdateKind::Dead);
    assert_eq!(dead.last().map(|change| (change.node, change.value)), Some((7, 19)));
}

#[test]
fn the_outline_has_zones_and_partitions() {
    let partitioned =
        SCENARIO.replace("\"crash\", nodes = [7]", "\"partition\", nodes = [7, 9], for = \"3s\"");
    let parts = parts(&format!("topology = \"three-zones\"\n{partitioned}"));
    let outline = serde_json::to_value(&parts[0].outline).expect("plain data");
    assert_eq!(outline["zones"], serde_json::json!(["a", "b", "c"]));
    assert_eq!(outline["zone_of_nodes"].as_array().map(Vec::len), Some(20));
    let expected = serde_json::json!([{"from_ms": 2000.0, "until_ms": 5000.0, "nodes": [7, 9]}]);
    assert_eq!(outline["cuts"], expected);
}

#[test]
fn a_new_fault_does_not_change_the_past() {
    for protocol in registry().names() {
        let with = SCENARIO.replace("memberlist", protocol);
        let without = with.lines().filter(|line| !line.contains("fault")).collect::<Vec<_>>().join("\n");
        let [with, without] = [with, without].map(|text| {
            let mut seen = changes(&text);
            let crash = updates_with_kind(&seen, UpdateKind::Measured)[0].at + 2_000;
            seen.retain(|change| change.at < crash);
            seen
        });
        assert_eq!(with, without, "{protocol}");
    }
}

#[test]
fn watching_does_not_change_a_run() {
    let mut experiment = experiment(SCENARIO);
    let (alone, _) = experiment.measure(0, &registry(), &mut NoProgress).expect("it runs");

    let mut viewer = Viewer::default();
    viewer.watch.follow(&mut experiment.variants[0]);
    let (watched, _) = experiment.measure(0, &registry(), &mut viewer).expect("it runs");
    assert_eq!(watched.variants[0].event_hash, alone.variants[0].event_hash);
}
