//! Checks that explanations point to the faulty step in protocols with planted bugs.

use expect_test::expect;
use rumormill_explain::{Explanation, Subject, explain};
use rumormill_harness::{NoProgress, Registry};
use rumormill_metrics::{Anomaly, AnomalyKind};

/// Runs a scenario and explains its worst anomaly. `None` if there is neither a protocol error nor a `Dead`
/// declaration caused by a partition.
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

    let experiment = rumormill_sim::build_experiment(builder.finish().expect("a valid scenario"), &registry)
        .expect("scenario should be supported");
    let (result, _) = experiment.measure(0, &registry, &mut NoProgress).expect("run should succeed");
    let variant = &result.variants[0];
    let is_explainable =
        |anomaly: &&Anomaly| anomaly.is_unexpected() || anomaly.kind == AnomalyKind::DeclaredDeadByPartition;
    let anomaly = variant.anomalies.first().filter(is_explainable)?.clone();

    let subject = Subject::Anomaly(anomaly.clone());
    let (explanation, again) = explain(&experiment.variants[0], &subject, &registry, &mut NoProgress)
        .expect("replay should succeed");
    // Shown only if the test fails.
    println!("{explanation}");

    assert_eq!(again.event_hash, variant.event_hash, "tracing must not change the run");
    assert!(explanation.steps.len() <= 18, "{explanation}");
    assert!(explanation.steps.is_sorted_by_key(|step| step.at_us), "{explanation}");
    Some((anomaly, explanation))
}

/// Lists the steps of `nodes`, one per line. Proofs are left off because they depend on a deadline.
fn steps_of(explanation: &Explanation, nodes: &[u32]) -> String {
    let steps = explanation.steps.iter().filter(|step| nodes.contains(&step.node));
    steps.map(|step| step.text.as_str()).collect::<Vec<_>>().join("\n")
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
fn explains_a_restarted_node_still_considered_dead() {
    let (anomaly, explanation) = explanation(&["node.bug=ignores-restarts", RESTART]).expect("an anomaly");
    assert_eq!((anomaly.kind, anomaly.node, anomaly.nodes), (AnomalyKind::RestartUnknown, 7, 11));

    // n7 rejoins through n0, which hears from it but never marks it alive.
    expect![[r#"
        n7 crashes
        n7 starts again and joins through n0
        n0 receives a message from n7 but keeps considering it dead
        n7 has sent 407 messages, which 11 receivers ignored"#]]
    .assert_eq(&steps_of(&explanation, &[0, 7]));
}

#[test]
fn both_sides_of_a_partition_declare_each_other_dead() {
    let fault = r#"fault=[{at = "5s", kind = "partition", for = "15s", nodes = [0, 1, 2, 3]}]"#;
    let (anomaly, explanation) = explanation(&[fault]).expect("an anomaly");
    let is_partitioned = |node: u32| node < 4;
    assert_eq!(anomaly.kind, AnomalyKind::DeclaredDeadByPartition);
    assert_ne!(is_partitioned(anomaly.node), is_partitioned(anomaly.first_observer));

    // The explanation must point out that the declarations are mutual.
    expect![[r#"
        n1 and 3 other nodes are partitioned from the others
        n1 declares n4 dead. Both sides of the partition consider each other dead
        n1 and 3 other nodes are reachable again"#]]
    .assert_eq(&steps_of(&explanation, &[anomaly.node]));
}

#[test]
fn explains_an_unforwarded_write() {
    let (anomaly, explanation) =
        explanation(&["node.bug=skips-child", "workload.writes_per_second=2"]).expect("an anomaly");
    assert_eq!(anomaly.kind, AnomalyKind::MissingWrite);

    // n1 must be identified as forwarding the write to too few children.
    expect![
        "n1 forwards write 12 to 1 of the nodes that are missing it, while others at the same depth reach 2"
    ]
    .assert_eq(&steps_of(&explanation, &[1]));
}

#[test]
fn explains_a_timer_not_rearmed_after_a_pause() {
    let faults = concat!(
        r#"fault=[{at = "5s", kind = "pause", for = "3s", nodes = [4]}, "#,
        r#"{at = "15s", kind = "crash", nodes = [9]}]"#
    );
    let (anomaly, explanation) = explanation(&["node.bug=loses-timer", faults]).expect("an anomaly");
    assert_eq!((anomaly.kind, anomaly.node, anomaly.first_observer), (AnomalyKind::UndetectedCrash, 9, 4));

    // n4 pauses and resumes, sends fewer messages afterward, and never contacts the crashed n9.
    expect![[r#"
        n4 pauses
        n4 sends 2.7 messages per second from now on, down from 12.6 before the fault
        n4 resumes
        n4 sends nothing to n9 after the crash"#]]
    .assert_eq(&steps_of(&explanation, &[4]));
}
