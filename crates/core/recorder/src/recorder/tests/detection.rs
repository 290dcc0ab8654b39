//! Tests for detection latency and false positives.

use rumormill_protocol::NodeId;
use rumormill_results::{Statistic, metric};
use rumormill_scenario::FaultKind;

use super::*;

#[test]
fn a_crash_is_detected_by_one_node_and_then_by_all() {
    let mut recorder = faulty(&[(FaultKind::Crash, 2)]);
    recorder.begin_fault(0, ms(4_000));
    feed(&mut recorder, &[(5_000, 0, Event::Suspected(NodeId(2))), (5_100, 1, Event::Suspected(NodeId(2)))]);
    feed(&mut recorder, &[(6_000, 1, Event::DeclaredDead(NodeId(2)))]);
    assert!(!recorder.is_settled());
    feed(&mut recorder, &[(8_000, 0, Event::DeclaredDead(NodeId(2)))]);
    assert!(recorder.is_settled());

    let detection = result(&recorder);
    assert_eq!(
        (
            detection.metrics.count(metric::FAILURES),
            detection.samples(metric::DETECTION_PER_OBSERVER).observed
        ),
        (1, 2)
    );
    assert!(near(detection.metrics.micros(metric::FIRST_SUSPECT.at(Statistic::Max)), 1_000_000));
    assert!(near(detection.metrics.micros(metric::FIRST_DEAD.at(Statistic::Max)), 2_000_000));
    assert!(near(detection.metrics.micros(metric::DETECTION.at(Statistic::Max)), 4_000_000));
    assert_eq!(
        (detection.metrics.count(metric::FALSE_SUSPICIONS), detection.metrics.count(metric::FALSE_POSITIVES)),
        (0, 0)
    );
    assert_eq!(recorder.truth.generations.seconds(&(ms(1_000)..END)), [10.0, 10.0, 3.0]);
    assert_eq!(recorder.members_to_inspect(), [NodeId(2)]);
}

/// chitchat forgets dead members after a while.
#[test]
fn a_dead_node_is_missed_unless_all_nodes_consider_it_dead_or_have_forgotten_it() {
    let missed = |at_end| {
        let mut recorder = faulty(&[(FaultKind::Crash, 2)]);
        recorder.begin_fault(0, ms(4_000));
        feed(&mut recorder, &[(6_000, 0, Event::DeclaredDead(NodeId(2)))]);
        feed(&mut recorder, &[(6_000, 1, Event::DeclaredDead(NodeId(2)))]);
        inspect(&mut recorder, 0, [Status::Alive, Status::Alive, at_end], 0);
        let detection = result(&recorder);
        (detection.metrics.count(metric::UNDETECTED), detection.samples(metric::DETECTION).missing)
    };

    for (at_end, expected) in [
        (Status::Dead, (0, 0)),
        (Status::Unknown, (0, 0)),
        (Status::Suspect, (1, 1)),
        (Status::Alive, (1, 1)),
    ] {
        assert_eq!(missed(at_end), expected, "{at_end:?}");
    }
}

#[test]
fn a_refuted_suspicion_and_a_false_positive_count_separately() {
    let mut recorder = recorder(&[
        (2_000, 0, Event::Suspected(NodeId(1))),
        (2_100, 2, Event::Suspected(NodeId(1))),
        (2_200, 0, Event::Alive(NodeId(1))),
        (2_300, 2, Event::Alive(NodeId(1))),
        (3_000, 0, Event::Suspected(NodeId(1))),
        (4_000, 0, Event::DeclaredDead(NodeId(1))),
        (4_100, 2, Event::DeclaredDead(NodeId(1))),
        (5_000, 0, Event::Alive(NodeId(1))),
    ]);
    inspect(&mut recorder, 2, [Status::Alive, Status::Dead, Status::Alive], 0);

    let detection = result(&recorder);
    assert_eq!(
        (detection.metrics.count(metric::FAILURES), detection.metrics.count(metric::UNDETECTED)),
        (0, 0)
    );
    assert_eq!(
        (detection.metrics.count(metric::FALSE_SUSPICIONS), detection.metrics.count(metric::FALSE_POSITIVES)),
        (2, 1)
    );
    assert_eq!(detection.metrics.count(metric::FALSE_POSITIVES_HEALTHY), 2, "each observer counts");
}

#[test]
fn a_false_positive_after_the_measured_phase_counts_too() {
    let false_positives = |first: u64, until: Option<u64>| {
        let mut events = vec![(first, 0, Event::DeclaredDead(NodeId(1)))];
        events.extend(until.map(|until| (until, 0, Event::Alive(NodeId(1)))));
        let (early, late): (Vec<_>, Vec<_>) = events.into_iter().partition(|(at, ..)| *at < 1_000);
        let mut recorder = recorder(&early);
        recorder.begin_measured_phase(TimedSnapshot::default());
        feed(&mut recorder, &late);
        let held = if until.is_some() { Status::Alive } else { Status::Dead };
        inspect(&mut recorder, 0, [Status::Alive, held, Status::Alive], 0);

        let detection = result(&recorder);
        // The count, the details and the anomalies must agree.
        let anomalies = result(&recorder)
            .details
            .anomalies
            .iter()
            .filter(|anomaly| anomaly.kind == AnomalyKind::FalsePositive)
            .count();
        let counts = [detection.metrics.count(metric::FALSE_POSITIVES), anomalies as u64];
        assert_eq!(counts, [detection.metrics.count(metric::FALSE_POSITIVES); 2]);
        detection.metrics.count(metric::FALSE_POSITIVES)
    };

    assert_eq!(
        [false_positives(12_000, Some(13_000)), false_positives(12_000, None), false_positives(500, None)],
        [1, 1, 1]
    );
    assert_eq!(
        [false_positives(5_000, Some(13_000)), false_positives(5_000, None), false_positives(500, Some(900))],
        [1, 1, 0]
    );
}

#[test]
fn a_leave_is_neither_a_failure_nor_a_false_positive() {
    let mut recorder = faulty(&[(FaultKind::Leave, 2)]);
    feed(&mut recorder, &[(3_000, 0, Event::Suspected(NodeId(2)))]);
    recorder.begin_fault(0, ms(4_000));
    feed(
        &mut recorder,
        &[
            (4_100, 0, Event::Left(NodeId(2))),
            (4_200, 1, Event::DeclaredDead(NodeId(2))),
            (4_300, 2, Event::DeclaredDead(NodeId(0))),
        ],
    );
    assert!(recorder.is_settled());

    inspect(&mut recorder, 0, [Status::Alive, Status::Alive, Status::Left], 0);
    inspect(&mut recorder, 1, [Status::Alive, Status::Alive, Status::Dead], 0);
    // The view of the node that left does not count.
    inspect(&mut recorder, 2, [Status::Dead; 3], 0);

    let detection = result(&recorder);
    assert_eq!(
        (detection.metrics.count(metric::FAILURES), detection.metrics.count(metric::UNDETECTED)),
        (0, 0)
    );
    assert_eq!(
        (detection.metrics.count(metric::FALSE_SUSPICIONS), detection.metrics.count(metric::FALSE_POSITIVES)),
        (1, 0)
    );
    let membership = result(&recorder).details.membership;
    assert_eq!(
        (membership.alive_entries, membership.undetected_dead_entries, membership.false_positive_entries),
        (4, 0, 0)
    );

    let report = &result(&recorder).details.faults[0];
    assert_eq!((report.kind.name(), report.nodes, report.at_us), ("leave", 1, 3_000_000));
    assert_eq!((report.until_us, report.healed_us), (None, None));
}

#[test]
fn false_positives_from_the_warm_up_count_if_they_persist() {
    let counted = |until: Option<u64>| {
        let mut recorder = recorder(&[
            (400, 0, Event::DeclaredDead(NodeId(1))),
            (400, 2, Event::Suspected(NodeId(1))),
            (900, 1, Event::Suspected(NodeId(0))),
        ]);
        let end =
            |at| [0, 1, 2].map(|observer| (at, observer, Event::Alive(NodeId(u32::from(observer != 1)))));
        if let Some(at) = until.filter(|&at| at < 1_000) {
            feed(&mut recorder, &end(at));
        }
        recorder.begin_measured_phase(TimedSnapshot::default());
        if let Some(at) = until.filter(|&at| at >= 1_000) {
            feed(&mut recorder, &end(at));
        }

        let detection = result(&recorder);
        assert_eq!(
            detection.metrics.count(metric::FALSE_POSITIVES_HEALTHY),
            detection.metrics.count(metric::FALSE_POSITIVES)
        );
        [detection.metrics.count(metric::FALSE_SUSPICIONS), detection.metrics.count(metric::FALSE_POSITIVES)]
    };
    assert_eq!([Some(950), Some(3_000), None].map(counted), [[0, 0], [2, 1], [2, 1]]);
}

#[test]
fn multi_observer_false_positives_must_overlap() {
    let dead = |at, observer| (at, observer, Event::DeclaredDead(NodeId(1)));
    let detection = result(&recorder(&[dead(2_000, 0), (3_000, 0, Event::Alive(NodeId(1))), dead(4_000, 2)]));
    assert_eq!(
        (
            detection.metrics.count(metric::FALSE_POSITIVES),
            detection.metrics.count(metric::FALSE_POSITIVES_MULTI_OBSERVER)
        ),
        (1, 0),
        "not at the same time"
    );

    let detection = result(&recorder(&[dead(2_000, 0), dead(3_000, 2)]));
    assert_eq!(
        (
            detection.metrics.count(metric::FALSE_POSITIVES),
            detection.metrics.count(metric::FALSE_POSITIVES_MULTI_OBSERVER)
        ),
        (1, 1)
    );
}
