//! Tests individual failure detector rules, using one node and scripted peers.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use crate::world::contact;
use rumormill_node::{Body, Compression, Config, IdEncoding, Lifeguard, MemberState, Message, Node, Update};
use rumormill_protocol::{
    Command, ConnectionEvent, NodeId, Output, Protocol, StartParams, Status, Time, WarmBoot,
};

const ME: NodeId = NodeId(0);
const REPORTER: NodeId = NodeId(1);
const SUSPECT: NodeId = NodeId(2);

struct Script {
    node: Node,
    now: Time,
    dialed: Vec<NodeId>,
}

impl Script {
    /// Creates a node connected to `REPORTER` and `SUSPECT`. Its timers only fire in `run_until`.
    fn new(members: u32) -> Self {
        let config = Config { lifeguard: Lifeguard { probe: false, ..Lifeguard::ALL }, ..Config::default() };
        let start = StartParams::new(ME, contact(0).address, 0, 7);
        let mut node = Node::new(&Arc::new(config), &start, Time::ZERO);
        let warm = WarmBoot::new((0..members).map(contact).collect(), Vec::new());
        node.handle_command(Time::ZERO, Command::WarmBoot(Arc::new(warm)));

        let mut script = Self { node, now: Time::ZERO, dialed: Vec::new() };
        for peer in [REPORTER, SUSPECT] {
            script.node.handle_connection_event(Time::ZERO, peer, ConnectionEvent::Up);
            for (_, body) in script.sent() {
                if matches!(body, Body::Hello(_)) {
                    script.receive(0, peer, body);
                }
            }
        }
        script
    }

    fn sent(&mut self) -> Vec<(NodeId, Body)> {
        let mut sent = Vec::new();
        while let Some(output) = self.node.poll_output() {
            match output {
                Output::Send { to, message, .. } => sent.push((to, message.body)),
                Output::Pin(peer) => self.dialed.push(peer),
                _ => {}
            }
        }
        sent
    }

    fn receive(&mut self, second: u64, from: NodeId, body: Body) -> Vec<(NodeId, Body)> {
        self.now = Time::ZERO + Duration::from_secs(second);
        self.node.handle_message(
            self.now,
            from,
            Message { id_encoding: IdEncoding::FullId, compression: Compression::None, body },
        );
        self.sent()
    }

    fn report(&mut self, second: u64, member: NodeId, status: Status) {
        self.receive(second, REPORTER, Body::Updates([update(member, status)].into()));
    }

    fn run_until(&mut self, second: u64) -> Vec<(NodeId, Body)> {
        let end = Time::ZERO + Duration::from_secs(second);
        while let Some(due) = self.node.poll_timeout().filter(|due| *due <= end) {
            self.now = self.now.max(due);
            self.node.handle_timeout(self.now);
        }
        self.sent()
    }
}

fn update(member: NodeId, status: Status) -> Update {
    Update::new(member, MemberState::alive(1).with(status))
}

/// Returns `SUSPECT`'s status after a `Suspect` update, then `updates` from `from`, then a `Dead` update.
fn status_after_death(from: NodeId, updates: Vec<Update>) -> Status {
    let mut script = Script::new(1_000);
    script.report(4, SUSPECT, Status::Suspect);
    script.receive(8, from, Body::Updates(updates.into()));
    script.report(9, SUSPECT, Status::Dead);
    script.node.view().status(SUSPECT)
}

#[test]
fn dead_update_for_a_silent_suspect_is_accepted() {
    assert_eq!(status_after_death(REPORTER, Vec::new()), Status::Dead);
}

#[test]
fn dead_update_for_a_recently_heard_member_is_downgraded() {
    assert_eq!(status_after_death(SUSPECT, Vec::new()), Status::Suspect);
}

#[test]
fn dead_update_from_a_suspect_is_downgraded() {
    assert_eq!(status_after_death(NodeId(3), vec![update(REPORTER, Status::Suspect)]), Status::Suspect);
}

#[test]
fn dead_update_from_a_peer_that_suspected_us_is_downgraded() {
    assert_eq!(status_after_death(REPORTER, vec![update(ME, Status::Suspect)]), Status::Suspect);
}

#[test]
fn dead_updates_are_downgraded_after_two_refutations() {
    let mut script = Script::new(1_000);
    let returning = [NodeId(10), NodeId(11)];
    for (second, status) in [(1, Status::Suspect), (5, Status::Dead)] {
        for member in returning {
            script.report(second, member, status);
        }
    }

    let refutations = returning.map(|member| Update::new(member, MemberState::alive(2)));
    script.receive(6, REPORTER, Body::Updates(refutations.to_vec().into()));
    script.report(7, SUSPECT, Status::Suspect);
    script.report(11, SUSPECT, Status::Dead);
    assert_eq!(script.node.view().status(SUSPECT), Status::Suspect);
}

#[test]
fn silent_peers_get_the_last_ping_for_a_suspect_without_a_connection() {
    let mut script = Script::new(1_000);
    let distant = NodeId(9);
    let updates = vec![
        update(REPORTER, Status::Suspect),
        update(SUSPECT, Status::Suspect),
        update(distant, Status::Dead),
    ];
    script.receive(1, NodeId(3), Body::Updates(updates.into()));

    // A `Dead` update that was downgraded to a suspicion times out after 4 · log10(1,000) = 12 s.
    for (second, expected_pings) in [(12, 0), (14, 1)] {
        let sent = script.run_until(second);
        let pings = sent.iter().filter(|(to, body)| *to == SUSPECT && matches!(body, Body::Ping { .. }));
        assert_eq!(pings.count(), expected_pings);
    }
    assert_eq!(script.node.view().status(distant), Status::Dead);
}

#[test]
fn a_neighbor_that_returns_over_its_old_connection_gets_the_member_table() {
    let mut script = Script::new(3);
    script.report(2, SUSPECT, Status::Suspect);
    script.report(7, SUSPECT, Status::Dead);
    script.run_until(9);
    assert_eq!(script.node.view().status(SUSPECT), Status::Dead);

    script.receive(9, SUSPECT, Body::Updates([Update::new(SUSPECT, MemberState::alive(2))].into()));
    let sent = script.run_until(15);
    assert!(sent.iter().any(|(to, body)| *to == SUSPECT && matches!(body, Body::Members { .. })), "{sent:?}");
}

/// Returns how many neighbors the updates are immediately forwarded to.
fn flooded_neighbors(updates: Vec<Update>) -> usize {
    let mut script = Script::new(1_000);
    script.run_until(11);
    for neighbor in script.dialed.clone() {
        script.node.handle_connection_event(script.now, neighbor, ConnectionEvent::Up);
    }

    // The source isn't a neighbor.
    let sent = script.receive(11, NodeId(3), Body::Updates(updates.into()));
    let receivers = sent.iter().filter(|(_, body)| matches!(body, Body::Updates(_))).map(|(to, _)| *to);
    receivers.collect::<BTreeSet<_>>().len()
}

#[test]
fn few_suspicions_flood_half_of_the_neighbors() {
    let suspicions =
        |count: u32| (10..10 + count).map(|member| update(NodeId(member), Status::Suspect)).collect();
    assert_eq!([1, 10, 100].map(suspicions).map(flooded_neighbors), [4, 4, 8]);
}

#[test]
fn a_refutation_floods_all_neighbors() {
    assert_eq!(flooded_neighbors(vec![Update::new(SUSPECT, MemberState::alive(2))]), 8);
}
