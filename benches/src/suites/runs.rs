//! End-to-end runs in which 30 nodes write JSON values and one crashes.

use std::sync::Arc;

use rumormill_coordinator::{Backend, NoProgress, Variant};
use rumormill_local::Local;
use rumormill_node::SyncStrategy;
use rumormill_results::metric;
use rumormill_scenario::Case;
use rumormill_sim::Sim;

use crate::{Benchmark, registry, scenario};

const SETTINGS: [&str; 5] = [
    "cluster.nodes=30",
    "workload.writes_per_second=10",
    "workload.values=json",
    "workload.write_bytes=128",
    "phases.measure=20s",
];

/// The benchmarks of this suite.
pub fn all() -> Vec<Benchmark> {
    let mut benchmarks = Vec::new();
    for sync in SyncStrategy::COMPARED_BY_DEFAULT {
        benchmarks.push(Benchmark::new(format!("run/{sync}"), move || simulated(sync)).counted_once());
    }
    // With real nodes, the instruction count depends on the kernel and thread scheduling.
    benchmarks.push(Benchmark::new("run/real nodes", real).timed_only());
    benchmarks
}

fn simulated(sync: SyncStrategy) -> impl FnMut() {
    let scenario = scenario_with(&["on=sim", &format!("node.sync={sync}")]);
    let backend = Arc::new(Sim::default());
    run(scenario, backend)
}

fn real() -> impl FnMut() {
    run(
        scenario_with(&["clock=stepped", "network.latency=1ms"]),
        Arc::new(Local { force: true, threads: None }),
    )
}

fn scenario_with(settings: &[&str]) -> Case {
    scenario("crash", &[&SETTINGS[..], settings].concat())
}

fn run(scenario: Case, backend: Arc<dyn Backend>) -> impl FnMut() {
    let registry = registry();
    let factory = registry.named(&scenario.protocol).expect("the protocol exists");
    let variant = Variant::new(scenario, Some(factory), backend).with_threads(1);
    move || {
        let result = variant.measure(&mut NoProgress).expect("the scenario can run");
        assert!(result.samples(metric::DELIVERY).observed > 0, "writes arrive");
        assert_eq!(result.metrics.count(metric::UNDELIVERED), 0, "all nodes get all writes");
    }
}
