//! Tests replication without failure detection, on five nodes whose ordered connections fail at random.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use rand::RngExt;
use rumormill_protocol::{Contact, Dot, Event, NodeId, Output, StartParams, Time, WarmBoot, seeded_rng};

use crate::{
    context::{Config, Context, NodeLifecycle, Subsystem, SyncStrategy},
    replication::{HelloOutcome, LinkChange, LocalWrite, Replication, SyncTimer, send_flow_ack},
    store::WarmBootState,
    sync,
    wire::Body,
};

const NODES: u32 = 5;

struct Node {
    cx: Context,
    replication: Replication,
    applied: Vec<Dot>,
}

/// In-flight messages by sender and receiver.
type Pipes = BTreeMap<(NodeId, NodeId), VecDeque<Body>>;

impl Node {
    fn new(number: u32, strategy: SyncStrategy) -> Self {
        let address = ([127, 0, 0, 1], 1).into();
        let contacts = (0..NODES).map(|number| Contact { id: NodeId(number), address }).collect();
        let config = Arc::new(Config::from(strategy));
        let start = StartParams::new(NodeId(number), address, 0, u64::from(number));

        let mut cx = Context::new(&config, &start, Time::ZERO);
        cx.members.load(Arc::new(WarmBootState::new(&Arc::new(WarmBoot::new(contacts, Vec::new())))));
        cx.lifecycle = NodeLifecycle::Running;
        cx.neighbors.recompute(cx.start.me, &cx.members, None, cx.now, cx.random.of(Subsystem::Membership));

        let mut replication = sync::start(&config);
        replication.strategy.begin(&mut cx);
        Self { cx, replication, applied: Vec::new() }
    }

    fn open(&mut self, peer: NodeId) {
        let replaced = self.cx.links.open(self.cx.now, peer);
        self.replication.replica.open_link(peer, replaced);
        self.cx.send_hello(peer, false);
        self.replication.link_changed(&mut self.cx, peer, LinkChange::Up);
    }

    fn close(&mut self, peer: NodeId) {
        let link = self.cx.links.close(peer);
        self.replication.replica.close_link(peer, link);
        self.replication.link_changed(&mut self.cx, peer, LinkChange::Down);
        self.replication.replica.request_next(&mut self.cx);
    }

    fn receive(&mut self, from: NodeId, body: Body) {
        let cx = &mut self.cx;
        let replication = &mut self.replication;
        match body {
            Body::Hello(theirs) => {
                if let Some((mine, log_end)) = cx.links.accept_hello(from, &theirs, NODES as usize) {
                    let equal_at = (mine.state_hash == theirs.state_hash).then_some(log_end);
                    let hello_outcome =
                        HelloOutcome { peer: from, equal_at, recent_only: false, is_joining: false };
                    replication.strategy.hello_exchanged(&mut replication.replica, cx, hello_outcome);
                }
            }
            Body::DigestRequest => replication.replica.handle_digest_request(cx, from),
            Body::Digest(digest) => replication.replica.handle_digest(cx, from, &digest),
            Body::IWant { eager, after } => replication.handle_iwant(cx, from, eager, &after),
            Body::Delta { complete, entries } => replication.handle_delta(cx, from, complete, &entries),
            Body::Rumors(entries) => replication.handle_rumors(cx, from, &entries),
            Body::Versions(digest) => replication.handle_versions(cx, from, &digest),
            Body::FullState(page) => replication.handle_full_state(cx, from, &page),
            Body::IHave(dots) | Body::ChangedVersions(dots) => replication.handle_ihave(cx, from, &dots),
            Body::SparseWrites { after, entries } => {
                replication.handle_sparse_writes(cx, from, after, &entries);
            }
            Body::FlowAckRequest => send_flow_ack(cx, from),
            Body::FlowAck { arrived_at_us } => replication.replica.handle_flow_ack(cx, from, arrived_at_us),
            Body::SyncRequest | Body::Reconcile(_) | Body::Graft | Body::Prune | Body::Wave(_) => {
                replication.strategy.handle_message(&mut replication.replica, cx, from, &body);
            }
            other => panic!("{other:?}"),
        }
    }

    /// Runs the timers, and a gossip round.
    fn tick(&mut self, now: Time) {
        let cx = &mut self.cx;
        let Replication { replica, strategy } = &mut self.replication;
        cx.now = now;

        replica.request_next(cx);
        strategy.request_missing(replica, cx);
        for timer in [SyncTimer::Round, SyncTimer::Maintenance] {
            if strategy.deadline(timer).is_some_and(|due| due <= now) {
                strategy.handle_timeout(replica, cx);
            }
        }

        replica.send_batches(cx);
        cx.connected_neighbors().into_iter().for_each(|peer| strategy.piggyback(replica, cx, peer));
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
fn writes_apply_once_despite_dropped_connections() {
    // Rumors rely on probes to find what they missed, and these nodes don't probe.
    let strategies =
        || SyncStrategy::all().filter(|strategy| Config::from(*strategy).has_persistent_neighbors());
    for (seed, strategy) in (0..30).flat_map(|seed| strategies().map(move |strategy| (seed, strategy))) {
        let mut random = seeded_rng(seed);
        let mut nodes: Vec<Node> = (0..NODES).map(|number| Node::new(number, strategy)).collect();
        let mut pipes = Pipes::new();
        let pairs =
            || (0..NODES).flat_map(|from| (from + 1..NODES).map(move |to| (NodeId(from), NodeId(to))));

        for step in 0..3_000u64 {
            // The second half has no failures or writes, so that the nodes can converge.
            let is_draining = step >= 1_500;
            for (from, to) in pairs() {
                let is_up = pipes.contains_key(&(from, to));
                if !is_up && (is_draining || random.random_bool(0.02)) {
                    for (from, to) in [(from, to), (to, from)] {
                        pipes.insert((from, to), VecDeque::new());
                        nodes[from.index()].open(to);
                    }
                } else if is_up && !is_draining && random.random_bool(0.01) {
                    for (from, to) in [(from, to), (to, from)] {
                        pipes.remove(&(from, to));
                        nodes[from.index()].close(to);
                    }
                }
            }

            if !is_draining && random.random_bool(0.1) {
                let Node { cx, replication, .. } = &mut nodes[random.random_range(0..NODES as usize)];
                let key = format!("k{}", random.random_range(0..1_000));
                let write = LocalWrite { request_id: 1, key: key.into(), value: Some(Arc::from([1])) };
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
            assert_eq!(
                node.replication.replica.store().hash(),
                nodes[0].replication.replica.store().hash(),
                "{strategy}, seed {seed}"
            );
            let once: BTreeSet<Dot> = node.applied.iter().copied().collect();
            assert_eq!(once.len(), node.applied.len(), "each write is applied once");
        }
    }
}
