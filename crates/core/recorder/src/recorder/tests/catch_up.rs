//! Tests for catch-up time and traffic.

use rumormill_net::{NetworkConfig, Uplink};
use rumormill_protocol::NodeId;
use rumormill_results::{Statistic, Threshold, metric};
use rumormill_scenario::FaultKind;

use super::*;

fn write(recorder: &mut Recorder, at: u64, dot: Dot, receivers: &[u32]) {
    let number = recorder.schedule_write(dot.writer, ms(at), &"k0".into(), Some(&[0; 128]));
    feed(recorder, &[(at, dot.writer.0, wrote(number, dot))]);
    for &node in receivers {
        feed(recorder, &[(at, node, Event::Applied(dot))]);
    }
}

/// Records `(time, sender, receiver, wire bytes)` packets, collected in one batch at the end of the run.
fn send(recorder: &mut Recorder, packets: &[(u64, u32, u32, u64)]) {
    let log = Arc::new(PacketLog::new(recorder.truth.generations.nodes()));
    log.watch(&recorder.nodes_catching_up());
    for &(at, from, to, bytes) in packets {
        let mut uplink = Uplink::new(NetworkConfig::default(), NodeId(from), 0).with_log(log.clone());
        uplink.charge(ms(at), NodeId(to), 0, bytes);
    }
    recorder.end_event_batch(END, Some(&log));
}

fn catch_up_of(recorder: &Recorder) -> Run {
    result(recorder)
}

fn partitioned(nodes: usize, side: &[u32]) -> Recorder {
    let mut recorder = cluster(nodes, 0, vec![planned(FaultKind::Partition, side)]);
    recorder.begin_fault(0, ms(1_000));
    recorder
}

#[test]
fn equal_sides_both_catch_up_and_each_packet_counts_once() {
    let mut recorder = partitioned(4, &[0, 1]);
    write(&mut recorder, 2_000, dot(0, 1), &[1]);
    write(&mut recorder, 2_000, dot(2, 1), &[3]);
    recorder.end_fault(0, ms(6_000));

    // A newer write also does, and nobody waits for one that came after the fault.
    write(&mut recorder, 6_100, dot(0, 2), &[2, 3]);
    feed(&mut recorder, &[(6_200, 0, Event::Applied(dot(2, 1))), (6_300, 1, Event::Applied(dot(2, 1)))]);
    send(&mut recorder, &[(5_999, 0, 1, 4_000), (6_000, 0, 2, 400), (6_299, 2, 3, 40), (6_301, 1, 0, 4_000)]);

    let catch_up = catch_up_of(&recorder);
    assert!(near(catch_up.metrics.micros(metric::CATCH_UP), 300_000), "{catch_up:?}");
    assert_eq!(
        (catch_up.samples(metric::CATCH_UP).observed, catch_up.metrics.count(metric::CATCH_UP_BYTES)),
        (1, 110)
    );
}

#[test]
fn only_nodes_of_the_smaller_side_that_lack_a_write_count() {
    for side in [&[0, 1][..], &[2, 3, 4]] {
        let mut recorder = partitioned(5, side);
        write(&mut recorder, 2_000, dot(0, 1), &[1]);
        write(&mut recorder, 2_000, dot(2, 1), &[1]);
        recorder.end_fault(0, ms(6_000));

        feed(&mut recorder, &[(6_010, 0, Event::Applied(dot(2, 1)))]);
        send(&mut recorder, &[(6_001, 0, 2, 30), (6_002, 2, 0, 500), (6_003, 1, 2, 1_000)]);

        let catch_up = catch_up_of(&recorder);
        assert!(near(catch_up.metrics.micros(metric::CATCH_UP), 10_000), "{catch_up:?}");
        assert_eq!(
            (catch_up.details.nodes_still_behind, catch_up.metrics.count(metric::CATCH_UP_BYTES)),
            (0, 530)
        );
    }
}

#[test]
fn overlapping_joins_are_separate_samples() {
    let mut recorder = cluster(2, 2, Vec::new());
    recorder.node_joined(NodeId(2), ms(2_000));
    recorder.node_joined(NodeId(3), ms(2_010));
    apply_initial_writes(&mut recorder, 2_020, 2, 2);
    apply_initial_writes(&mut recorder, 2_050, 3, 2);
    assert_eq!(
        catch_up_of(&recorder).samples(metric::CATCH_UP_BYTES).observed,
        0,
        "there is no packet log yet"
    );

    send(&mut recorder, &[(2_005, 2, 3, 1), (2_015, 2, 3, 10), (2_025, 2, 3, 100)]);
    let bytes = |statistic| catch_up_of(&recorder).metrics.count(metric::CATCH_UP_BYTES.at(statistic));
    assert_eq!([Statistic::P50, Statistic::Max].map(bytes), [11, 110]);
    assert_eq!(recorder.nodes_catching_up().count(), 0);
}

#[test]
fn one_node_that_never_catches_up_fails_thresholds_on_the_median() {
    let mut recorder = cluster(2, 3, Vec::new());
    (2..5).for_each(|node| recorder.node_joined(NodeId(node), ms(2_000)));
    (2..4).for_each(|node| apply_initial_writes(&mut recorder, 2_010, node, 2));
    send(&mut recorder, &[(2_005, 2, 3, 10), (2_500, 4, 0, 500)]);

    let outcomes = |recorder: &Recorder| {
        ["catch-up < 1h", "catch-up-bytes < 1GB"]
            .map(|text| Threshold::parse(text, false).expect("a threshold").is_met_by(&result(recorder)))
    };
    assert_eq!(catch_up_of(&recorder).details.nodes_still_behind, 1);
    assert_eq!(outcomes(&recorder), [Some(false); 2]);

    recorder.node_left(NodeId(4), ms(3_000));
    assert_eq!(catch_up_of(&recorder).samples(metric::CATCH_UP).observed, 2);
    assert_eq!(outcomes(&recorder), [Some(true); 2]);
    let slowest = Threshold::parse("catch-up-max < 1h", false).expect("a threshold");
    assert_eq!(slowest.is_met_by(&result(&recorder)), Some(false), "the node that left waited longest");
}

#[test]
fn nobody_waits_for_lost_or_expired_writes() {
    let mut recorder = cluster(3, 1, Vec::new());
    write(&mut recorder, 1_900, dot(1, 1), &[]);
    recorder.node_joined(NodeId(3), ms(2_000));
    recorder.node_crashed(NodeId(1), ms(2_100));
    recorder.node_left(NodeId(2), ms(2_200));

    apply_initial_writes(&mut recorder, 2_300, 3, 1);
    assert_eq!(
        catch_up_of(&recorder).details.nodes_still_behind,
        1,
        "the crashed node's older writes survive"
    );
    apply_initial_writes(&mut recorder, 2_400, 3, 2);
    assert!(near(catch_up_of(&recorder).metrics.micros(metric::CATCH_UP), 400_000));
}

#[test]
fn a_writer_is_not_behind_on_its_own_unreported_write() {
    let mut recorder = partitioned(3, &[0]);
    feed(&mut recorder, &[(1_000, 1, Event::Applied(dot(0, 1)))]);
    recorder.end_fault(0, ms(6_000));
    assert!(!result(&recorder).metrics.has(metric::CATCH_UP));
}
