//! Tests for nodes that restart.

use rumormill_protocol::NodeId;
use rumormill_results::{Statistic, metric};
use rumormill_scenario::FaultKind;

use super::*;
use crate::time::{micros, micros_between};

#[test]
fn late_detection_of_an_earlier_generation_is_not_a_false_positive() {
    let mut recorder = faulty(&[(FaultKind::Restart, 2)]);
    recorder.begin_fault(0, ms(4_000));
    feed(&mut recorder, &[(4_500, 0, Event::Suspected(NodeId(2)))]);
    recorder.end_fault(0, ms(5_000));
    feed(&mut recorder, &[(5_100, 0, Event::Alive(NodeId(2))), (5_500, 1, Event::Suspected(NodeId(2)))]);
    feed(&mut recorder, &[(6_000, 1, Event::DeclaredDead(NodeId(2))), (6_500, 2, Event::Alive(NodeId(0)))]);
    apply_initial_writes(&mut recorder, 6_500, 2, 3);
    assert!(!recorder.is_settled());
    assert_eq!(result(&recorder).details.faults[0].healed_us, None);

    feed(&mut recorder, &[(7_000, 1, Event::Alive(NodeId(2)))]);
    assert!(recorder.is_settled());
    assert_eq!(result(&recorder).details.faults[0].healed_us, Some(2_000_000));
    assert_eq!(
        result(&recorder).details.faults[0].until_us,
        Some(micros_between(recorder.truth.measured.start, ms(5_000)))
    );
    let before = result(&recorder);
    assert_eq!(
        (
            before.metrics.count(metric::FAILURES),
            before.metrics.count(metric::FALSE_SUSPICIONS),
            before.metrics.count(metric::FALSE_POSITIVES)
        ),
        (0, 0, 0)
    );

    // From now on the observer knows the new generation, so its suspicion is false.
    feed(&mut recorder, &[(8_000, 1, Event::Suspected(NodeId(2))), (8_100, 2, Event::Suspected(NodeId(1)))]);
    assert_eq!(result(&recorder).metrics.count(metric::FALSE_SUSPICIONS), 2);
    assert_eq!(recorder.truth.generations.seconds(&(ms(1_000)..END)), [10.0, 10.0, 9.0]);

    inspect_generations(&mut recorder, 0, [Status::Alive; 3], [0, 0, 1], 0);
    inspect_generations(&mut recorder, 1, [Status::Alive, Status::Alive, Status::Suspect], [0, 0, 0], 0);
    inspect_generations(&mut recorder, 2, [Status::Unknown, Status::Dead, Status::Alive], [0, 0, 1], 0);
    let membership = result(&recorder).details.membership;
    assert_eq!((membership.alive_entries, membership.suspect_entries), (6, 1));
    assert_eq!(
        (membership.unknown_entries, membership.false_positive_entries, membership.stale_generation_entries),
        (1, 1, 1)
    );
}

/// Node 2 restarts behind a partition. The others had already declared it dead, and only learn of the restart
/// after the partition heals.
#[test]
fn a_partition_heals_only_when_all_know_a_node_that_restarted_in_it() {
    let mut recorder = faulty(&[(FaultKind::Partition, 2), (FaultKind::Restart, 2)]);
    recorder.begin_fault(0, ms(2_000));
    feed(&mut recorder, &[0, 1].map(|observer| (2_500, observer, Event::DeclaredDead(NodeId(2)))));
    recorder.begin_fault(1, ms(3_000));
    recorder.end_fault(1, ms(4_000));
    recorder.end_fault(0, ms(7_000));
    feed(&mut recorder, &[sees_alive(7_500, 0, 2)]);
    assert_eq!(result(&recorder).details.faults[0].healed_us, None, "node 1 still considers it dead");

    feed(&mut recorder, &[sees_alive(7_900, 1, 2)]);
    let healed: Vec<_> = result(&recorder).details.faults.iter().map(|report| report.healed_us).collect();
    assert_eq!(healed, [Some(900_000), Some(3_900_000)]);
}

/// All nodes restart sequentially, so no node lives through the whole run.
#[test]
fn a_restarted_node_must_be_known_to_others_that_restarted_before() {
    let mut recorder = faulty(&[(FaultKind::Restart, 0), (FaultKind::Restart, 1), (FaultKind::Restart, 2)]);
    for fault in 0..3 {
        let at = 2_000 * (fault as u64 + 1);
        recorder.begin_fault(fault, ms(at));
        recorder.end_fault(fault, ms(at + 1_000));
        let others = (0..3).filter(|&other| other != fault as u32);
        others.for_each(|other| feed(&mut recorder, &[sees_alive(at + 1_500, other, fault as u32)]));
    }
    let healed: Vec<_> = result(&recorder).details.faults.iter().map(|report| report.healed_us).collect();
    assert_eq!(healed, [Some(500_000); 3]);
}

/// Node 2 restarts at 5 s. The cluster then has the initial writes of three nodes, and one later write.
#[test]
fn a_restarted_node_has_all_data_when_the_last_older_write_arrives() {
    let mut recorder = faulty(&[(FaultKind::Restart, 2)]);
    recorder.schedule_write(NodeId(0), ms(2_000), &"k0".into(), Some(&[0; 128]));
    feed(&mut recorder, &[(2_000, 0, wrote(1, dot(0, 1)))]);
    feed(&mut recorder, &[1, 2].map(|node| (2_100, node, Event::Applied(dot(0, 1)))));

    recorder.begin_fault(0, ms(4_000));
    recorder.end_fault(0, ms(5_000));
    feed(&mut recorder, &[sees_alive(5_010, 2, 0), sees_alive(5_010, 2, 1)]);
    apply_initial_writes(&mut recorder, 7_000, 2, 3);
    assert!(!recorder.is_settled());
    assert_sample(&recorder, metric::CATCH_UP, micros(END - ms(5_000)), true);

    feed(&mut recorder, &[(9_000, 2, Event::Applied(dot(0, 1)))]);
    assert_sample(&recorder, metric::CATCH_UP, 4_000_000, false);
}

#[test]
fn a_restarted_node_must_get_earlier_writes_again() {
    let mut recorder = faulty(&[(FaultKind::Restart, 2)]);
    recorder.schedule_write(NodeId(0), ms(2_000), &"k0".into(), Some(&[0; 128]));
    feed(
        &mut recorder,
        &[
            (2_000, 0, wrote(1, dot(0, 1))),
            (2_100, 1, Event::Applied(dot(0, 1))),
            (2_900, 2, Event::Applied(dot(0, 1))),
        ],
    );
    assert!(recorder.is_settled());

    recorder.begin_fault(0, ms(4_000));
    recorder.end_fault(0, ms(5_000));
    feed(&mut recorder, &[(5_500, 0, Event::Alive(NodeId(2))), (5_500, 1, Event::Alive(NodeId(2)))]);
    apply_initial_writes(&mut recorder, 5_500, 2, 3);
    assert!(!recorder.is_settled(), "its new generation does not have the write");
    feed(&mut recorder, &[(6_000, 2, Event::Applied(dot(0, 1)))]);
    assert!(recorder.is_settled());

    let convergence = result(&recorder);
    assert_eq!(convergence.samples(metric::DELIVERY).observed, 2);
    assert!(near(convergence.metrics.micros(metric::CONVERGENCE.at(Statistic::Max)), 900_000));
    inspect_generations(&mut recorder, 2, [Status::Alive; 3], [0, 0, 1], 0);
    assert_eq!(result(&recorder).metrics.count(metric::UNDELIVERED), 1);
}

/// Node 2 restarts at 4 s. It is missing a write from 2 s, which all other nodes had, and gets it at 6 s.
#[test]
fn restarted_node_is_measured_only_after_catching_up() {
    let mut recorder = faulty(&[(FaultKind::Restart, 2)]);
    for at in [2_000, 5_500, 7_000, 8_000] {
        recorder.schedule_write(NodeId(0), ms(at), &"k0".into(), Some(&[0; 128]));
    }
    feed(
        &mut recorder,
        &[
            (2_000, 0, wrote(1, dot(0, 1))),
            (2_100, 1, Event::Applied(dot(0, 1))),
            (2_100, 2, Event::Applied(dot(0, 1))),
        ],
    );

    recorder.begin_fault(0, ms(4_000));
    recorder.end_fault(0, ms(5_000));
    feed(
        &mut recorder,
        &[
            (5_400, 2, Event::Alive(NodeId(0))),
            (5_400, 2, Event::Applied(dot(1, 0))),
            (5_400, 2, Event::Applied(dot(2, 0))),
            // Node 2 is still joining.
            (5_500, 0, wrote(2, dot(0, 2))),
            (5_600, 1, Event::Applied(dot(0, 2))),
            (6_000, 2, Event::Applied(dot(0, 1))),
            (6_500, 2, Event::Applied(dot(0, 2))),
            (7_000, 0, wrote(3, dot(0, 3))),
            (7_100, 1, Event::Applied(dot(0, 3))),
            (9_000, 2, Event::Applied(dot(0, 3))),
            // This write never reaches node 2.
            (8_000, 0, wrote(4, dot(0, 4))),
            (8_100, 1, Event::Applied(dot(0, 4))),
        ],
    );

    let convergence = result(&recorder);
    // Node 1 has four writes. Node 2 has one in its first generation, and one of two in its second
    // generation.
    assert_eq!(
        (convergence.samples(metric::DELIVERY).total(), convergence.samples(metric::DELIVERY).observed),
        (7, 6)
    );
    assert!(near(slowest_us(&convergence, metric::DELIVERY), 2_000_000), "{convergence:?}");
    assert!(
        near(convergence.metrics.micros(metric::DELIVERY.at(Statistic::Max)), micros(END - ms(8_000))),
        "{convergence:?}"
    );
}

fn dead(at: u64, observer: u32) -> (u64, u32, Event) {
    (at, observer, Event::DeclaredDead(NodeId(2)))
}

#[test]
fn a_restarted_node_is_missing_until_all_that_declared_it_dead_know_it_again() {
    let mut recorder = faulty(&[(FaultKind::Restart, 2)]);
    recorder.begin_fault(0, ms(2_000));
    feed(&mut recorder, &[dead(3_000, 0), dead(3_400, 1)]);
    recorder.end_fault(0, ms(7_000));
    feed(&mut recorder, &[sees_alive(7_100, 1, 2)]);
    assert_sample(&recorder, metric::RESTART_MISSING, micros(END - ms(3_000)), true);

    feed(&mut recorder, &[sees_alive(7_500, 0, 2)]);
    let churn = result(&recorder);
    assert_eq!(churn.samples(metric::RESTART_MISSING).observed, 1);
    assert!(near(churn.metrics.micros(metric::RESTART_MISSING.at(Statistic::Max)), 4_500_000), "{churn:?}");
    assert_eq!(
        (churn.samples(metric::RESTART_MISSING).observed, churn.samples(metric::RESTART_MISSING).missing),
        (1, 0)
    );
}

#[test]
fn a_node_that_leaves_for_a_while_is_missing() {
    let leave = PlannedFault { duration: Some(Duration::from_secs(5)), ..planned(FaultKind::Leave, &[2]) };
    let mut recorder = cluster(3, 0, vec![leave]);
    recorder.begin_fault(0, ms(2_000));
    feed(&mut recorder, &[0, 1].map(|observer| (2_000, observer, Event::Left(NodeId(2)))));
    recorder.end_fault(0, ms(7_000));
    feed(&mut recorder, &[0, 1].map(|observer| sees_alive(7_000, observer, 2)));

    let churn = result(&recorder);
    assert_eq!((churn.details.departed_nodes, churn.samples(metric::RESTART_MISSING).observed), (0, 1));
    assert!(near(churn.metrics.micros(metric::RESTART_MISSING.at(Statistic::Max)), 5_000_000), "{churn:?}");
}

/// Node 2 stops twice. No node notices the first time. The second time, node 1 declares it dead after it has
/// started again.
#[test]
fn each_detected_restart_records_downtime() {
    let mut recorder = faulty(&[(FaultKind::Restart, 2), (FaultKind::Restart, 2)]);
    recorder.begin_fault(0, ms(2_000));
    recorder.end_fault(0, ms(3_000));
    feed(&mut recorder, &[0, 1].map(|observer| sees_alive(3_100, observer, 2)));
    let unnoticed = result(&recorder);
    assert_eq!(unnoticed.samples(metric::RESTART_MISSING).observed, 0);
    assert_eq!(unnoticed.metrics.micros(metric::RESTART_MISSING.at(Statistic::Max)), 0);

    recorder.begin_fault(1, ms(5_000));
    recorder.end_fault(1, ms(6_000));
    feed(&mut recorder, &[sees_alive(6_100, 0, 2), dead(6_500, 1), sees_alive(6_700, 1, 2)]);
    let churn = result(&recorder);
    assert_eq!(churn.samples(metric::RESTART_MISSING).observed, 1);
    assert!(near(churn.metrics.micros(metric::RESTART_MISSING.at(Statistic::Max)), 200_000), "{churn:?}");
}

/// Node 2 stops again before node 0 knows its new generation.
#[test]
fn overlapping_restart_downtimes_are_merged() {
    let mut recorder = faulty(&[(FaultKind::Restart, 2), (FaultKind::Restart, 2)]);
    recorder.begin_fault(0, ms(2_000));
    feed(&mut recorder, &[dead(3_000, 0)]);
    recorder.end_fault(0, ms(4_000));

    recorder.begin_fault(1, ms(5_000));
    recorder.end_fault(1, ms(6_000));
    feed(&mut recorder, &[sees_alive(7_000, 0, 2)]);
    let churn = result(&recorder);
    assert_eq!(churn.samples(metric::RESTART_MISSING).observed, 1);
    assert!(near(churn.metrics.micros(metric::RESTART_MISSING.at(Statistic::Max)), 4_000_000), "{churn:?}");
}

#[test]
fn a_run_that_ends_before_the_restart_gives_lower_bounds() {
    let mut recorder = faulty(&[(FaultKind::Restart, 2)]);
    recorder.begin_fault(0, ms(2_000));
    feed(&mut recorder, &[dead(4_000, 0)]);
    assert_sample(&recorder, metric::RESTART_MISSING, micros(END - ms(4_000)), true);
}
