//! Runs with one difference.

use rumormill_harness::{Change, Silent};
use rumormill_metrics as measure;
use rumormill_protocol::{NodeId, Time};
use rumormill_sim::simulated;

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
    let experiment = simulated(scenario, &registry).expect("it can run");
    experiment.variants[0].changed(changes).measure(&mut Silent).expect("it runs").variant
}

#[test]
fn a_run_without_its_only_fault_is_a_run_without_faults() {
    let without = Change::Fault { number: 0, spares: None };
    let spared = Change::Fault { number: 0, spares: Some(NodeId(3)) };
    let usual = run(&[], &[]).event_hash;
    assert_eq!(
        [run(&[PARTITION], &[without]).event_hash, run(&[PARTITION], &[spared]).event_hash],
        [usual.clone(), usual]
    );
}

#[test]
fn a_write_that_is_never_made_does_not_change_the_others() {
    let first = r#"{at = "8s", node = 1}"#;
    let second = r#"{at = "9s", node = 2}"#;
    let without = Change::Write { number: 0, later: None };
    let changed = run(&[&format!("write=[{first}, {second}]")], &[without]);
    assert_eq!(changed.event_hash, run(&[&format!("write=[{second}]")], &[]).event_hash);
}

#[test]
fn a_node_that_reaches_the_others_through_a_partition_is_not_declared_dead() {
    let deaths = |changes: &[Change]| run(&[PARTITION], changes).faults[0].declared_dead;
    let mut open = Vec::new();
    for other in (0..NODES).filter(|other| *other != 3) {
        for (from, to) in [(3, other), (other, 3)].map(|(from, to)| (NodeId(from), NodeId(to))) {
            open.push(Change::Packets { from, to, sent: Time::ZERO..Time(u64::MAX), arrive: true });
        }
    }
    assert!(deaths(&[]) > 0);
    assert_eq!(deaths(&open), 0);
}
