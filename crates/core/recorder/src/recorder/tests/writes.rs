//! Tests for convergence latency and undelivered writes.

use rumormill_protocol::NodeId;
use rumormill_results::{Statistic, metric};
use rumormill_scenario::FaultKind;

use super::*;

#[test]
fn write_latency_counts_from_the_scheduled_time_at_each_other_node() {
    let mut recorder = recorder(&[]);
    for at in [900, 2_000, 3_000] {
        recorder.schedule_write(NodeId(0), ms(at), &"k0".into(), Some(&[0; 128]));
    }
    assert!(!recorder.is_settled());

    feed(
        &mut recorder,
        &[
            (50, 1, Event::Applied(Dot { writer: NodeId(0), counter: BOOTED })),
            (905, 0, wrote(1, dot(0, 1))),
            (2_001, 0, wrote(2, dot(0, 2))),
            (2_100, 1, Event::Applied(dot(0, 2))),
            // The receiver's report arrives before the writer's.
            (3_200, 1, Event::Applied(dot(0, 3))),
            (3_010, 0, wrote(3, dot(0, 3))),
            (2_400, 2, Event::Applied(dot(0, 2))),
        ],
    );
    assert!(!recorder.is_settled());
    assert_eq!(recorder.writers(), [NodeId(0)]);

    inspect(&mut recorder, 1, [Status::Alive; 3], 3);
    inspect(&mut recorder, 2, [Status::Alive; 3], 2);
    let convergence = result(&recorder);
    assert_eq!(
        (convergence.metrics.count(metric::WRITES), convergence.metrics.count(metric::UNDELIVERED)),
        (2, 1)
    );
    assert_eq!(convergence.samples(metric::DELIVERY).observed, 3);
    assert!(near(
        convergence.recording.histograms.get(metric::DELIVERY).expect("samples").summary().min,
        100_000
    ));
    assert_eq!(
        (
            convergence.samples(metric::TIME_TO_99PCT).observed,
            convergence.samples(metric::CONVERGENCE).observed
        ),
        (1, 1)
    );
    assert!(near(slowest_us(&convergence, metric::TIME_TO_99PCT), 400_000));
    assert!(near(slowest_us(&convergence, metric::CONVERGENCE), 400_000));

    // The last pair was missing for 8 s, from 3 s until the end.
    let missing = [metric::DELIVERY, metric::CONVERGENCE].map(|latency| convergence.samples(latency).missing);
    assert_eq!((convergence.samples(metric::DELIVERY).total(), missing), (4, [1; 2]));
    assert!(near(convergence.metrics.micros(metric::DELIVERY.at(Statistic::Max)), 8_000_000));
    assert!(near(convergence.metrics.micros(metric::CONVERGENCE.at(Statistic::Max)), 8_000_000));

    feed(&mut recorder, &[(3_900, 2, Event::Applied(dot(0, 3)))]);
    assert!(recorder.is_settled());
}

#[test]
fn an_overwritten_write_arrives_with_its_successor() {
    let mut recorder = recorder(&[]);
    recorder.schedule_write(NodeId(0), ms(2_000), &"k0".into(), Some(&[0; 128]));
    recorder.schedule_write(NodeId(0), ms(2_100), &"k0".into(), Some(&[0; 128]));
    feed(
        &mut recorder,
        &[
            (2_000, 0, wrote(1, dot(0, 1))),
            (2_050, 1, Event::Applied(dot(0, 1))),
            (2_100, 0, wrote(2, dot(0, 2))),
            (2_500, 1, Event::Applied(dot(0, 2))),
            (2_600, 2, Event::Applied(dot(0, 2))),
        ],
    );

    assert!(recorder.is_settled());
    let convergence = result(&recorder);
    assert_eq!(
        (convergence.samples(metric::DELIVERY).observed, convergence.samples(metric::CONVERGENCE).observed),
        (4, 2)
    );
    assert!(near(
        convergence.recording.histograms.get(metric::DELIVERY).expect("samples").summary().min,
        50_000
    ));
    assert!(near(
        convergence.recording.histograms.get(metric::CONVERGENCE).expect("samples").summary().min,
        500_000
    ));
    assert!(near(convergence.metrics.micros(metric::CONVERGENCE.at(Statistic::Max)), 600_000));
}

#[test]
fn a_write_lost_with_its_writer_is_not_unconverged() {
    for (reached, unconverged) in [(0, 0), (1, 1)] {
        let mut recorder = faulty(&[(FaultKind::Crash, 0)]);
        recorder.schedule_write(NodeId(0), ms(2_000), &"k0".into(), Some(&[0; 128]));
        feed(&mut recorder, &[(2_000, 0, wrote(1, dot(0, 1)))]);
        recorder.begin_fault(0, ms(2_001));
        inspect(&mut recorder, 1, [Status::Dead, Status::Alive, Status::Alive], reached);
        inspect(&mut recorder, 2, [Status::Dead, Status::Alive, Status::Alive], 0);
        let convergence = result(&recorder);
        assert_eq!(
            (convergence.metrics.count(metric::WRITES), convergence.metrics.count(metric::UNDELIVERED)),
            (1, unconverged)
        );
    }
}

#[test]
fn a_write_of_a_restarted_node_that_all_others_ignore_is_unconverged() {
    let mut recorder = faulty(&[(FaultKind::Restart, 0)]);
    recorder.begin_fault(0, ms(2_000));
    recorder.end_fault(0, ms(3_000));
    recorder.schedule_write(NodeId(0), ms(4_000), &"k0".into(), Some(&[0; 128]));
    feed(&mut recorder, &[(4_000, 0, wrote(1, dot(0, 1)))]);
    assert_eq!(result(&recorder).metrics.count(metric::UNDELIVERED), 1);
}

#[test]
fn node_is_an_expected_receiver_until_it_goes_down() {
    let mut recorder = faulty(&[(FaultKind::Crash, 2)]);
    for at in [2_000, 5_000] {
        recorder.schedule_write(NodeId(0), ms(at), &"k0".into(), Some(&[0; 128]));
    }
    let written = [(2_000, 0, wrote(1, dot(0, 1))), (2_100, 1, Event::Applied(dot(0, 1)))];
    feed(&mut recorder, &written);
    feed(&mut recorder, &[(3_500, 2, Event::Applied(dot(0, 1)))]);
    recorder.begin_fault(0, ms(4_000));
    feed(&mut recorder, &[(5_000, 0, wrote(2, dot(0, 2))), (5_100, 1, Event::Applied(dot(0, 2)))]);

    let convergence = result(&recorder);
    assert_eq!(
        (convergence.samples(metric::DELIVERY).total(), convergence.samples(metric::DELIVERY).observed),
        (3, 3)
    );
    assert!(near(convergence.metrics.micros(metric::DELIVERY.at(Statistic::Max)), 1_500_000));
}

#[test]
fn each_scheduled_write_is_issued_rejected_or_unissued() {
    let mut recorder = faulty(&[(FaultKind::Crash, 2)]);
    for (writer, at) in [(0, 900), (0, 2_000), (0, 3_000), (1, 3_000), (2, 3_500), (2, 3_600)] {
        recorder.schedule_write(NodeId(writer), ms(at), &"k0".into(), Some(&[0; 128]));
    }
    feed(
        &mut recorder,
        &[
            (2_500, 0, wrote(1, dot(0, 1))),
            (2_500, 0, Event::Rejected { request_id: 2, rejection: RejectReason::Absent }),
            (3_550, 2, wrote(5, dot(2, 1))),
        ],
    );
    recorder.begin_fault(0, ms(4_000));

    let convergence = result(&recorder);
    // The first write belongs to the warm-up. Nodes 0 and 1 each have one pending write. Node 2 had one when
    // it crashed.
    assert_eq!(
        (
            convergence.metrics.count(metric::WRITES),
            convergence.metrics.count(metric::REJECTED_WRITES),
            convergence.metrics.count(metric::UNISSUED_WRITES)
        ),
        (1, 1, 3)
    );
    assert!(!recorder.is_settled());
}

/// The second of three writes never reaches node 2.
#[test]
fn without_an_ordered_log_each_write_counts_separately() {
    let mut recorder = recorder(&[]);
    for (number, at) in [(1, 2_000), (2, 3_000), (3, 4_000)] {
        recorder.schedule_write(NodeId(0), ms(at), &"k0".into(), Some(&[0; 128]));
        feed(
            &mut recorder,
            &[(at, 0, wrote(number, dot(0, number))), (at + 100, 1, Event::Received(dot(0, number)))],
        );
        if number != 2 {
            feed(&mut recorder, &[(at + 200, 2, Event::Received(dot(0, number)))]);
        }
    }

    // Without an ordered log, the version does not tell which writes a node has.
    inspect(&mut recorder, 2, [Status::Alive; 3], 0);
    let convergence = result(&recorder);
    assert_eq!(
        (convergence.samples(metric::DELIVERY).total(), convergence.samples(metric::DELIVERY).observed),
        (6, 5)
    );
    assert_eq!(
        (convergence.metrics.count(metric::WRITES), convergence.metrics.count(metric::UNDELIVERED)),
        (3, 1)
    );
    assert!(near(slowest_us(&convergence, metric::DELIVERY), 200_000), "{convergence:?}");
}

#[test]
fn a_rejected_write_is_not_confused_with_the_next_one() {
    let mut recorder = recorder(&[]);
    for at in [2_000, 3_000] {
        recorder.schedule_write(NodeId(0), ms(at), &"k0".into(), Some(&[0; 128]));
    }
    feed(
        &mut recorder,
        &[
            (2_000, 0, Event::Rejected { request_id: 1, rejection: RejectReason::Absent }),
            (3_000, 0, wrote(2, dot(0, 1))),
            (3_100, 1, Event::Applied(dot(0, 1))),
            (3_100, 2, Event::Applied(dot(0, 1))),
        ],
    );

    let convergence = result(&recorder);
    assert_eq!(
        (convergence.metrics.count(metric::WRITES), convergence.metrics.count(metric::REJECTED_WRITES)),
        (1, 1)
    );
    assert!(near(convergence.metrics.micros(metric::DELIVERY.at(Statistic::Max)), 100_000));
    assert!(recorder.is_settled());
}
