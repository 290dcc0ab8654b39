//! Tests for throughput and backlog detection.

use rumormill_protocol::NodeId;
use rumormill_results::{code, metric};
use rumormill_scenario::FaultKind;

use super::*;
use crate::{RecentWriteStats, validity::validate};

fn throughput(recorder: &Recorder) -> Run {
    result(recorder)
}

/// Node 0 writes every 10 ms from the start until the end of the measured phase.
/// `arrival` maps the time of a write to the time at which both other nodes apply it, in ms.
fn steady_workload(arrival: impl Fn(u64) -> u64) -> Recorder {
    let mut recorder = recorder(&[]);
    for at in (0..11_000).step_by(10) {
        let number = recorder.schedule_write(NodeId(0), ms(at), &format!("k{at}").into(), Some(&[0; 128]));
        feed(&mut recorder, &[(at, 0, wrote(number, dot(0, number)))]);
        if ms(arrival(at)) < END {
            feed(&mut recorder, &[1, 2].map(|node| (arrival(at), node, Event::Applied(dot(0, number)))));
        }
    }
    recorder
}

#[test]
fn a_steady_cluster_delivers_the_offered_rate() {
    let found = throughput(&steady_workload(|at| at + 5));
    let metrics = [metric::OFFERED, metric::DELIVERED, metric::BACKLOG_GROWS, metric::BACKLOG_RECOVERY];
    assert_eq!(metrics.map(|metric| found.metrics.number(metric)), [100.0, 100.0, 0.0, 0.0].map(Some));
    assert_eq!(found.details.arrived_fraction, 1.0);
}

#[test]
fn an_overloaded_cluster_delivers_its_capacity() {
    // With 20 times the capacity, only writes of the warm-up arrive.
    for factor in [2, 20] {
        let found = throughput(&steady_workload(|at| at * factor));
        assert_eq!(found.metrics.or_zero(metric::DELIVERED), 100.0 / factor as f64);
        assert_eq!(found.metrics.count(metric::BACKLOG_GROWS), 1, "{found:?}");
        assert_eq!(found.metrics.exact(metric::BACKLOG_RECOVERY), None);
    }
}

#[test]
fn writes_that_never_arrive_are_a_growing_backlog() {
    let found =
        throughput(&steady_workload(|at| if at % 50 == 0 && at < 2_000 { at + 5 } else { 1_000_000 }));
    assert_eq!(found.metrics.count(metric::BACKLOG_GROWS), 1, "{found:?}");
}

#[test]
fn high_but_steady_latency_is_not_a_backlog() {
    let found = throughput(&steady_workload(|at| at + 6_000));
    assert_eq!(found.metrics.count(metric::BACKLOG_GROWS), 0, "{found:?}");
    assert_eq!(found.details.arrived_fraction, 0.4, "{found:?}");
}

/// Of the phase's ten seconds of writes, those that are outstanding at its end count, less those at its start.
#[test]
fn late_deliveries_are_the_growth_of_the_outstanding_ones() {
    let warning = |arrival: fn(u64) -> u64| {
        let warnings = judged_result(&steady_workload(arrival), validate).verdict.warnings;
        warnings.into_iter().find(|warning| warning.code == code::LATE_DELIVERIES).map(|warning| warning.text)
    };
    let is_late_by = |arrival, percent| warning(arrival).is_some_and(|text| text.starts_with(percent));

    assert_eq!(warning(|at| at + 5), None);
    assert_eq!(warning(|at| at + 900), None);
    assert!(is_late_by(|at| if at < 7_000 { at + 5 } else { 1_000_000 }, "40%"));
    assert!(is_late_by(|at| at + 6_000, "50%"));
}

#[test]
fn only_a_replaced_write_that_never_arrived_is_superseded() {
    let mut recorder = recorder(&[]);
    for (at, key) in [(2_000, "k0"), (2_010, "k1"), (2_020, "k0")] {
        let number = recorder.schedule_write(NodeId(0), ms(at), &key.into(), Some(&[0; 128]));
        feed(&mut recorder, &[(at, 0, wrote(number, dot(0, number)))]);
    }
    feed(&mut recorder, &[1, 2, 3].map(|number| (2_100, 1, Event::Applied(dot(0, number)))));
    // This node reports only its version.
    feed(&mut recorder, &[(11_500, 2, Event::Applied(dot(0, 3)))]);

    let found = throughput(&recorder);
    assert_eq!((found.metrics.or_zero(metric::SUPERSEDED), found.details.arrived_fraction), (1.0 / 6.0, 1.0));
    assert_eq!(
        (found.metrics.or_zero(metric::DELIVERED), found.metrics.micros(metric::BACKLOG_RECOVERY)),
        (0.15, 500_000)
    );
}

#[test]
fn a_write_is_late_unless_a_fault_explains_it() {
    let mut recorder = faulty(&[(FaultKind::Pause, 1)]);
    recorder.begin_fault(0, ms(2_000));
    for (writer, issued_at) in [(0, 2_100), (0, 2_101), (1, 2_900)] {
        let number = recorder.schedule_write(NodeId(writer), ms(2_000), &"k0".into(), Some(&[0; 128]));
        feed(&mut recorder, &[(issued_at, writer, wrote(number, dot(writer, number)))]);
    }
    assert_eq!(throughput(&recorder).details.late_writes, 1);
    recorder.schedule_write(NodeId(2), ms(3_000), &"k0".into(), Some(&[0; 128]));
    assert_eq!(throughput(&recorder).details.late_writes, 2, "its node never issued it");
}

#[test]
fn dropped_writes_count_after_the_warm_up() {
    let mut recorder = recorder(&[]);
    recorder.drop_write();
    assert!(!result(&recorder).metrics.has(metric::DROPPED_WRITES));
    recorder.begin_measured_phase(TimedSnapshot::default());
    recorder.drop_write();
    assert_eq!(throughput(&recorder).metrics.count(metric::DROPPED_WRITES), 1);
}

#[test]
fn taking_recent_write_stats_resets_them() {
    let mut recorder = steady_workload(|at| at + 2);
    let RecentWriteStats { offered, delivered_writes, convergence } = recorder.take_recent_write_stats();
    assert_eq!((offered, delivered_writes, convergence.entries()), (1_100, 1_100.0, vec![(2_000, 1_100)]));

    let RecentWriteStats { offered, delivered_writes, convergence } = recorder.take_recent_write_stats();
    assert_eq!((offered, delivered_writes, convergence.count()), (0, 0.0, 0));
}

#[test]
fn a_continued_recorder_ignores_the_writes_of_the_earlier_run() {
    let earlier = steady_workload(|at| at + 5).continued_state(END).earlier_runs;
    let mut recorder = recorder(&[]);
    recorder.continue_after(&earlier);
    let number = recorder.schedule_write(NodeId(0), ms(2_000), &"k0".into(), Some(&[0; 128]));
    assert_eq!(number, 1_101);

    feed(
        &mut recorder,
        &[(1_500, 1, Event::Applied(dot(0, 1_100))), (2_000, 0, wrote(number, dot(0, number)))],
    );
    feed(&mut recorder, &[(2_000, 1, Event::Conflict(dot(0, 1), dot(0, 2)))]);
    assert!(!recorder.is_settled());
    feed(&mut recorder, &[1, 2].map(|node| (2_010, node, Event::Applied(dot(0, number)))));
    assert!(recorder.is_settled());

    let result = result(&recorder);
    assert_eq!((result.metrics.count(metric::WRITES), result.samples(metric::DELIVERY).observed), (1, 2));
    assert_eq!(result.metrics.number(metric::CONFLICTS_SPURIOUS), Some(0.0));
}
