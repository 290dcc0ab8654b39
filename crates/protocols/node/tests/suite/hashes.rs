//! Hash-based reconciliation with large differences and hostile peers.

use std::time::Duration;

use rumormill_node::{Body, Compression, IdEncoding, Message, Reconcile, riblt};
use rumormill_protocol::{NodeId, Output, Protocol, Wire};

use crate::world::{World, entry, with_sync};

/// Two connected nodes, of which the first has just received this many new keys.
fn diverged(sync: &str, keys: u64) -> World {
    let mut world = World::warm(2, &with_sync(sync));
    world.run(Duration::from_secs(3));
    let entries: Vec<_> = (0..keys).map(|key| entry(2 + key as u32 % 500, 1 + key / 500)).collect();
    let body = Body::Delta { complete: false, entries: entries.into() };
    world.nodes[0].as_mut().expect("running").handle_message(world.now, NodeId(1), message(body));
    world.drain(NodeId(0));
    world
}

const fn message(body: Body) -> Message {
    Message { id_encoding: IdEncoding::FullId, compression: Compression::None, body }
}

#[test]
fn a_difference_of_any_size_takes_one_round() {
    for sync in ["merkle", "iblt"] {
        for keys in [1, 17, 2_000, 20_000] {
            let mut world = diverged(sync, keys);
            world.run(Duration::from_millis(1_200));
            let received = (2..502)
                .map(|writer| world.nodes[1].as_ref().expect("running").stored_write_count(NodeId(writer)));
            assert_eq!(received.sum::<usize>() as u64, keys, "{sync}");
        }
    }
}

#[test]
fn a_peer_that_never_acknowledges_gets_one_window_of_replies() {
    let empty_tree = Message::decode(&[0xba, 1, 1, 0]).expect("valid").body;
    let symbols = Reconcile::Symbols { first: 0, more: false, symbols: riblt::encode([1, 2], 1) };
    for body in [empty_tree, Body::Reconcile(Reconcile::MoreSymbols), Body::Reconcile(symbols)] {
        let mut world = diverged("iblt", 100);
        let node = world.nodes[0].as_mut().expect("running");
        let mut sent_bytes = 0;
        let memory = allocation_counter::measure(|| {
            for _ in 0..50_000 {
                node.handle_message(world.now, NodeId(1), message(body.clone()));
                while let Some(Output::Send { message, .. }) = node.poll_output() {
                    sent_bytes += message.sizes().payload;
                }
            }
        });
        assert!((30_000..70_000).contains(&sent_bytes), "{sent_bytes} for {body:?}");
        assert!(memory.bytes_max < 1 << 20, "{memory:?} for {body:?}");
    }
}

#[test]
fn branches_must_not_overlap() {
    assert!(Message::decode(&[0xba, 1, 0x11, 0, 0x12, 0]).is_ok());
    for second in [0x01, 0x10, 0x11] {
        assert!(Message::decode(&[0xba, 1, 0x11, 0, second, 0]).is_err());
    }
}
