//! Tests for recovery from faults.

use rumormill_protocol::NodeId;
use rumormill_results::metric;
use rumormill_scenario::FaultKind;

use super::*;

#[test]
fn a_fault_heals_once_all_views_are_correct() {
    let mut recorder = faulty(&[(FaultKind::Pause, 1), (FaultKind::Pause, 0)]);
    recorder.begin_fault(0, ms(2_000));
    feed(
        &mut recorder,
        &[
            (2_500, 0, Event::Suspected(NodeId(1))),
            (2_600, 2, Event::Suspected(NodeId(1))),
            (2_900, 1, Event::Suspected(NodeId(2))),
        ],
    );
    recorder.end_fault(0, ms(3_000));
    assert!(!recorder.is_settled());
    feed(
        &mut recorder,
        &[
            // A suspicion that becomes a false positive does not heal the fault.
            (3_100, 0, Event::DeclaredDead(NodeId(1))),
            (3_200, 2, Event::Alive(NodeId(1))),
            (3_300, 1, Event::Alive(NodeId(2))),
            (3_700, 0, Event::Alive(NodeId(1))),
            (4_000, 2, Event::Suspected(NodeId(0))),
        ],
    );
    assert!(recorder.is_settled());

    recorder.begin_fault(1, ms(4_100));
    feed(&mut recorder, &[(4_200, 2, Event::Alive(NodeId(0)))]);
    recorder.end_fault(1, ms(5_000));

    let healed: Vec<_> = result(&recorder).details.faults.iter().map(|report| report.healed_us).collect();
    assert_eq!(healed, [Some(700_000), Some(0)]);
    assert_eq!(result(&recorder).details.faults[1].until_us, Some(4_000_000));
}

#[test]
fn false_suspicions_shortly_after_a_fault_are_attributed_to_it() {
    let mut recorder = faulty(&[(FaultKind::Pause, 1)]);
    recorder.truth.faults.grace_period = Duration::from_secs(1);
    recorder.begin_fault(0, ms(2_000));
    recorder.end_fault(0, ms(3_000));
    assert_eq!([3_999, 4_000].map(|at| recorder.is_in_fault_grace_period(ms(at))), [true, false]);

    // The second suspicion comes too late.
    for (from, until) in [(3_900, 4_500), (5_000, 5_500)] {
        feed(&mut recorder, &[(from, 0, Event::Suspected(NodeId(1))), (until, 0, Event::Alive(NodeId(1)))]);
    }
    assert_eq!(result(&recorder).details.faults[0].healed_us, Some(1_500_000));
}

/// A recorder for a scenario with this fault, which begins with the measured phase.
fn recurring(fault: &str) -> Recorder {
    let mut builder = builder();
    builder.set("cluster.nodes=3").expect("a valid setting");
    builder.set(&format!("fault=[{fault}]")).expect("a valid fault");
    let faults = builder.finish().expect("a valid scenario").plan().faults.clone();
    let mut recorder = cluster(3, 0, faults);
    recorder.begin_fault(0, ms(1_000));
    recorder
}

#[test]
fn a_node_is_healthy_between_recurring_faults() {
    let fault = concat!(
        r#"{at = "0s", kind = "pause", for = "1s", every = "5s", repeat_for = "10s", "#,
        r#"nodes = [2], timing = "synchronized"}"#,
    );
    let is_by_fault = |at| {
        let mut recorder = recurring(fault);
        feed(&mut recorder, &[(at, 2, Event::DeclaredDead(NodeId(0)))]);
        result(&recorder).details.anomalies.iter().all(|anomaly| anomaly.kind != AnomalyKind::FalsePositive)
    };
    // The node is paused from 1 s to 2 s and from 6 s to 7 s, and unhealthy for 1 s after each pause.
    assert_eq!([1_500, 2_500, 6_500, 7_500].map(is_by_fault), [true; 4]);
    assert_eq!([3_500, 5_500, 8_500].map(is_by_fault), [false; 3]);
}

#[test]
fn false_positives_of_healthy_members_exclude_faulty_nodes() {
    let fault = r#"{at = "0s", kind = "block", for = "1s", every = "5s", repeat_for = "10s", nodes = [2]}"#;
    let mut recorder = recurring(fault);
    let dead = |at, observer, member| (at, observer, Event::DeclaredDead(NodeId(member)));
    let alive = |at, observer, member| (at, observer, Event::Alive(NodeId(member)));
    feed(
        &mut recorder,
        &[dead(2_000, 0, 2), dead(3_000, 2, 0), alive(3_500, 2, 0), dead(4_000, 2, 0), dead(5_000, 1, 0)],
    );

    let detection = result(&recorder);
    // All declarations count, but the one by the blocked node is not at a healthy observer.
    let counted = [
        detection.metrics.count(metric::FALSE_POSITIVES_HEALTHY),
        detection.metrics.count(metric::FALSE_POSITIVES_BOTH_HEALTHY),
    ];
    assert_eq!(counted, [3, 1]);
}

/// Nodes 0 and 1 are partitioned from each other, but both can reach node 2.
#[test]
fn a_fault_between_groups_only_excuses_false_positives_across_them() {
    let fault = r#"{at = "0s", kind = "partition", for = "5s", between = [[0], [1]]}"#;
    let false_positives = |observer, member| {
        let mut recorder = recurring(fault);
        let events = [
            (2_000, observer, Event::DeclaredDead(NodeId(member))),
            (4_000, observer, Event::Alive(NodeId(member))),
        ];
        feed(&mut recorder, &events);
        let detection = result(&recorder);
        [
            detection.metrics.count(metric::FALSE_POSITIVES),
            detection.metrics.count(metric::FALSE_POSITIVES_HEALTHY),
            detection.metrics.count(metric::FALSE_POSITIVES_BOTH_HEALTHY),
        ]
    };

    for (observer, member) in [(0, 1), (1, 0)] {
        assert_eq!(false_positives(observer, member), [0; 3]);
    }
    for (observer, member) in [(0, 2), (2, 0), (1, 2), (2, 1)] {
        assert_eq!(false_positives(observer, member), [1; 3]);
    }
}

#[test]
fn a_partition_is_noticed_and_heals_step_by_step() {
    let faults = vec![planned(FaultKind::Partition, &[0])];
    let mut recorder = cluster(21, 0, faults);
    recorder.begin_fault(0, ms(2_000));
    let others = 1..=20;
    for other in others.clone() {
        feed(&mut recorder, &[(3_000, other, Event::DeclaredDead(NodeId(0)))]);
    }
    for other in others.clone() {
        feed(&mut recorder, &[(4_000, 0, Event::DeclaredDead(NodeId(other)))]);
    }

    recorder.end_fault(0, ms(7_000));
    // 40 of 420 pairs of nodes have a wrong view. Then it is 20, 4 and 0.
    for other in others.clone() {
        feed(&mut recorder, &[(8_000, other, Event::Alive(NodeId(0)))]);
    }
    for other in others {
        let at = if other <= 16 { 9_000 } else { 10_000 };
        feed(&mut recorder, &[(at, 0, Event::Alive(NodeId(other)))]);
    }

    let report = &result(&recorder).details.faults[0];
    assert_eq!(report.declared_dead, 1, "the others are not isolated");
    assert_eq!((report.detected_us, report.healed_us), (Some(2_000_000), Some(3_000_000)));
}

/// Consul does this after a short partition: the isolated node's suspicions never got out, so they couldn't
/// be refuted.
#[test]
fn a_false_positive_after_a_partition_counts_and_delays_recovery() {
    let mut recorder = faulty(&[(FaultKind::Partition, 0)]);
    recorder.begin_fault(0, ms(2_000));
    feed(
        &mut recorder,
        &[
            (3_000, 0, Event::Suspected(NodeId(1))),
            (4_000, 0, Event::DeclaredDead(NodeId(2))),
            (4_500, 2, Event::DeclaredDead(NodeId(0))),
        ],
    );
    assert_eq!(
        result(&recorder).metrics.number(metric::FALSE_POSITIVES),
        Some(0.0),
        "the partition explains these"
    );

    recorder.end_fault(0, ms(5_000));
    feed(
        &mut recorder,
        &[
            (5_500, 0, Event::Alive(NodeId(2))),
            (5_600, 2, Event::Alive(NodeId(0))),
            (8_000, 0, Event::DeclaredDead(NodeId(1))),
            (8_100, 2, Event::DeclaredDead(NodeId(1))),
            (8_900, 0, Event::Alive(NodeId(1))),
            (9_000, 2, Event::Alive(NodeId(1))),
            // This suspicion does no harm.
            (9_000, 2, Event::Suspected(NodeId(1))),
            (10_000, 2, Event::Alive(NodeId(1))),
        ],
    );

    assert_eq!(result(&recorder).metrics.count(metric::FALSE_POSITIVES), 1);
    assert_eq!(result(&recorder).details.longest_false_positive_seconds, 1.0);
    assert_eq!(result(&recorder).details.faults[0].false_positives_cleared_us, Some(4_000_000));
}

/// memberlist forgets dead members, so it may never recover from a long partition.
#[test]
fn nodes_that_others_still_consider_dead_at_the_end_count_as_false_positives() {
    let false_positives = |heals: bool| {
        let mut recorder = faulty(&[(FaultKind::Partition, 0)]);
        recorder.begin_fault(0, ms(2_000));
        feed(&mut recorder, &[(4_000, 1, Event::DeclaredDead(NodeId(0)))]);
        feed(&mut recorder, &[(4_000, 0, Event::DeclaredDead(NodeId(1)))]);
        recorder.end_fault(0, ms(7_000));
        let mut status = Status::Dead;
        if heals {
            feed(&mut recorder, &[(8_000, 1, Event::Alive(NodeId(0))), (8_000, 0, Event::Alive(NodeId(1)))]);
            status = Status::Alive;
        }

        inspect(&mut recorder, 0, [Status::Alive, status, Status::Alive], 0);
        inspect(&mut recorder, 1, [status, Status::Alive, Status::Alive], 0);
        let detection = result(&recorder);
        detection.metrics.count(metric::FALSE_POSITIVES)
    };
    assert_eq!([true, false].map(false_positives), [0, 2]);
}
