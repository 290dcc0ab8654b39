//! Warm-booted and joined nodes report the same state, regardless of thread count.

use std::sync::Arc;

use rumormill_coordinator::{Action, Cluster, StateQuery, StateReport};
use rumormill_net::WriterStatus;
use rumormill_protocol::{Command, Dot, Entry, NodeId, WarmBoot, WriteMetadata};

use crate::support::{Fidelity, Plan, act, run_for};

fn state(cluster: &mut dyn Cluster) -> StateReport {
    let writers = vec![WriterStatus { is_up: true, ..WriterStatus::default() }; cluster.nodes()];
    cluster.query_state(&StateQuery { writers }).expect("a simulation cannot fail")
}

#[test]
fn an_initial_key_is_reported_until_the_last_node_drops_it() {
    for shards in [1, 2] {
        let mut cluster = Plan { shards, ..Plan::new(4, Fidelity::Message) }.make();
        let cluster = cluster.as_mut();
        let seeds = cluster.contacts()[..3].to_vec();
        let entry = |writer| Entry {
            dot: Dot { writer: NodeId(writer), counter: 1 },
            key: "a".into(),
            value: [7].into(),
            metadata: WriteMetadata::default(),
        };

        let warm = Arc::new(WarmBoot::new(seeds.clone(), vec![entry(0), entry(1)]));
        (0..3).for_each(|node| act(cluster, node, Action::Command(Command::WarmBoot(warm.clone()))));
        act(cluster, 0, Action::Command(Command::Delete { request_id: 1, key: "a".into() }));
        run_for(cluster, 0.000_1);
        assert!(state(cluster).keys.into_keys().eq([NodeId(0), NodeId(1)]));

        act(cluster, 3, Action::Command(Command::Join { seeds }));
        run_for(cluster, 20.0);
        let report = state(cluster);
        assert_eq!(report.nodes, [report.nodes[0]; 4]);
        assert!(report.keys.into_keys().eq([NodeId(1)]));
    }
}
