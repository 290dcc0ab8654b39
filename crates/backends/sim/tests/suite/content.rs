//! Nodes with a warm boot and nodes that have joined show the same content, on any number of threads.

use std::sync::Arc;

use rumormill_harness::{Action, Cluster, ContentQuery, ContentReport};
use rumormill_net::ContentRole;
use rumormill_protocol::{Command, Dot, Entry, NodeId, Tag, WarmBoot};

use crate::support::{Fidelity, Plan, act, live};

fn content(cluster: &mut dyn Cluster) -> ContentReport {
    let roles = vec![ContentRole { is_up: true, ..ContentRole::default() }; cluster.nodes()];
    cluster.content(&ContentQuery { roles }).expect("a simulation cannot fail")
}

#[test]
fn a_key_of_the_boot_is_held_until_the_last_node_drops_it() {
    for shards in [1, 2] {
        let mut cluster = Plan { shards, ..Plan::new(4, Fidelity::Message) }.make();
        let cluster = cluster.as_mut();
        let seeds = cluster.contacts()[..3].to_vec();
        let entry = |writer| Entry {
            dot: Dot { writer: NodeId(writer), counter: 1 },
            key: "a".into(),
            value: [7].into(),
            tag: Tag::default(),
        };
        let warm = Arc::new(WarmBoot::new(seeds.clone(), vec![entry(0), entry(1)]));
        (0..3).for_each(|node| act(cluster, node, Action::Command(Command::Warm(warm.clone()))));
        act(cluster, 0, Action::Command(Command::Delete { number: 1, key: "a".into() }));
        live(cluster, 0.000_1);
        assert!(content(cluster).keys.into_keys().eq([NodeId(0), NodeId(1)]));

        act(cluster, 3, Action::Command(Command::Join { seeds }));
        live(cluster, 20.0);
        let report = content(cluster);
        assert_eq!(report.nodes, [report.nodes[0]; 4]);
        assert!(report.keys.into_keys().eq([NodeId(1)]));
    }
}
