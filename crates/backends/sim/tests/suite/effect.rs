//! Every setting either has an effect or is reported as unused.

use rumormill_protocol::SubjectKind;
use rumormill_results::{Diagnostic, MetricGroup, Run};
use rumormill_sim::build_variant;

use crate::simulated::{registry, simulate};

/// Settings that use most features, so that other keys can have an effect.
const COMMON: [&str; 9] = [
    "on=sim",
    "cluster.nodes=6",
    "cluster.boot=join",
    "network.latency=5ms",
    "network.loss=0.05",
    "workload.writes_per_second=5",
    "phases.warm_up=1s",
    "phases.measure=3s",
    "phases.cool_down=3s",
];

/// Non-default values to try.
const CHANGES: [&str; 16] = [
    "fidelity=quic",
    "cluster.seeds=2",
    "cluster.keys_per_node=3",
    "cluster.value_bytes=500",
    "cluster.cpu_per_packet=1ms",
    "network.ip=6",
    "network.loss_burst=4",
    "network.reorder=0.3",
    "network.duplicate=0.3",
    "network.downlink_rate=100kbit",
    "network.congestion_control=cubic",
    "workload.write_bytes=90",
    "workload.delete_fraction=0.5",
    "workload.hot_keys=2",
    "workload.proposers=2",
    "phases.fault_lead_time=1s",
];

/// The metrics that depend on the scenario, and the warnings.
fn measure(protocol: &str, change: Option<&str>) -> (Run, Vec<Diagnostic>) {
    let mut builder = registry().builder();
    builder.apply_preset("idle").expect("a preset");
    let protocol = format!("protocol={protocol}");
    // With `auto`, an ignored key could still change the result by switching the fidelity.
    for setting in COMMON.into_iter().chain([&*protocol, "fidelity=message"]).chain(change) {
        builder.set(setting).expect("a valid setting");
    }
    let mut run = simulate(builder);
    run.discard(|row| row.group == MetricGroup::Machine);
    (Run { metrics: run.metrics, event_hash: run.event_hash, ..Run::default() }, run.verdict.warnings)
}

#[test]
fn no_key_is_ignored_silently() {
    for protocol in ["rumormill", "memberlist", "cassandra", "foca"] {
        let (baseline, _) = measure(protocol, None);
        for change in CHANGES {
            let (variant, warnings) = measure(protocol, Some(change));
            let key = change.split('=').next().expect("a key");
            let is_named = warnings
                .iter()
                .any(|warning| warning.code == "settings-without-effect" && warning.text.contains(key));
            assert!(variant != baseline || is_named, "{protocol} ignores {key}: {warnings:?}");
        }
    }
}

#[test]
fn only_a_protocol_with_consensus_accepts_proposals() {
    let registry = registry();
    for protocol in registry.names(SubjectKind::Linked) {
        let mut builder = registry.builder();
        builder.apply_preset("idle").expect("a preset");
        for setting in ["on=sim", "workload.proposals_per_second=1", &format!("protocol={protocol}")] {
            builder.set(setting).expect("a valid setting");
        }
        let rejected = build_variant(builder.finish().expect("a valid scenario"), &registry).err();
        assert_eq!(rejected.is_none(), protocol == "rumormill", "{protocol}: {rejected:?}");
    }
}
