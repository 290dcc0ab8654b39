//! The stories of planted bugs name the faulty step.

use rumormill_explain::{Explanation, Subject, explain};
use rumormill_harness::{Registry, Silent};
use rumormill_metrics::{Anomaly, AnomalyKind};

/// Runs a scenario, and explains its worst anomaly. `None` if the protocol made no mistake, except during a partition.
fn explanation(settings: &[&str]) -> Option<(Anomaly, Explanation)> {
    let registry = Registry::new([rumormill_buggy::all()]);
    let mut builder = registry.builder();
    let common = [
        "protocol=heartbeats",
        "cluster.nodes=12",
        "phases.warm_up=5s",
        "phases.measure=30s",
        "phases.cool_down=20s",
    ];
    for setting in common.iter().chain(settings) {
        builder.set(setting).expect("a valid setting");
    }
    let experiment =
        rumormill_sim::simulated(builder.finish().expect("a valid scenario"), &registry).expect("it can run");
    let (result, _) = experiment.measure(0, &registry, &mut Silent).expect("it runs");
    let variant = &result.variants[0];
    let is_told =
        |anomaly: &&Anomaly| anomaly.is_bad() || anomaly.kind == AnomalyKind::DeclaredDeadByPartition;
    let anomaly = variant.anomalies.first().filter(is_told)?.clone();
    let subject = Subject::Anomaly(anomaly.clone());
    let (explanation, again) =
        explain(&experiment.variants[0], &subject, &registry, &mut Silent).expect("it runs again");
    // The test shows this if it fails.
    println!("{explanation}");
    assert_eq!(again.event_hash, variant.event_hash, "the trace changes nothing");
    assert!(
        explanation.steps.len() <= 18 && explanation.steps.is_sorted_by_key(|step| step.at_us),
        "{explanation}"
    );
    Some((anomaly, explanation))
}

fn says(explanation: &Explanation, text: &str) -> bool {
    explanation.steps.iter().any(|step| step.text.contains(text))
}

const RESTART: &str = r#"fault=[{at = "5s", kind = "restart", for = "12s", nodes = [7]}]"#;

#[test]
fn a_correct_protocol_has_no_anomaly() {
    assert_eq!(
        explanation(&["workload.writes_per_second=2", RESTART])
            .map(|(_, explanation)| explanation.to_string()),
        None
    );
}

#[test]
fn a_restarted_node_that_stays_dead_for_others() {
    let (anomaly, explanation) = explanation(&["node.bug=ignores-restarts", RESTART]).expect("an anomaly");
    assert_eq!((anomaly.kind, anomaly.node, anomaly.nodes), (AnomalyKind::RestartUnknown, 7, 11));
    assert!(says(&explanation, "n7 starts again and joins through n0"), "{explanation}");
    assert!(
        says(&explanation, "n0 receives a message of n7, and still considers it dead until the end"),
        "{explanation}"
    );
}

#[test]
fn both_sides_of_a_partition_declare_each_other_dead() {
    let fault = r#"fault=[{at = "5s", kind = "partition", for = "15s", nodes = [0, 1, 2, 3]}]"#;
    let (anomaly, explanation) = explanation(&[fault]).expect("an anomaly");
    let is_partitioned = |node: u32| node < 4;
    assert_eq!(anomaly.kind, AnomalyKind::DeclaredDeadByPartition);
    assert_ne!(is_partitioned(anomaly.node), is_partitioned(anomaly.first));
    assert!(says(&explanation, "Both sides of the partition consider each other dead"), "{explanation}");
}

#[test]
fn a_write_that_is_not_passed_on_to_a_neighbour() {
    let (anomaly, explanation) =
        explanation(&["node.bug=skips-child", "workload.writes_per_second=2"]).expect("an anomaly");
    assert_eq!(anomaly.kind, AnomalyKind::MissingWrite);
    assert!(
        explanation.steps.iter().any(|step| step.node == 1 && step.text.contains("passes write")),
        "{explanation}"
    );
}

#[test]
fn a_timer_that_is_not_set_again_after_a_pause() {
    let faults = r#"fault=[{at = "5s", kind = "pause", for = "3s", nodes = [4]}, {at = "15s", kind = "crash", nodes = [9]}]"#;
    let (anomaly, explanation) = explanation(&["node.bug=loses-timer", faults]).expect("an anomaly");
    assert_eq!((anomaly.kind, anomaly.node, anomaly.first), (AnomalyKind::UndetectedCrash, 9, 4));
    assert!(says(&explanation, "n4 stands still") && says(&explanation, "n4 continues"), "{explanation}");
    assert!(says(&explanation, "n4 sends nothing to n9 after the crash"), "{explanation}");
    assert!(says(&explanation, "messages per second from now on"), "{explanation}");
}
