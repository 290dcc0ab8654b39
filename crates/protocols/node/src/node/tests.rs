//! Replication alone: five nodes without failure detector, connected by pipes that keep the order and are cut at random.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use rand::RngExt;
use rumormill_protocol::{Contact, Dot, Event, NodeId, Output, Start, Time, WarmBoot, generator};

use super::{Context, NodePart, Stage};
use crate::{
    config::{Config, Dissemination},
    replication::{LocalWrite, Replication, send_receipt, store::BootState},
    wire::Body,
};

const NODES: u32 = 5;

struct Node {
    cx: Context,
    replication: Replication,
    applied: Vec<Dot>,
}

/// Messages under way, by sender and receiver.
type Pipes = BTreeMap<(NodeId, NodeId), VecDeque<Body>>;

impl Node {
    fn new(number: u32, dissemination: Dissemination) -> Self {
        let address = ([127, 0, 0, 1], 1).into();
        let roster = (0..NODES).map(|number| Contact { id: NodeId(number), address }).collect();
        let config = Arc::new(Config { dissemination, ..Config::default() });
        let start = Start { me: NodeId(number), address, generation: 0, seed: u64::from(number) };
        let mut cx = Context::new(&config, &start, Time::ZERO);
        cx.members.load(Arc::new(BootState::new(&Arc::new(WarmBoot::new(roster, Vec::new())))));
        cx.stage = Stage::Running;
        cx.partners.recompute(cx.start.me, &cx.members, None, cx.now, &mut cx.random[NodePart::Membership]);
        Self { cx, replication: Replication::default(), applied: Vec::new() }
    }

    fn open(&mut self, peer: NodeId) {
        let replaced = self.cx.links.open(self.cx.now, peer);
        self.replication.open_link(peer, replaced);
        self.cx.send_hello(peer, false);
        self.replication.join_tree(&mut self.cx, peer);
    }

    fn close(&mut self, peer: NodeId) {
        let link = self.cx.links.close(peer);
        self.replication.close_link(&mut self.cx, peer, link);
        self.replication.request_next(&mut self.cx);
    }

    fn receive(&mut self, from: NodeId, body: Body) {
        let cx = &mut self.cx;
        let replication = &mut self.replication;
        match body {
            Body::Hello(theirs) => {
                if let Some((mine, log_end)) = cx.links.accept_hello(from, &theirs, NODES as usize) {
                    let equal_at = (mine.state == theirs.state).then_some(log_end);
                    replication.greet(cx, from, equal_at, false);
                }
            }
            Body::AskDigest => replication.handle_digest_request(cx, from),
            Body::Digest(digest) => replication.handle_digest(cx, from, &digest),
            Body::Want { eager, after } => replication.handle_want(cx, from, eager, &after),
            Body::Delta { complete, entries } => replication.handle_delta(cx, from, complete, &entries),
            Body::Rumors(entries) => replication.handle_rumors(cx, from, &entries),
            Body::Have(dots) => replication.handle_have(cx, from, &dots),
            Body::Run { after, entries } => replication.handle_run(cx, from, after, &entries),
            Body::AskReceipt => send_receipt(cx, from),
            Body::Receipt { arrived_at_us } => replication.handle_receipt(cx, from, arrived_at_us),
            Body::Graft => replication.handle_graft(cx, from),
            Body::Prune => replication.leave_tree(cx, from),
            Body::Wave(wave) => replication.handle_wave(cx, from, wave),
            other => panic!("{other:?}"),
        }
    }

    /// Runs the timers, and a gossip round.
    fn tick(&mut self, now: Time) {
        let cx = &mut self.cx;
        let replication = &mut self.replication;
        cx.now = now;
        replication.request_next(cx);
        replication.request_missing(cx);
        replication.advance_tree(cx);
        replication.send_batches(cx);
        cx.connected_partners().into_iter().for_each(|peer| replication.send_writes(cx, peer));
    }

    fn drain(&mut self, pipes: &mut Pipes) {
        while let Some(output) = self.cx.pop_output() {
            match output {
                Output::Send { to, message, .. } => {
                    if let Some(pipe) = pipes.get_mut(&(self.cx.start.me, to)) {
                        pipe.push_back(message.body);
                    }
                }
                Output::Event(Event::Applied(dot) | Event::Wrote { dot, .. }) => self.applied.push(dot),
                _ => {}
            }
        }
    }
}

#[test]
fn all_nodes_apply_each_write_once_whatever_connections_end() {
    for (seed, dissemination) in
        (0..30).flat_map(|seed| [(seed, Dissemination::Push), (seed, Dissemination::Tree)])
    {
        let mut random = generator(seed);
        let mut nodes: Vec<Node> = (0..NODES).map(|number| Node::new(number, dissemination)).collect();
        let mut pipes = Pipes::new();
        let pairs =
            || (0..NODES).flat_map(|from| (from + 1..NODES).map(move |to| (NodeId(from), NodeId(to))));
        for step in 0..3_000u64 {
            let ends = step >= 1_500;
            for (from, to) in pairs() {
                let is_up = pipes.contains_key(&(from, to));
                if !is_up && (ends || random.random_bool(0.02)) {
                    for (from, to) in [(from, to), (to, from)] {
                        pipes.insert((from, to), VecDeque::new());
                        nodes[from.index()].open(to);
                    }
                } else if is_up && !ends && random.random_bool(0.01) {
                    for (from, to) in [(from, to), (to, from)] {
                        pipes.remove(&(from, to));
                        nodes[from.index()].close(to);
                    }
                }
            }
            if !ends && random.random_bool(0.1) {
                let Node { cx, replication, .. } = &mut nodes[random.random_range(0..NODES as usize)];
                let key = format!("k{}", random.random_range(0..1_000));
                let write = LocalWrite { number: 1, key: key.into(), value: Some(Arc::from([1])) };
                replication.write(cx, write);
            }
            for ((from, to), pipe) in &mut pipes {
                if random.random_bool(0.5)
                    && let Some(body) = pipe.pop_front()
                {
                    nodes[to.index()].receive(*from, body);
                }
            }
            for node in &mut nodes {
                node.tick(Time(step * 20_000_000));
                node.drain(&mut pipes);
            }
        }
        let written: BTreeSet<Dot> = nodes.iter().flat_map(|node| node.applied.iter().copied()).collect();
        assert!(written.len() > 100);
        for node in &nodes {
            assert_eq!(node.replication.store().hash(), nodes[0].replication.store().hash(), "seed {seed}");
            let once: BTreeSet<Dot> = node.applied.iter().copied().collect();
            assert_eq!(once.len(), node.applied.len(), "each write is applied once");
        }
    }
}
