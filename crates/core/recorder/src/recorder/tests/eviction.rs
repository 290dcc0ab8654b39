//! Tests that evicting finished writes bounds memory without changing any metric.

use rand::RngExt;
use rumormill_protocol::{NodeId, seeded_rng};
use rumormill_results::metric;
use rumormill_scenario::FaultKind;

use super::*;
use crate::truth::GroundTruth;

/// Nodes 0 and 1 write for 10 s. Writes need up to 2 s, and some are overwritten in flight. Node 2 is paused
/// for a second, and node 3 crashes. With `should_evict`, the recorder evicts after each event.
fn random_run(seed: u64, is_ordered: bool, should_evict: bool) -> Recorder {
    let mut random = seeded_rng(seed);
    let mut recorder = cluster(4, 0, vec![planned(FaultKind::Pause, &[2]), planned(FaultKind::Crash, &[3])]);

    let mut events = Vec::new();
    let mut arrived = [[0; 4]; 2];
    for (counter, at) in (1..).zip((0..10_000).step_by(100)) {
        for writer in 0..2 {
            let number = recorder.schedule_write(NodeId(writer), ms(at), &"k0".into(), Some(&[0; 128]));
            let write = dot(writer, counter);
            events.push((at, writer, wrote(number, write)));
            for node in (0..4).filter(|&node| node != writer) {
                let time = at + random.random_range(1..2_000);
                let last = &mut arrived[writer as usize][node as usize];
                *last = time.max(*last);
                if !is_ordered {
                    events.push((time, node, Event::Received(write)));
                } else if random.random_bool(0.7) {
                    events.push((*last, node, Event::Applied(write)));
                }
            }
        }
    }
    events.sort_by_key(|&(at, ..)| at);

    for second in 0..11 {
        match second {
            3 => recorder.begin_fault(0, ms(3_000)),
            4 => recorder.end_fault(0, ms(4_000)),
            7 => recorder.begin_fault(1, ms(7_000)),
            _ => {}
        }
        for &event in events.iter().filter(|(at, ..)| at / 1_000 == second) {
            feed(&mut recorder, &[event]);
            if should_evict {
                recorder.evict_finished_writes(ms(event.0));
            }
        }
    }
    recorder
}

#[test]
fn evicting_finished_writes_does_not_change_metrics() {
    for seed in 0..5 {
        for is_ordered in [true, false] {
            let mut whole = random_run(seed, is_ordered, false);
            let mut evicted = random_run(seed, is_ordered, true);
            assert!(evicted.truth.writes.count_open() < 50);
            assert_eq!(whole.truth.writes.count_open(), 200);
            // This node has lost most writes of node 0.
            for recorder in [&mut whole, &mut evicted] {
                inspect(recorder, 1, [Status::Alive; 3], 20);
            }
            assert_eq!(evicted.writers(), whole.writers());
            assert_eq!(result(&evicted), result(&whole), "{seed} {is_ordered}");
        }
    }
}

#[test]
fn a_long_run_has_few_open_writes_even_if_nodes_miss_some() {
    let truth = GroundTruth::new(3, 0, ms(0)..ms(10_000_000), vec![BOOTED; 3], Vec::new());
    let mut recorder = Recorder::with_truth(&SCENARIO, InitialState::default(), truth);
    for at in (0..10_000_000).step_by(500) {
        let number = recorder.schedule_write(NodeId(0), ms(at), &"k0".into(), Some(&[0; 128]));
        feed(
            &mut recorder,
            &[(at, 0, wrote(number, dot(0, number))), (at + 1, 1, Event::Received(dot(0, number)))],
        );
        if number.is_multiple_of(2) {
            feed(&mut recorder, &[(at + 1, 2, Event::Received(dot(0, number)))]);
        }
        assert!(recorder.truth.writes.count_open() < 2_500);
    }

    let convergence = result(&recorder);
    assert_eq!(
        (convergence.metrics.count(metric::WRITES), convergence.metrics.count(metric::UNDELIVERED)),
        (20_000, 10_000)
    );
    assert_eq!(
        (convergence.samples(metric::DELIVERY).total(), convergence.samples(metric::DELIVERY).observed),
        (40_000, 30_000)
    );
}
