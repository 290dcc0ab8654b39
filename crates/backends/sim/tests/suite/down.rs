//! Nodes that are down send nothing, but a graceful leave still gets out.

use rumormill_coordinator::NoProgress;
use rumormill_protocol::SubjectKind;
use rumormill_sim::build_variant;

use crate::simulated::{registry, simulate};

/// Bytes sent by each of 12 nodes in one minute, starting 20 s after nodes 8 to 11 went down.
fn sent_bytes(protocol: &str, kind: &str) -> Vec<u64> {
    let registry = registry();
    let mut builder = registry.builder();
    builder.apply_preset("idle").expect("a preset");
    for setting in [
        "on=sim",
        "cluster.nodes=12",
        "workload.writes_per_second=1",
        "phases.warm_up=30s",
        "phases.fault_lead_time=20s",
        "phases.measure=60s",
        &format!("protocol={protocol}"),
        &format!(r#"fault=[{{at = "0s", kind = "{kind}", nodes = "8-11"}}]"#),
    ] {
        builder.set(setting).expect("a valid setting");
    }

    let variant =
        build_variant(builder.finish().expect("a valid scenario"), &registry).expect("a supported scenario");
    let run = variant.measure_with_origin(&registry, &mut NoProgress).expect("the run succeeds");
    run.recording.nodes.iter().map(|node| node.sent_wire_bytes).collect()
}

#[test]
fn a_node_that_is_down_sends_nothing_in_any_protocol() {
    for protocol in registry().names(SubjectKind::Linked) {
        for kind in ["leave", "crash"] {
            let sent = sent_bytes(protocol, kind);
            assert!(sent[..8].iter().all(|bytes| *bytes > 0), "{protocol}, {kind}: {sent:?}");
            assert_eq!(sent[8..], [0; 4], "{protocol}, {kind}");
        }
    }
}

#[test]
fn a_paused_node_announces_its_leave_before_exiting() {
    let mut builder = registry().builder();
    builder.apply_preset("idle").expect("a preset");
    for setting in [
        "on=sim",
        "protocol=all-to-all",
        "cluster.nodes=6",
        // Long enough that no failure is detected during the run.
        "node.protocol_period=20s",
        "phases.measure=20s",
        "phases.cool_down=0s",
        r#"fault=[{at = "1s", kind = "pause", for = "12s", nodes = [4]},
                  {at = "2s", kind = "leave", nodes = [4]}]"#,
    ] {
        builder.set(setting).expect("a valid setting");
    }

    assert_eq!(simulate(builder).details.membership.undetected_dead_entries, 0);
}
