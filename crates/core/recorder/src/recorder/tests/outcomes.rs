//! Tests for the outcome of a broadcast whose holders all go down.

use rumormill_protocol::NodeId;
use rumormill_results::metric;
use rumormill_scenario::FaultKind;

use super::*;

/// Node 0 broadcasts a write at 2 s, which `receivers` get 100 ms later. Then the nodes in `restarted` go down
/// at `down_at`, and return empty. Returns the numbers of undelivered and of lost writes.
fn undelivered_and_lost(receivers: &[u32], restarted: &[u32], down_at: u64) -> [u64; 2] {
    let mut recorder = cluster(3, 0, vec![planned(FaultKind::Restart, restarted)]);
    recorder.schedule_write(NodeId(0), ms(2_000), &"k0".into(), Some(&[0; 128]));
    feed(&mut recorder, &[(2_000, 0, wrote(1, dot(0, 1)))]);
    for &node in receivers {
        feed(&mut recorder, &[(2_100, node, Event::Received(dot(0, 1)))]);
    }

    recorder.begin_fault(0, ms(down_at));
    recorder.end_fault(0, ms(down_at + 1_000));
    let run = result(&recorder);
    [metric::UNDELIVERED, metric::LOST_WRITES]
        .map(|metric| run.metrics.exact(metric).expect("a count") as u64)
}

#[test]
fn a_broadcast_that_reached_everyone_stays_delivered() {
    for restarted in [&[0][..], &[0, 1], &[0, 1, 2]] {
        for down_at in [2_200, 8_000] {
            assert_eq!(
                undelivered_and_lost(&[1, 2], restarted, down_at),
                [0, 0],
                "{restarted:?} at {down_at}"
            );
        }
    }
}

#[test]
fn a_broadcast_that_missed_a_node_is_lost_only_if_it_had_no_time_to_spread() {
    assert_eq!(undelivered_and_lost(&[1], &[0, 1], 2_200), [0, 1]);
    assert_eq!(undelivered_and_lost(&[1], &[0, 1], 8_000), [1, 0]);
}

#[test]
fn a_broadcast_that_a_live_node_holds_is_never_lost() {
    for down_at in [2_200, 8_000] {
        assert_eq!(undelivered_and_lost(&[1], &[0], down_at), [1, 0], "{down_at}");
    }
}
