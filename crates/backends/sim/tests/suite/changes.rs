//! Counterfactual reruns with one fault, write or packet changed.

use rumormill_harness::{Change, NoProgress};
use rumormill_metrics as measure;
use rumormill_protocol::{NodeId, Time};
use rumormill_sim::build_experiment;

use crate::simulated::registry;

const PARTITION: &str = r#"fault=[{at = "5s", kind = "partition", for = "20s", nodes = [3]}]"#;
const NODES: u32 = 6;

/// Runs a small cluster with these settings and changes.
fn run(settings: &[&str], changes: &[Change]) -> measure::VariantResult {
    let registry = registry();
    let mut builder = registry.builder();
    let nodes = format!("cluster.nodes={NODES}");
    let common = ["protocol=memberlist", &nodes, "phases.measure=30s", "phases.cool_down=10s"];
    for setting in common.iter().chain(settings) {
        builder.set(setting).expect("a valid setting");
    }
    let scenario = builder.finish().expect("a valid scenario");
    let experiment = build_experiment(scenario, &registry).expect("a supported scenario");
    experiment.variants[0].with_changes(changes).measure(&mut NoProgress).expect("the run succeeds").variant
}

#[test]
fn removing_the_only_fault_matches_a_fault_free_run() {
    let without = Change::Fault { number: 0, exempt_node: None };
    let spared = Change::Fault { number: 0, exempt_node: Some(NodeId(3)) };
    let baseline = run(&[], &[]).event_hash;
    assert_eq!(
        [run(&[PARTITION], &[without]).event_hash, run(&[PARTITION], &[spared]).event_hash],
        [baseline.clone(), baseline]
    );
}

#[test]
fn removing_a_write_does_not_affect_the_others() {
    let first = r#"{at = "8s", node = 1}"#;
    let second = r#"{at = "9s", node = 2}"#;
    let without = Change::Write { number: 0, later: None };
    let changed = run(&[&format!("write=[{first}, {second}]")], &[without]);
    assert_eq!(changed.event_hash, run(&[&format!("write=[{second}]")], &[]).event_hash);
}

#[test]
fn a_node_that_reaches_the_others_through_a_partition_is_not_declared_dead() {
    let declared_dead = |changes: &[Change]| run(&[PARTITION], changes).faults[0].declared_dead;
    let mut open = Vec::new();
    for other in (0..NODES).filter(|other| *other != 3) {
        for (from, to) in [(3, other), (other, 3)].map(|(from, to)| (NodeId(from), NodeId(to))) {
            open.push(Change::Packets { from, to, sent: Time::ZERO..Time(u64::MAX), arrive: true });
        }
    }
    assert!(declared_dead(&[]) > 0);
    assert_eq!(declared_dead(&open), 0);
}
