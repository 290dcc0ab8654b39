//! The simulator of the node's tests, with checks that every protocol must pass.

#[path = "../../../../node/tests/suite/world/simulator.rs"]
mod simulator;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use rumormill_protocol::{
    Command, Dot, Event, MessageCategory, NodeId, Output, Protocol, Status, Time, Wire,
};

pub(crate) use simulator::{BOOT_VERSION, contact};
use simulator::{Delivery, Observer, Simulator};

pub(crate) const DELAY: Duration = Duration::from_millis(1);

pub(crate) type World<P> = Simulator<P, Checks>;

#[derive(Default)]
pub(crate) struct Checks {
    /// Messages sent per category, including undeliverable ones.
    pub(crate) sent_by_category: [usize; MessageCategory::ALL.len()],
    /// The writes that each node has applied since it last started.
    applied: BTreeSet<(NodeId, Dot)>,
}

impl<P: Protocol> Observer<P> for Checks {
    const DELAY: Duration = DELAY;

    fn record(&mut self, _: Time, from: NodeId, output: &Output<P::Message>) {
        match output {
            Output::Send { to, category, message, .. } => {
                assert!(*to != from, "a node must not send to itself");
                assert_eq!(message.encode(&mut Vec::new()), message.sizes());
                self.sent_by_category[category.index()] += 1;
            }
            Output::Event(Event::Applied(dot)) => {
                assert!(self.applied.insert((from, *dot)), "{from} applied {dot:?} twice");
            }
            _ => {}
        }
    }
}

impl<P: Protocol> World<P> {
    /// Creates a cluster with a warm boot, and runs it for two seconds.
    pub(crate) fn warm(count: u32, config: &P::Config, seed: u64) -> Self {
        let mut world = Self::warm_boot(count, config, seed);
        world.run(Duration::from_secs(2));
        world
    }

    pub(crate) fn put(&mut self, node: u32, key: &str) {
        self.command(
            NodeId(node),
            Command::Put { request_id: 1, key: Arc::from(key), value: Arc::from([1; 64]) },
        );
    }

    pub(crate) fn join(&mut self, node: u32, seeds: &[u32]) {
        self.command(
            NodeId(node),
            Command::Join { seeds: seeds.iter().map(|&seed| contact(seed)).collect() },
        );
    }

    pub(crate) fn restart(&mut self, node: u32, generation: u32, seeds: &[u32]) {
        self.observer.applied.retain(|(applier, _)| applier.0 != node);
        self.respawn(NodeId(node), generation, seeds);
    }

    /// Moves a node to the other side of a partition, and closes its connections to this side.
    pub(crate) fn isolate(&mut self, node: u32) {
        let node = NodeId(node);
        let peers = self.ids().filter(|&peer| peer != node);
        let this_side: Vec<_> = peers.filter(|&peer| !self.partitioned.contains(&(node, peer))).collect();

        self.partitioned.retain(|&(from, to)| from != node && to != node);
        self.partition(&[node], &this_side);
        self.partition(&this_side, &[node]);
        for peer in this_side {
            self.disconnect(node, peer);
        }
    }

    /// Delivers raw bytes as if `from` had sent them.
    pub(crate) fn inject(&mut self, node: u32, from: u32, bytes: &[u8]) {
        if let Ok(message) = P::Message::decode(bytes) {
            self.post(NodeId(node), DELAY, Delivery::Message(NodeId(from), Err(message)));
        }
    }

    /// Runs the cluster for this time, and returns the number of messages with these categories.
    pub(crate) fn count(&mut self, duration: Duration, categories: &[MessageCategory]) -> usize {
        let before = self.observer.sent_by_category;
        self.run(duration);
        categories
            .iter()
            .map(|category| self.observer.sent_by_category[category.index()] - before[category.index()])
            .sum()
    }

    pub(crate) fn live(&self) -> impl Iterator<Item = (u32, &P)> {
        (0..).zip(&self.nodes).filter_map(|(number, node)| Some((number, node.as_ref()?)))
    }

    /// The statuses of `member` at all other live nodes.
    pub(crate) fn statuses(&self, member: u32) -> BTreeSet<Status> {
        let others = self.live().filter(|(number, _)| *number != member);
        others.map(|(_, node)| node.view().status(NodeId(member))).collect()
    }

    /// The distinct versions of `writer` across all live nodes.
    pub(crate) fn versions(&self, writer: u32) -> BTreeSet<u64> {
        self.live().map(|(_, node)| node.view().version(NodeId(writer))).collect()
    }

    /// The times at which nodes reported this event.
    pub(crate) fn times(&self, wanted: Event) -> BTreeMap<NodeId, Time> {
        let seen = self.events.iter().filter(|(.., event)| *event == wanted);
        seen.map(|(at, observer, _)| (*observer, *at)).collect()
    }

    /// Total number of `Suspected` and `DeclaredDead` events.
    pub(crate) fn failure_event_count(&self) -> usize {
        let alarm = |event: &Event| matches!(event, Event::Suspected(_) | Event::DeclaredDead(_));
        self.events.iter().filter(|(.., event)| alarm(event)).count()
    }
}

pub(crate) const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns a set's only element, or panics.
pub(crate) fn only<T: Copy + std::fmt::Debug + Ord>(all: &BTreeSet<T>) -> T {
    assert_eq!(all.len(), 1, "{all:?}");
    *all.first().expect("the set has one element")
}
