//! Compares rumor mongering between uniform peers with the textbook epidemic model.

use std::time::Duration;

use crate::world::{World, put, with_peers};
use rumormill_epidemic::{CallSchedule, Epidemic, Spread, StopRule};
use rumormill_node::{Config, Peers};
use rumormill_protocol::{Event, NodeId};

const NODES: u32 = 150;
const WRITES: u32 = 16;
/// Much longer than the network latency, which the model ignores.
const PERIOD: Duration = Duration::from_secs(10);

/// Returns each write's convergence latency in gossip periods.
fn last_arrivals() -> Vec<f64> {
    let config = Config {
        gossip_fanout: 1,
        gossip_interval: PERIOD,
        protocol_period: PERIOD,
        ..with_peers(Peers::Uniform)
    };
    let mut world = World::warm(NODES, &config);
    world.run(4 * PERIOD);

    let times = (0..WRITES).map(|number| {
        let writer = NodeId(number * 7 % NODES);
        let written_at = world.now;
        let before = world.events.len();
        world.command(writer, put("k1"));
        world.run(Duration::from_millis(35 * PERIOD.as_millis() as u64 + 1_237));

        let is_arrival = |event: &Event| matches!(event, Event::Applied(dot) if dot.writer == writer);
        let arrivals: Vec<_> = world.events[before..]
            .iter()
            .filter(|(_, _, event)| is_arrival(event))
            .map(|(at, ..)| *at)
            .collect();
        assert_eq!(arrivals.len(), NODES as usize - 1, "every node applies it exactly once");
        let last = arrivals.into_iter().max().expect("other nodes applied the write");
        last.since(written_at).as_secs_f64() / PERIOD.as_secs_f64()
    });
    times.collect()
}

fn mean(values: &[f64]) -> (f64, f64) {
    let count = values.len() as f64;
    let mean = values.iter().sum::<f64>() / count;
    let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (count - 1.0);
    (mean, (variance / count).sqrt())
}

#[test]
fn write_latency_matches_epidemic_model() {
    let spread = Spread::Push;
    let (measured, error) = mean(&last_arrivals());
    let model = Epidemic {
        nodes: NODES,
        spread,
        fanout: 1,
        calls: CallSchedule::Periodic,
        stop: StopRule::Never,
        k: 1,
    };
    let samples: Vec<f64> = (0..400).map(|number| model.repetition(5, number).last_arrival).collect();
    let (expected, model_error) = mean(&samples);

    let bound = 4.0 * error.hypot(model_error);
    println!("{spread:?}: {measured:.2} ± {error:.2} periods, model {expected:.2} ± {model_error:.2}");
    assert!((measured - expected).abs() < bound, "{spread:?}: {measured} ± {error} vs. {expected}");
    assert!(error < 0.6, "{error}");
}

/// Each writer writes several keys in a row, so that rumors of later writes overtake earlier ones.
/// One version per writer must not hide a gap.
#[test]
fn reordered_rumors_do_not_mask_missing_writes() {
    const KEYS: [&str; 4] = ["a", "b", "c", "d"];
    let config = Config { gossip_fanout: 1, ..with_peers(Peers::Uniform) };
    let mut world = World::warm(40, &config);
    world.loss = 0.1;
    world.run(Duration::from_secs(5));

    for writer in (0..20).map(NodeId) {
        for key in KEYS {
            world.command(writer, put(key));
            world.run(Duration::from_millis(330));
        }
    }
    world.run(Duration::from_secs(60));

    let mut applied = vec![0; 40];
    for (_, node, event) in &world.events {
        applied[node.index()] += usize::from(matches!(event, Event::Applied(_)));
    }
    for (number, applied) in applied.into_iter().enumerate() {
        let own = if number < 20 { KEYS.len() } else { 0 };
        assert_eq!(applied + own, 20 * KEYS.len(), "node {number} has every write exactly once");
    }
}

/// Connections stay open, so the same pairs gossip repeatedly while later writes are in flight.
#[test]
fn writes_respect_the_retransmit_limit() {
    const NODES: u32 = 60;
    const WRITES: usize = 60;
    let config = Config { gossip_fanout: 3, ..with_peers(Peers::Uniform) };
    let mut world = World::warm(NODES, &config);
    world.run(Duration::from_secs(60));
    for write in 0..WRITES as u32 {
        world.command(NodeId(write % NODES), put("k1"));
        world.run(Duration::from_secs(2));
    }

    let limit = config.retransmissions(NODES as usize);
    let copies = world.observer.values as f64 / (WRITES * NODES as usize) as f64;
    assert!((0.8..=1.2).contains(&(copies / limit as f64)), "{copies} copies, expected {limit}");
}
