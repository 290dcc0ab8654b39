//! Tests for conflict detection.

use rumormill_protocol::NodeId;
use rumormill_results::metric;
use rumormill_scenario::FaultKind;

use super::*;

/// A and B did not see each other, C saw both, and D saw no other write.
fn shared_writes(reports: &[(Dot, Dot)]) -> Run {
    let a = dot(0, 1);
    let b = dot(1, 1);
    let c = dot(1, 2);
    let d = dot(2, 1);
    let mut recorder = recorder(&[]);
    for (writer, at) in [(0, 2_000), (1, 2_001), (1, 2_200), (2, 2_150)] {
        recorder.schedule_write(NodeId(writer), ms(at), &"@h0".into(), Some(&[0; 128]));
    }

    feed(
        &mut recorder,
        &[
            (2_000, 0, wrote(1, a)),
            (2_001, 1, wrote(2, b)),
            (2_100, 1, Event::Applied(a)),
            (2_150, 2, wrote(4, d)),
            (2_200, 1, wrote(3, c)),
            (2_300, 2, Event::Applied(c)),
        ],
    );
    feed(
        &mut recorder,
        &reports.iter().map(|&(one, two)| (2_400, 2, Event::Conflict(one, two))).collect::<Vec<_>>(),
    );
    result(&recorder)
}

#[test]
fn a_conflict_includes_the_writes_that_each_side_superseded() {
    let a = dot(0, 1);
    let b = dot(1, 1);
    let c = dot(1, 2);
    let d = dot(2, 1);

    // The concurrent pairs are (A, B), and D with each of the others.
    let counts = |reports: &[(Dot, Dot)]| {
        let found = shared_writes(reports);
        assert_eq!((found.metrics.count(metric::WRITES), found.metrics.count(metric::CONFLICTS)), (4, 4));
        (
            found.metrics.count(metric::CONFLICTS_REPORTED),
            found.metrics.count(metric::CONFLICTS_MISSED),
            found.metrics.count(metric::CONFLICTS_SPURIOUS),
        )
    };

    assert_eq!(counts(&[]), (0, 4, 0));
    assert_eq!(counts(&[(c, d)]), (3, 1, 0));
    assert_eq!(counts(&[(c, d), (a, b)]), (4, 0, 0));
    assert_eq!(counts(&[(a, d)]), (1, 3, 0));
    // C saw A, so that conflict is spurious, as is one with an unknown write.
    assert_eq!(counts(&[(a, c), (c, dot(2, 9))]), (0, 4, 2));
}

/// B saw A, but has the earlier timestamp because the clock on A's host is ahead.
#[test]
fn causality_does_not_depend_on_clocks() {
    let a = dot(0, 1);
    let b = dot(1, 1);
    let mut recorder = recorder(&[]);
    for (writer, at) in [(0, 2_050), (1, 2_010)] {
        recorder.schedule_write(NodeId(writer), ms(at), &"@h0".into(), Some(&[0; 128]));
    }
    feed(&mut recorder, &[(2_000, 1, Event::Applied(a)), (2_010, 1, wrote(2, b)), (2_050, 0, wrote(1, a))]);
    let found = result(&recorder);
    assert_eq!(
        (
            found.metrics.count(metric::WRITES),
            found.metrics.count(metric::CONFLICTS),
            found.metrics.count(metric::CONFLICTS_MISSED)
        ),
        (2, 0, 0)
    );
}

/// A and B write the same key and do not see each other. C receives only A's write.
#[test]
fn a_lost_write_conflicts_with_nothing() {
    let a = dot(0, 1);
    let b = dot(1, 1);
    let concurrent = |faults: &[(FaultKind, u32)], then: &dyn Fn(&mut Recorder)| {
        let mut recorder = faulty(faults);
        for writer in [0, 1] {
            recorder.schedule_write(NodeId(writer), ms(2_000), &"@h0".into(), Some(&[0; 128]));
        }
        let events = [(2_000, 0, wrote(1, a)), (2_000, 1, wrote(2, b)), (2_100, 2, Event::Applied(a))];
        feed(&mut recorder, &events);
        then(&mut recorder);
        let found = result(&recorder);
        assert_eq!(found.metrics.count(metric::CONFLICTS_MISSED), found.metrics.count(metric::CONFLICTS));
        found.metrics.count(metric::CONFLICTS)
    };

    assert_eq!(concurrent(&[], &|_| {}), 1);

    // The write is lost when both nodes that have it are down: A and C.
    let both = [(FaultKind::Crash, 0), (FaultKind::Crash, 2)];
    let one = |recorder: &mut Recorder| recorder.begin_fault(0, ms(2_200));
    assert_eq!(concurrent(&both, &one), 1, "C holds it");
    assert_eq!(
        concurrent(&both, &|recorder| {
            one(recorder);
            recorder.begin_fault(1, ms(2_300));
        }),
        0
    );

    // The writer restarts, and writes again before or after it gets its old write back.
    let again = [(FaultKind::Restart, 0)];
    for (is_restored, expected) in [(false, 0), (true, 1)] {
        let restart = |recorder: &mut Recorder| {
            recorder.begin_fault(0, ms(2_200));
            recorder.end_fault(0, ms(3_200));
            if is_restored {
                feed(recorder, &[(3_300, 0, Event::Applied(a))]);
            }
            feed(recorder, &[(3_400, 0, wrote(3, dot(0, 1 << 32)))]);
        };
        assert_eq!(concurrent(&again, &restart), expected);
    }
}
