//! Tests for joins and leaves.

use rumormill_protocol::NodeId;
use rumormill_results::{Statistic, metric};
use rumormill_scenario::FaultKind;

use super::*;

/// Two nodes, and two that join in a storm at 2 s.
fn join_storm() -> Recorder {
    let storm = planned(FaultKind::JoinStorm, &[2, 3]);
    let mut recorder = cluster(2, 2, vec![storm]);
    // Events of a node before its join do not count.
    feed(&mut recorder, &[(1_500, 2, Event::Suspected(NodeId(0)))]);
    recorder.begin_fault(0, ms(2_000));
    recorder
}

#[test]
fn a_join_storm_heals_when_old_and_new_nodes_know_each_other() {
    let mut recorder = join_storm();
    assert!(!recorder.is_settled());

    feed(
        &mut recorder,
        &[sees_alive(2_100, 2, 0), sees_alive(2_200, 2, 1), sees_alive(2_300, 3, 0), sees_alive(2_400, 3, 1)],
    );
    feed(&mut recorder, &[sees_alive(2_500, 0, 2), sees_alive(2_600, 0, 3), sees_alive(2_700, 1, 3)]);
    assert_eq!(result(&recorder).details.faults[0].healed_us, None);

    apply_initial_writes(&mut recorder, 2_800, 2, 2);
    apply_initial_writes(&mut recorder, 2_900, 3, 2);
    // New nodes need not know each other.
    feed(&mut recorder, &[sees_alive(3_000, 1, 2)]);
    assert!(recorder.is_settled());

    let report = &result(&recorder).details.faults[0];
    assert_eq!((report.kind.name(), report.nodes, report.at_us), ("join_storm", 2, 1_000_000));
    assert_eq!((report.until_us, report.healed_us, report.converged_us), (None, Some(1_000_000), None));

    let churn = result(&recorder);
    assert_eq!(
        (
            churn.details.joined_nodes,
            churn.details.departed_nodes,
            churn.samples(metric::JOIN_PROPAGATION).observed
        ),
        (2, 0, 2)
    );
    assert!(near(churn.metrics.micros(metric::JOIN_PROPAGATION), 700_000));
    assert!(near(churn.metrics.micros(metric::JOIN_PROPAGATION.at(Statistic::Max)), 1_000_000));
    assert!(near(churn.metrics.micros(metric::JOIN_DISCOVERY), 200_000));
    assert!(near(churn.metrics.micros(metric::JOIN_DISCOVERY.at(Statistic::Max)), 400_000));
    assert_sample(&recorder, metric::CATCH_UP, 900_000, false);
    assert_eq!(recorder.truth.generations.seconds(&(ms(1_000)..END)), [10.0, 10.0, 9.0, 9.0]);

    // The node is up and known, so a suspicion of it is false.
    feed(
        &mut recorder,
        &[(4_000, 1, Event::Suspected(NodeId(2))), (4_500, 3, Event::DeclaredDead(NodeId(0)))],
    );
    let detection = result(&recorder);
    assert_eq!(
        (detection.metrics.count(metric::FALSE_SUSPICIONS), detection.metrics.count(metric::FALSE_POSITIVES)),
        (1, 1)
    );
    // A join storm doesn't make nodes unhealthy.
    assert_eq!(
        (
            detection.metrics.count(metric::FALSE_POSITIVES_HEALTHY),
            detection.metrics.count(metric::FALSE_POSITIVES_BOTH_HEALTHY)
        ),
        (1, 1)
    );
}

#[test]
fn leave_propagation_ignores_crashed_observers() {
    let mut recorder = join_storm();
    feed(&mut recorder, &[sees_alive(2_100, 2, 0), sees_alive(2_200, 0, 2), sees_alive(2_300, 0, 3)]);
    recorder.node_left(NodeId(1), ms(3_000));
    assert!(!recorder.is_settled());

    apply_initial_writes(&mut recorder, 3_000, 2, 2);
    // Node 2 and all remaining nodes knew each other when node 1 left.
    feed(&mut recorder, &[(3_400, 0, Event::Left(NodeId(1))), (3_500, 2, Event::DeclaredDead(NodeId(1)))]);
    assert!(!recorder.is_settled(), "node 3 has not discovered any member");

    recorder.node_left(NodeId(3), ms(4_000));
    feed(&mut recorder, &[(4_600, 0, Event::DeclaredDead(NodeId(3)))]);
    assert!(recorder.is_settled());

    let churn = result(&recorder);
    assert_eq!((churn.details.joined_nodes, churn.details.departed_nodes), (2, 2));
    assert_eq!(
        (
            churn.samples(metric::JOIN_PROPAGATION).observed,
            churn.samples(metric::JOIN_DISCOVERY).observed,
            churn.samples(metric::LEAVE_PROPAGATION).observed
        ),
        (2, 1, 2)
    );
    assert!(near(churn.metrics.micros(metric::JOIN_PROPAGATION.at(Statistic::Max)), 1_000_000));
    assert!(near(churn.metrics.micros(metric::JOIN_DISCOVERY.at(Statistic::Max)), 1_000_000));
    assert!(near(churn.metrics.micros(metric::LEAVE_PROPAGATION), 400_000));
    assert!(near(churn.metrics.micros(metric::LEAVE_PROPAGATION.at(Statistic::Max)), 600_000));
    assert_eq!(recorder.truth.generations.seconds(&(ms(1_000)..END)), [10.0, 2.0, 9.0, 2.0]);
    let detection = result(&recorder);
    assert_eq!(
        (detection.metrics.count(metric::FAILURES), detection.metrics.count(metric::FALSE_POSITIVES)),
        (0, 0)
    );
}

#[test]
fn a_leave_is_not_awaited_at_nodes_that_never_knew_the_member() {
    let mut recorder = join_storm();
    feed(&mut recorder, &[sees_alive(2_100, 0, 2)]);
    recorder.node_left(NodeId(2), ms(2_200));
    feed(&mut recorder, &[(2_500, 0, Event::Left(NodeId(2)))]);
    assert_sample(&recorder, metric::LEAVE_PROPAGATION, 300_000, false);
}

#[test]
fn a_new_node_must_get_all_writes_and_its_initial_ones_do_not_count() {
    let mut recorder = join_storm();
    recorder.schedule_write(NodeId(0), ms(1_900), &"k0".into(), Some(&[0; 128]));
    feed(
        &mut recorder,
        &[
            (1_900, 0, wrote(1, dot(0, 1))),
            (2_000, 2, wrote(INITIAL_WRITE, Dot { writer: NodeId(2), counter: 1 })),
            (2_000, 1, Event::Applied(dot(0, 1))),
            sees_alive(2_100, 2, 0),
            sees_alive(2_100, 2, 1),
            sees_alive(2_100, 3, 0),
            sees_alive(2_100, 3, 1),
            sees_alive(2_200, 0, 2),
            sees_alive(2_200, 0, 3),
            sees_alive(2_200, 1, 2),
            sees_alive(2_200, 1, 3),
            (2_300, 2, Event::Applied(dot(0, 1))),
        ],
    );
    [2, 3].into_iter().for_each(|node| apply_initial_writes(&mut recorder, 2_300, node, 2));
    assert!(!recorder.is_settled(), "one of them lacks a write");

    feed(&mut recorder, &[(2_900, 3, Event::Applied(dot(0, 1)))]);
    assert!(recorder.is_settled());

    let convergence = result(&recorder);
    assert_eq!(
        (
            convergence.metrics.count(metric::WRITES),
            convergence.samples(metric::DELIVERY).total(),
            convergence.samples(metric::DELIVERY).observed
        ),
        (1, 1, 1)
    );
    assert!(near(convergence.metrics.micros(metric::DELIVERY.at(Statistic::Max)), 100_000));
}

#[test]
fn undelivered_writes_to_a_new_node_are_timed_from_its_join() {
    let mut recorder = join_storm();
    assert_eq!(result(&recorder).metrics.number(metric::UNDELIVERED_NEW), Some(0.0));
    for (number, at) in [(1, 1_900), (2, 3_000), (3, 4_000)] {
        recorder.schedule_write(NodeId(0), ms(at), &"k0".into(), Some(&[0; 128]));
        feed(&mut recorder, &[(at, 0, wrote(number, dot(0, number)))]);
        // A protocol without state spreads each write separately.
        feed(&mut recorder, &[(at, 1, Event::Received(dot(0, number)))]);
    }
    feed(&mut recorder, &[(4_100, 2, Event::Received(dot(0, 3)))]);

    let convergence = result(&recorder);
    // The first write came before the joins. Node 2 missed one of the others, and node 3 both.
    assert_eq!(
        (convergence.metrics.count(metric::UNDELIVERED), convergence.metrics.number(metric::UNDELIVERED_NEW)),
        (0, Some(3.0))
    );
    assert_eq!(result(&super::recorder(&[])).metrics.number(metric::UNDELIVERED_NEW), None);
}
