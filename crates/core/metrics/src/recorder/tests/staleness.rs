//! Tests for stale reads.

use super::*;

/// A write misses node 2, so its reads are stale until a later write arrives.
#[test]
fn a_read_is_stale_until_the_write_arrives() {
    let mut recorder = recorder(&[]);
    assert_eq!(result(&recorder).staleness, None);
    for at in [2_000, 3_000] {
        recorder.schedule_write(NodeId(0), ms(at), &"k0".into(), Some(128));
    }
    feed(
        &mut recorder,
        &[
            (2_000, 0, wrote(1, dot(0, 1))),
            (2_500, 1, Event::Applied(dot(0, 1))),
            (3_000, 0, wrote(2, dot(0, 2))),
            (3_500, 1, Event::Applied(dot(0, 2))),
            (5_000, 2, Event::Applied(dot(0, 2))),
        ],
    );

    let stale = result(&recorder).staleness.expect("there were writes");
    // Node 1 was missing each write for 0.5 s, node 2 was missing one for 3 s. There are 6 pairs of a reader
    // and a writer, for 10 s.
    assert!((stale.fraction - 4.0 / 60.0).abs() < 1e-12, "{stale:?}");
}

/// A write of the warm-up reaches node 2 only at 3 s.
#[test]
fn a_read_is_stale_while_a_write_of_the_warm_up_is_missing() {
    let mut recorder = recorder(&[]);
    for at in [900, 5_000] {
        recorder.schedule_write(NodeId(0), ms(at), &"k0".into(), Some(128));
    }
    feed(
        &mut recorder,
        &[
            (900, 0, wrote(1, dot(0, 1))),
            (950, 1, Event::Applied(dot(0, 1))),
            (3_000, 2, Event::Applied(dot(0, 1))),
            (5_000, 0, wrote(2, dot(0, 2))),
            (5_000, 1, Event::Applied(dot(0, 2))),
            (5_000, 2, Event::Applied(dot(0, 2))),
        ],
    );

    let stale = result(&recorder).staleness.expect("there were writes");
    // Node 2 was missing the write for 2 s. There are 6 pairs of a reader and a writer, for 10 s.
    assert!((stale.fraction - 2.0 / 60.0).abs() < 1e-12, "{stale:?}");
    assert_eq!(convergence_of(&recorder).writes, 1);
}
