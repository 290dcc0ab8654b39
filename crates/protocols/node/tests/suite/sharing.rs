//! Data that the nodes of one process share does not change their behaviour.

use std::{sync::Arc, time::Duration};

use crate::world::{World, contact, put};
use rumormill_node::{Config, Node, SharedCache};
use rumormill_protocol::{Command, NodeId, Protocol};

/// A busy cluster: writes, crashes, restarts, joins, departures, a cut, and rotation of partners.
fn day(config: &Config, typed: bool) -> World {
    let mut world = World::warm(48, config);
    world.typed = typed;
    world.run(Duration::from_secs(3));
    for round in 0..40u32 {
        world.command(NodeId(round % 7), put(["k1", "k2", "fresh"][round as usize % 3]));
        match round {
            5..9 => world.crash(NodeId(10 + round)),
            12 => world.command(NodeId(30), Command::Leave),
            15 => world.cut(&[NodeId(40), NodeId(41)], &(0..40).map(NodeId).collect::<Vec<_>>()),
            24 => world.heal(),
            26 => world.restart(NodeId(15), 1, NodeId(2)),
            28 => world.restart(NodeId(16), 1, NodeId(3)),
            30 => {
                world.enter(48);
                world.command(NodeId(48), Command::Join { seeds: vec![contact(5)] });
            }
            32 => world.command(NodeId(48), put("mine")),
            _ => {}
        }
        world.run(Duration::from_millis(1_500));
    }
    world
}

fn configs() -> Vec<Config> {
    let rotate_every = Duration::from_secs(10);
    Config::of_every_strategy().into_iter().map(|config| Config { rotate_every, ..config }).collect()
}

#[test]
fn a_pool_and_messages_without_encoding_change_no_output() {
    for config in configs() {
        let alone = day(&config, false);
        assert!(alone.events.len() > 2_000, "a day without events shows nothing");
        for typed in [false, true] {
            let pool = Some(Arc::new(SharedCache::default()));
            let shared = day(&Config { pool, ..config.clone() }, typed);
            assert_eq!(shared.events, alone.events, "typed {typed}, {config:?}");
            assert_eq!(shared.trace, alone.trace, "typed {typed}, {config:?}");
            for (left, right) in shared.live().zip(alone.live()) {
                for member in (0..49).map(NodeId) {
                    let belief = |node: &Node| {
                        let view = node.view();
                        (view.status(member), view.generation_of(member), view.version(member), view.alive())
                    };
                    assert_eq!(belief(left), belief(right));
                }
            }
        }
    }
}
