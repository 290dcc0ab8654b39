//! Unit tests for the connection pool.

use std::time::Duration;

use rumormill_protocol::{ConnectionEvent, NodeId, Time};

use super::{CloseReason, ConnectionPool, PoolAction, PoolConfig};

const ME: NodeId = NodeId(100);

fn at(seconds: u64) -> Time {
    Time::ZERO + Duration::from_secs(seconds)
}

fn links(config: PoolConfig) -> ConnectionPool<u32, &'static str> {
    ConnectionPool::new(ME, config)
}

fn actions(links: &mut ConnectionPool<u32, &'static str>) -> Vec<PoolAction<u32>> {
    std::iter::from_fn(|| links.poll_action()).collect()
}

/// Runs the pool until `until`, letting every dial time out. Returns the dial times in seconds.
fn dials_until(links: &mut ConnectionPool<u32, &'static str>, until: Time) -> Vec<f64> {
    let mut now = Time::ZERO;
    let mut dials = Vec::new();
    loop {
        let dialed = actions(links).iter().filter(|action| matches!(action, PoolAction::Dial(_))).count();
        dials.extend(std::iter::repeat_n(now.nanos() as f64 / 1e9, dialed));
        match links.poll_timeout() {
            Some(timeout) if timeout <= until => now = timeout,
            _ => return dials,
        }
        links.handle_timeout(now);
    }
}

#[test]
fn pinned_peer_is_redialed_with_exponential_backoff() {
    let mut links = links(PoolConfig::default());
    links.pin(at(0), NodeId(1));
    let dials = dials_until(&mut links, at(150));

    // Each dial times out after 3 s.
    let waits: Vec<f64> = dials.windows(2).map(|pair| pair[1] - pair[0] - 3.0).collect();
    assert!(waits.len() >= 5);
    for (wait, mean) in waits.iter().zip([1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 32.0, 32.0]) {
        assert!((0.5 * mean..=1.5 * mean).contains(wait), "expected about {mean} s, got {wait} s");
    }
    assert_eq!((links.counts().up, links.counts().pending), (0, 1));

    links.unpin(at(150), NodeId(1));
    assert_eq!(links.counts().pending, 0);
}

#[test]
fn nodes_that_were_refused_together_retry_at_different_times() {
    let config = PoolConfig::default();
    let mut waits: Vec<_> = (0..1000).map(|pair| config.back_off(0, pair)).collect();
    waits.sort();
    let median = waits[500].as_secs_f64();
    assert!((0.95..1.05).contains(&median), "{median}");
    let gap = waits.windows(2).map(|pair| pair[1] - pair[0]).max().expect("there are several times");
    assert!(gap < Duration::from_millis(20), "{gap:?}");
}

#[test]
fn close_is_ignored_for_pinned_connections() {
    let mut links = links(PoolConfig::default());
    links.pin(at(0), NodeId(1));
    links.connected(at(0), NodeId(1), 1, ME);
    actions(&mut links);

    links.close_if_unpinned(NodeId(1));
    assert_eq!(actions(&mut links), []);

    links.unpin(at(1), NodeId(1));
    links.close_if_unpinned(NodeId(1));
    let closed =
        [PoolAction::Close(1, CloseReason::Unwanted), PoolAction::Notify(NodeId(1), ConnectionEvent::Down)];
    assert_eq!(actions(&mut links), closed);
}

#[test]
fn a_failed_dial_is_reported_once_and_drops_waiting_messages() {
    let mut links = links(PoolConfig::default());
    links.enqueue(at(0), NodeId(1), 10, "a");
    links.enqueue(at(0), NodeId(1), 10, "b");
    assert_eq!(actions(&mut links), [PoolAction::Dial(NodeId(1))]);

    links.dialing(NodeId(1), 7);
    links.handle_timeout(at(3));
    let given_up = [
        PoolAction::Close(7, CloseReason::TimedOut),
        PoolAction::Notify(NodeId(1), ConnectionEvent::DialFailed),
    ];
    assert_eq!(actions(&mut links), given_up);
    assert_eq!(links.counts().dropped, 2);
    // Nothing pins the peer, so it is forgotten.
    assert_eq!(links.poll_timeout(), None);
    assert!(links.peers.is_empty());
}

#[test]
fn waiting_messages_are_limited_and_the_oldest_are_dropped() {
    let config = PoolConfig { waiting_messages: 3, waiting_bytes: 100, ..PoolConfig::default() };
    let mut links = links(config);
    for message in ["a", "b", "c", "d"] {
        links.enqueue(at(0), NodeId(1), 10, message);
    }
    links.enqueue(at(0), NodeId(2), 60, "e");
    links.enqueue(at(0), NodeId(2), 500, "f");
    assert_eq!(links.counts().dropped, 2);

    let waiting = |links: &mut ConnectionPool<_, _>, peer| -> Vec<&str> {
        std::iter::from_fn(|| links.pop_queued(NodeId(peer))).collect()
    };
    assert_eq!(waiting(&mut links, 1), ["b", "c", "d"]);
    assert_eq!(waiting(&mut links, 2), ["f"]);
}

#[test]
fn at_most_four_dials_are_in_progress() {
    let mut links = links(PoolConfig::default());
    for peer in 0..10 {
        links.pin(at(0), NodeId(peer));
        links.pin(at(0), NodeId(peer));
        links.enqueue(at(0), NodeId(peer), 1, "a");
    }
    let dials: Vec<_> = (0..4).map(|peer| PoolAction::Dial(NodeId(peer))).collect();
    assert_eq!(actions(&mut links), dials);

    links.connected(at(1), NodeId(2), 2, ME);
    assert_eq!(
        actions(&mut links),
        [PoolAction::Notify(NodeId(2), ConnectionEvent::Up), PoolAction::Dial(NodeId(4))]
    );

    links.dial_failed(at(1), NodeId(0));
    let next = [PoolAction::Notify(NodeId(0), ConnectionEvent::DialFailed), PoolAction::Dial(NodeId(5))];
    assert_eq!(actions(&mut links), next);
}

#[test]
fn an_accepted_connection_cancels_a_queued_dial() {
    let mut links = links(PoolConfig { max_concurrent_dials: 1, ..PoolConfig::default() });
    links.pin(at(0), NodeId(1));
    links.pin(at(0), NodeId(2));
    assert_eq!(actions(&mut links), [PoolAction::Dial(NodeId(1))]);
    links.connected(at(0), NodeId(2), 7, NodeId(2));
    links.dial_failed(at(0), NodeId(1));
    let link_actions = [
        PoolAction::Notify(NodeId(2), ConnectionEvent::Up),
        PoolAction::Notify(NodeId(1), ConnectionEvent::DialFailed),
    ];
    assert_eq!(actions(&mut links), link_actions);
}

/// Two nodes dial each other at the same time. Each node can see the two connections in either order.
#[test]
fn both_ends_keep_the_connection_from_the_lower_id() {
    let low = NodeId(1);
    let high = NodeId(2);
    for me in [low, high] {
        let other = if me == low { high } else { low };
        for first in [low, high] {
            let second = if first == low { high } else { low };
            let mut links: ConnectionPool<u32, &str> = ConnectionPool::new(me, PoolConfig::default());
            links.pin(at(0), other);
            assert_eq!(actions(&mut links), [PoolAction::Dial(other)]);

            // Each connection is keyed by the node that dialed it.
            links.connected(at(1), other, first.0, first);
            assert_eq!(actions(&mut links), [PoolAction::Notify(other, ConnectionEvent::Up)]);

            links.connected(at(1), other, second.0, second);
            let link_actions = actions(&mut links);
            if first == low {
                assert_eq!(link_actions, [PoolAction::Close(high.0, CloseReason::Duplicate)]);
            } else {
                let replaced = [
                    PoolAction::Close(high.0, CloseReason::Duplicate),
                    PoolAction::Notify(other, ConnectionEvent::Down),
                    PoolAction::Notify(other, ConnectionEvent::Up),
                ];
                assert_eq!(link_actions, replaced);
            }

            assert_eq!(links.use_connection(at(1), other), Some(low.0));
            links.disconnected(at(2), other, high.0);
            assert_eq!(links.counts().up, 1, "closing the other connection has no effect");
        }
    }
}

#[test]
fn a_new_connection_replaces_a_dead_one() {
    let mut links = links(PoolConfig::default());
    links.pin(at(0), NodeId(200));
    links.connected(at(0), NodeId(200), 1, ME);
    links.connected(at(60), NodeId(200), 2, NodeId(200));
    assert_eq!(links.use_connection(at(60), NodeId(200)), Some(2));
}

#[test]
fn lost_pinned_connection_is_reported_and_redialed() {
    let mut links = links(PoolConfig::default());
    links.pin(at(0), NodeId(1));
    links.connected(at(0), NodeId(1), 1, ME);
    actions(&mut links);
    links.disconnected(at(10), NodeId(1), 1);
    assert_eq!(actions(&mut links), [PoolAction::Notify(NodeId(1), ConnectionEvent::Down)]);
    links.handle_timeout(at(12));
    assert_eq!(actions(&mut links), [PoolAction::Dial(NodeId(1))]);
}

#[test]
fn only_unpinned_connections_close_when_idle() {
    let mut links = links(PoolConfig::default());
    links.pin(at(0), NodeId(1));
    links.connected(at(0), NodeId(1), 1, ME);
    links.connected(at(0), NodeId(2), 2, NodeId(2));
    links.mark_active(at(15), NodeId(2));
    actions(&mut links);

    links.handle_timeout(at(34));
    assert_eq!(actions(&mut links), []);
    links.handle_timeout(at(35));
    let closed =
        [PoolAction::Close(2, CloseReason::Unwanted), PoolAction::Notify(NodeId(2), ConnectionEvent::Down)];
    assert_eq!(actions(&mut links), closed);

    links.handle_timeout(at(10_000));
    assert_eq!(links.counts().up, 1);

    links.unpin(at(10_000), NodeId(1));
    links.handle_timeout(at(10_000));
    assert_eq!(links.counts().up, 0);
}

#[test]
fn the_least_recently_used_connection_is_closed_first() {
    let mut links = links(PoolConfig { unpinned: 3, ..PoolConfig::default() });
    links.pin(at(0), NodeId(9));
    links.connected(at(0), NodeId(9), 9, ME);
    for peer in 0..3 {
        links.connected(at(1 + u64::from(peer)), NodeId(peer), peer, NodeId(peer));
    }
    links.use_connection(at(5), NodeId(0));
    actions(&mut links);

    links.connected(at(6), NodeId(3), 3, NodeId(3));
    let link_actions = [
        PoolAction::Notify(NodeId(3), ConnectionEvent::Up),
        PoolAction::Close(1, CloseReason::Unwanted),
        PoolAction::Notify(NodeId(1), ConnectionEvent::Down),
    ];
    assert_eq!(actions(&mut links), link_actions);
}

#[test]
fn active_connections_are_not_evicted() {
    let mut links = links(PoolConfig { unpinned: 3, ..PoolConfig::default() });
    for peer in 0..50 {
        links.connected(at(1), NodeId(peer), peer, NodeId(peer));
    }
    assert!(
        actions(&mut links).iter().all(|action| matches!(action, PoolAction::Notify(_, ConnectionEvent::Up)))
    );

    let evictable_at = at(1) + PoolConfig::default().eviction_grace;
    assert_eq!(links.poll_timeout(), Some(evictable_at));
    let before = at(1) + Duration::from_millis(999);
    links.handle_timeout(before);
    links.mark_active(before, NodeId(7));
    assert_eq!(links.counts().up, 50);

    links.handle_timeout(evictable_at);
    assert_eq!(links.counts().up, 3);
    assert_eq!(
        links.use_connection(evictable_at, NodeId(7)),
        Some(7),
        "the connection was used in the meantime"
    );
    let closed = |action: &PoolAction<u32>| matches!(action, PoolAction::Close(_, CloseReason::Unwanted));
    assert_eq!(actions(&mut links).iter().filter(|action| closed(action)).count(), 47);
}

#[test]
fn a_full_table_rejects_new_peers() {
    let mut links = links(PoolConfig { peers: 2, ..PoolConfig::default() });
    links.pin(at(0), NodeId(1));
    links.enqueue(at(0), NodeId(2), 1, "a");
    actions(&mut links);

    links.pin(at(0), NodeId(3));
    links.enqueue(at(0), NodeId(4), 1, "a");
    links.connected(at(0), NodeId(5), 5, NodeId(5));
    let link_actions = [
        PoolAction::Notify(NodeId(3), ConnectionEvent::DialFailed),
        PoolAction::Close(5, CloseReason::Unwanted),
    ];
    assert_eq!(actions(&mut links), link_actions);
    assert_eq!((links.counts().dropped, links.counts().pending), (1, 1));
}

#[test]
fn stalled_handshakes_hold_back_all_dials_for_a_while() {
    let config = PoolConfig::default();
    let mut links = links(config.clone());
    for _ in 0..10 {
        links.accept_failed(at(0), at(0), Duration::from_secs(5));
    }
    assert!(links.is_congested());

    // Other nodes' handshakes leave us one slot, until our own dial fails too.
    (1..=6).for_each(|peer| links.pin(at(0), NodeId(peer)));
    assert_eq!(dials_until(&mut links, at(3)), [0.0]);

    links.handle_timeout(at(3) + config.back_off_max * 3 / 2);
    assert!(!links.is_congested());
    assert_eq!(links.dials(), config.max_concurrent_dials);
}

#[test]
fn silent_peers_lost_packets_and_aborted_handshakes_hold_back_nothing() {
    let config = PoolConfig::default();
    let mut links = links(config.clone());
    for peer in 0..20 {
        links.accept_failed(at(0), at(0) + config.dial_timeout, Duration::from_secs(5));
        links.accept_failed(at(0), at(0), Duration::from_millis(300));
        links.dial_stalled(at(0), Duration::from_millis(300));
        links.pin(at(0), NodeId(peer));
    }

    assert_eq!(dials_until(&mut links, at(9)).len(), 4 * config.max_concurrent_dials);
    assert!(!links.is_congested());
}
