//! Zone-aware nodes keep enough links between zones.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use rand::{RngExt, seq::SliceRandom};
use rumormill_coordinator::{Action, Cluster};
use rumormill_net::{Path, Zones};
use rumormill_node::{Config, SyncStrategy};
use rumormill_protocol::{Command, Dot, Event, NodeId, seeded_rng};

use crate::support::{Fidelity, Plan, act, run_for};

/// How long a write gets to spread after the crash, which is enough to replace crashed neighbors.
const SECONDS: f64 = 20.0;

#[test]
#[ignore = "slow: simulates large zones"]
fn crashing_half_a_zone_isolates_no_node() {
    for seed in 0..1_000 {
        let mut random = seeded_rng(seed);
        let nodes = random.random_range(12..=60);
        let zones: Vec<u8> = (0..nodes).map(|_| random.random_range(0..3)).collect();
        let node = Config { zones: Some(zones.as_slice().into()), ..Config::from(SyncStrategy::DELTA_TREE) };
        let mut cluster = Plan { seed, node, ..Plan::new(nodes, Fidelity::Message) }.boot();
        let cluster = cluster.as_mut();
        run_for(cluster, 3.0);

        let mut crashed: Vec<usize> = (0..nodes).filter(|node| zones[*node] == 0).collect();
        crashed.shuffle(&mut random);
        crashed.truncate(crashed.len().div_ceil(2));
        crashed.iter().for_each(|node| act(cluster, *node, Action::Crash));
        let up: Vec<usize> = (0..nodes).filter(|node| !crashed.contains(node)).collect();
        // A node of each zone writes.
        let writers: BTreeSet<usize> =
            (0..3).filter_map(|zone| up.iter().copied().find(|node| zones[*node] == zone)).collect();
        for writer in &writers {
            let put = Command::Put { request_id: 1, key: "key".into(), value: [7; 100].as_slice().into() };
            act(cluster, *writer, Action::Command(put));
        }

        let events = run_for(cluster, SECONDS);
        for writer in writers.iter().map(|writer| NodeId(*writer as u32)) {
            let write = Event::Applied(Dot { writer, counter: 1 });
            let receivers = events.iter().filter(|timed| timed.event == write).count();
            assert_eq!(receivers, up.len() - 1, "seed {seed}: nodes that have the write of {writer}");
        }
        let is_false_positive =
            |event: Event| matches!(event, Event::DeclaredDead(member) if up.contains(&member.index()));
        assert!(
            !events.iter().any(|timed| is_false_positive(timed.event)),
            "seed {seed}: a live node was declared dead"
        );
    }
}

/// Cross-zone bytes in one minute, at one write per second.
fn bytes_between_zones(is_aware: bool) -> u64 {
    let zone_by_node: Vec<u8> = (0..300).map(|node| (node % 3) as u8).collect();
    let path = Path {
        latency: Duration::from_millis(1),
        jitter: Duration::ZERO,
        loss: 0.0,
        rate_bits_per_second: None,
    };
    let zones = is_aware.then(|| zone_by_node.as_slice().into());
    let node = Config { zones, ..Config::from(SyncStrategy::DELTA_TREE) };
    let mut plan = Plan { node, ..Plan::new(zone_by_node.len(), Fidelity::Message) };
    plan.network.zones = Some(Arc::new(Zones::new(zone_by_node.clone(), vec![vec![path; 3]; 3])));

    let sent = |cluster: &mut dyn Cluster| -> u64 {
        let nodes = cluster.snapshot().expect("a simulation cannot fail").nodes;
        let to_others = |(node, zone): (usize, &u8)| {
            let to_zones = &nodes[node].traffic_counters.wire_bytes_to_zones;
            to_zones.iter().sum::<u64>() - to_zones[usize::from(*zone)]
        };
        zone_by_node.iter().enumerate().map(to_others).sum()
    };

    let mut cluster = plan.boot();
    let cluster = cluster.as_mut();
    run_for(cluster, 20.0);
    let before = sent(cluster);

    for writer in 0..60 {
        let put = Command::Put { request_id: 1, key: "key".into(), value: [7; 100].as_slice().into() };
        act(cluster, writer, Action::Command(put));
        run_for(cluster, 1.0);
    }
    sent(cluster) - before
}

#[test]
fn zone_aware_nodes_save_two_thirds_of_the_bytes_between_zones() {
    let plain = bytes_between_zones(false);
    let aware = bytes_between_zones(true);
    assert!(3 * aware <= plain, "{aware} B vs. {plain} B");
}
