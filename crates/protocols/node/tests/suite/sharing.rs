//! Checks that `SharedCache` doesn't affect node behavior.

use std::{sync::Arc, time::Duration};

use crate::world::{World, contact, put};
use rumormill_node::{Config, Node, SharedCache};
use rumormill_protocol::{Command, NodeId, Protocol};

/// Runs a scenario with writes, crashes, restarts, a join, a leave, a partition and neighbor rotation.
fn run_scenario(config: &Config, skip_encoding: bool) -> World {
    let mut world = World::warm(48, config);
    world.skip_encoding = skip_encoding;
    world.run(Duration::from_secs(3));

    for round in 0..40u32 {
        world.command(NodeId(round % 7), put(["k1", "k2", "fresh"][round as usize % 3]));
        match round {
            5..9 => world.crash(NodeId(10 + round)),
            12 => world.command(NodeId(30), Command::Leave),
            15 => world.partition(&[NodeId(40), NodeId(41)], &(0..40).map(NodeId).collect::<Vec<_>>()),
            24 => world.heal(),
            26 => world.restart(NodeId(15), 1, NodeId(2)),
            28 => world.restart(NodeId(16), 1, NodeId(3)),
            30 => {
                world.add_node(48);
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
    Config::for_all_strategies().into_iter().map(|config| Config { rotate_every, ..config }).collect()
}

#[test]
#[ignore = "slow: runs each cluster several times"]
fn shared_cache_and_skipped_encoding_change_no_output() {
    for config in configs() {
        let alone = run_scenario(&config, false);
        assert!(alone.events.len() > 2_000, "too few events for a meaningful comparison");

        for skip_encoding in [false, true] {
            let shared_cache = Some(Arc::new(SharedCache::default()));
            let shared = run_scenario(&Config { shared_cache, ..config.clone() }, skip_encoding);
            assert_eq!(shared.events, alone.events, "skip_encoding {skip_encoding}, {config:?}");
            assert_eq!(
                shared.observer.trace, alone.observer.trace,
                "skip_encoding {skip_encoding}, {config:?}"
            );

            for (left, right) in shared.live().zip(alone.live()) {
                for member in (0..49).map(NodeId) {
                    let view_of = |node: &Node| {
                        let view = node.view();
                        (view.status(member), view.generation_of(member), view.version(member), view.alive())
                    };
                    assert_eq!(view_of(left), view_of(right));
                }
            }
        }
    }
}
