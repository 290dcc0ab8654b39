//! A fake cluster with fixed delays, which lets tests predict every metric.

use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    net::{Ipv4Addr, SocketAddr},
    rc::Rc,
    thread,
    time::Duration,
};

use rumormill_coordinator::{
    Action, Cluster, CounterSnapshot, Impairment, Inspection, NodeSnapshot, Stall, TimedEvent,
};
use rumormill_protocol::{
    Command, Dot, Error, Event, MessageCategory, MessageSizes, NodeId, RejectReason, Status, Time,
};
use rumormill_results::Histogram;

/// The time for a write to reach all nodes.
pub(crate) const WRITE_DELAY: Duration = Duration::from_millis(100);
/// The time from a node's last packet until it is suspected.
pub(crate) const SUSPECT_DELAY: Duration = Duration::from_secs(1);
/// The time from a node's last packet until it is declared dead.
pub(crate) const DEAD_DELAY: Duration = Duration::from_secs(2);
/// The time for a join, recovery or leave to reach all nodes.
pub(crate) const UPDATE_DELAY: Duration = Duration::from_millis(300);

/// A cluster whose nodes all react after exactly the delays above. Each node sends one 10-byte probe per
/// second, plus 28 bytes of headers.
pub(crate) struct FakeCluster {
    pub(crate) clock: Rc<Cell<Time>>,
    /// Whether the boot ever completes.
    pub(crate) boots: bool,
    /// Whether some node is always in the middle of replacing a neighbor.
    pub(crate) rotates: bool,
    /// Whether traffic keeps growing.
    pub(crate) grows: bool,
    /// Number of other members that a node knows, if it has a partial view.
    pub(crate) neighbors: Option<usize>,
    /// Whether all nodes follow node 0 from the boot on.
    pub(crate) elects: bool,
    /// The ratio of wall-clock time to cluster time.
    pub(crate) slowness: u32,
    /// A stall of the process that runs the nodes. If set, the nodes run in real time.
    pub(crate) stall: Option<Stall>,
    /// Nodes wake up 1 s late until this time. If set, they run in real time.
    pub(crate) late_until: Option<Time>,
    pub(crate) action_count: Rc<Cell<usize>>,
    nodes: u32,
    written: BTreeMap<NodeId, u64>,
    /// When each crashed node went down.
    crashed: BTreeMap<NodeId, Time>,
    generations: BTreeMap<NodeId, u32>,
    left: Vec<NodeId>,
    /// Nodes that have not joined yet.
    absent: BTreeSet<NodeId>,
    /// Consensus slots that have been decided.
    slots: BTreeSet<u64>,
    paused: Vec<NodeId>,
    impaired: BTreeMap<(NodeId, u32), Impairment>,
    /// For each `(observer, member)`, when the observer stopped hearing from the member.
    silent: BTreeMap<(NodeId, NodeId), Time>,
    pending_events: Vec<TimedEvent>,
}

impl FakeCluster {
    pub(crate) fn new(nodes: u32) -> Box<Self> {
        Box::new(Self {
            clock: Rc::new(Cell::new(Time::ZERO)),
            boots: true,
            rotates: false,
            grows: false,
            neighbors: None,
            elects: false,
            slowness: 0,
            stall: None,
            late_until: None,
            action_count: Rc::default(),
            nodes,
            written: BTreeMap::new(),
            crashed: BTreeMap::new(),
            generations: BTreeMap::new(),
            left: Vec::new(),
            absent: BTreeSet::new(),
            slots: BTreeSet::new(),
            paused: Vec::new(),
            impaired: BTreeMap::new(),
            silent: BTreeMap::new(),
            pending_events: Vec::new(),
        })
    }

    /// A cluster of `residents` nodes, and of `newcomers` nodes that join later.
    pub(crate) fn with_newcomers(residents: u32, newcomers: u32) -> Box<Self> {
        let absent = (residents..residents + newcomers).map(NodeId).collect();
        Box::new(Self { absent, ..*Self::new(residents + newcomers) })
    }

    fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (0..self.nodes).map(NodeId)
    }

    fn others(&self, except: NodeId) -> Vec<NodeId> {
        let live = |node: &NodeId| {
            !self.crashed.contains_key(node) && !self.left.contains(node) && !self.absent.contains(node)
        };
        self.ids().filter(|node| *node != except && live(node)).collect()
    }

    fn schedule_event(&mut self, nodes: &[NodeId], after: Duration, event: Event) {
        let at = self.now() + after;
        self.pending_events.extend(nodes.iter().map(|&node| TimedEvent { at, node, event }));
    }

    fn disconnect(&mut self, member: NodeId, observers: &[NodeId]) {
        let now = self.now();
        self.silent.extend(observers.iter().map(|&observer| ((observer, member), now)));
        self.schedule_event(observers, SUSPECT_DELAY, Event::Suspected(member));
        self.schedule_event(observers, DEAD_DELAY, Event::DeclaredDead(member));
    }

    fn reconnect(&mut self, member: NodeId, observers: &[NodeId]) {
        let about =
            |event| matches!(event, Event::Suspected(who) | Event::DeclaredDead(who) if who == member);
        self.pending_events.retain(|event| !(about(event.event) && observers.contains(&event.node)));
        for &observer in observers {
            let since = self.silent.remove(&(observer, member));
            if since.is_some_and(|since| self.now() - since >= SUSPECT_DELAY) {
                self.schedule_event(&[observer], UPDATE_DELAY, Event::Alive(member));
            }
        }
    }

    fn restart(&mut self, node: NodeId) {
        *self.generations.entry(node).or_default() += 1;
        let observers = self.others(node);
        self.reconnect(node, &observers);
        // Peers learn of the new generation even if they never noticed the crash.
        self.pending_events.retain(|event| event.event != Event::Alive(node));
        self.schedule_event(&observers, UPDATE_DELAY, Event::Alive(node));
        self.catch_up(node);
    }

    /// Delivers all earlier writes to `node`.
    fn catch_up(&mut self, node: NodeId) {
        for (&writer, &counter) in &self.written {
            let event = Event::Applied(Dot { writer, counter });
            self.pending_events.push(TimedEvent { at: self.clock.get() + UPDATE_DELAY, node, event });
        }
    }

    fn command(&mut self, node: NodeId, command: Command) {
        match command {
            Command::WarmBoot(warm) => {
                self.written.insert(node, warm.version(node));
                if self.elects {
                    self.schedule_event(
                        &[node],
                        Duration::ZERO,
                        Event::LeaderChosen { leader: NodeId(0), term: 1 },
                    );
                }
            }
            Command::Join { seeds } => {
                assert!(!seeds.is_empty());
                assert!(seeds.iter().all(|seed| seed.id != node), "{seeds:?}");
                if self.generations.contains_key(&node) {
                    assert!(seeds.iter().all(|seed| !self.crashed.contains_key(&seed.id)), "{seeds:?}");
                }

                if self.absent.remove(&node) {
                    let others = self.others(node);
                    assert!(seeds.iter().all(|seed| others.contains(&seed.id)), "{seeds:?}");
                    self.schedule_event(&others, UPDATE_DELAY, Event::Alive(node));
                    for other in others {
                        self.schedule_event(&[node], UPDATE_DELAY, Event::Alive(other));
                    }
                    self.catch_up(node);
                }
            }
            Command::Put { request_id, .. } => {
                assert!(!self.left.contains(&node), "{node} has left");
                let counter = self.written.entry(node).or_default();
                *counter += 1;
                let dot = Dot { writer: node, counter: *counter };
                self.schedule_event(&[node], Duration::ZERO, Event::Wrote { request_id, dot });
                self.schedule_event(&self.others(node), WRITE_DELAY, Event::Applied(dot));
            }
            Command::Propose { slot, value } => {
                // The first proposed value wins. Later proposals have no effect.
                let decided = Event::Decided { slot, value: u64::from(value[0]) };
                if self.slots.insert(slot) {
                    self.schedule_event(&[node], Duration::ZERO, decided);
                    self.schedule_event(&self.others(node), WRITE_DELAY, decided);
                }
            }
            Command::Delete { request_id, .. } => {
                self.schedule_event(
                    &[node],
                    Duration::ZERO,
                    Event::Rejected { request_id, rejection: RejectReason::Unsupported },
                );
            }
            Command::Leave => {
                self.left.push(node);
                self.schedule_event(&self.others(node), UPDATE_DELAY, Event::Left(node));
            }
            _ => {}
        }
    }
}

impl Cluster for FakeCluster {
    fn addresses(&self) -> Vec<SocketAddr> {
        self.ids().map(|id| SocketAddr::from((Ipv4Addr::LOCALHOST, id.0 as u16 + 1))).collect()
    }

    fn lag(&mut self) -> Result<Histogram, Error> {
        let mut lag = Histogram::default();
        lag.add_entries(self.late_until.map(|until| (1_000_000, until.min(self.now()).nanos())));
        Ok(lag)
    }

    fn now(&self) -> Time {
        self.clock.get()
    }

    fn advance_to(&mut self, until: Time) -> Result<(), Error> {
        thread::sleep((until - self.now()) * self.slowness);
        self.clock.set(self.now().max(until));
        Ok(())
    }

    fn act(&mut self, node: NodeId, action: Action) -> Result<(), Error> {
        let down = self.crashed.contains_key(&node);
        assert!(!down || matches!(action, Action::Restart { .. }), "{node} has crashed: {action:?}");
        self.action_count.set(self.action_count.get() + 1);

        let others = self.others(node);
        match action {
            Action::Command(command) => self.command(node, command),
            Action::Crash | Action::Kill => {
                self.crashed.insert(node, self.now());
                self.pending_events.retain(|event| event.node != node);
                self.silent.retain(|(observer, _), _| *observer != node);
                self.disconnect(node, &others);
            }
            Action::Restart { .. } => {
                assert!(self.crashed.remove(&node).is_some(), "{node} had not crashed");
                self.restart(node);
            }
            Action::Pause => {
                self.paused.push(node);
                self.disconnect(node, &others);
            }
            Action::Resume => {
                self.paused.retain(|&paused| paused != node);
                let now = self.now();
                // Events that fell due during the pause fire now.
                for late in self.pending_events.iter_mut().filter(|event| event.node == node) {
                    late.at = late.at.max(now);
                }
                self.reconnect(node, &others);
            }
            Action::Block { .. } | Action::Unblock | Action::ClockRate(_) => {}
            Action::Impair { fault, impairment } => {
                let toward = impairment.toward.clone().expect("faults of a scenario name a side");
                assert!(!toward.contains(node));
                let partitioned: Vec<_> =
                    others.into_iter().filter(|&other| toward.contains(other)).collect();
                self.disconnect(node, &partitioned);
                self.impaired.insert((node, fault), impairment);
            }
            Action::Heal { fault } => {
                assert!(self.impaired.remove(&(node, fault)).is_some(), "{node} was not impaired by {fault}");
                let partitioned: Vec<_> =
                    others.into_iter().filter(|&other| self.silent.contains_key(&(other, node))).collect();
                self.reconnect(node, &partitioned);
            }
        }

        Ok(())
    }

    fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) {
        let now = self.now();
        let paused = &self.paused;
        let due = |event: &mut TimedEvent| event.at <= now && !paused.contains(&event.node);
        self.pending_events.extract_if(.., due).for_each(into);
    }

    fn snapshot(&mut self) -> Result<CounterSnapshot, Error> {
        let moment = self.now().nanos() / 200_000_000;
        let changes_neighbor = |id: NodeId| self.rotates && moment % u64::from(self.nodes) == u64::from(id.0);

        let node = |id: NodeId| {
            let crashed = self.crashed.get(&id);
            if self.absent.contains(&id) {
                return NodeSnapshot { alive: 1, ..NodeSnapshot::default() };
            }
            let mut node = NodeSnapshot {
                open_connections: 2,
                pending_connections: usize::from(!self.boots && id.0 == 0 || changes_neighbor(id)),
                alive: self.neighbors.map_or(self.nodes as usize - self.absent.len(), |others| 1 + others),
                crashed: crashed.is_some(),
                ..NodeSnapshot::default()
            };

            let seconds = crashed.unwrap_or(&self.now()).nanos() / 1_000_000_000;
            for _ in 0..seconds {
                node.traffic_counters
                    .message(MessageCategory::Probe, MessageSizes { payload: 10, compressed: 10 });
                node.traffic_counters.packets += 1;
                node.traffic_counters.quic_bytes += 10;
            }
            if self.grows {
                node.traffic_counters.quic_bytes += (100.0 * 1.2f64.powf(seconds as f64)) as u64;
            }
            node
        };

        let is_over = |stall: &Stall| stall.began + stall.lasted <= self.now();
        let stalls = self.stall.into_iter().filter(is_over).collect();
        Ok(CounterSnapshot { nodes: self.ids().map(node).collect(), stalls, ..CounterSnapshot::default() })
    }

    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, Error> {
        let inspect = |node| {
            let status = |&member: &NodeId| match self.silent.get(&(node, member)) {
                _ if self.left.contains(&member) => Status::Left,
                _ if self.absent.contains(&member) => Status::Unknown,
                Some(&since) if self.now() - since >= DEAD_DELAY => Status::Dead,
                Some(&since) if self.now() - since >= SUSPECT_DELAY => Status::Suspect,
                _ => Status::Alive,
            };

            Inspection {
                node,
                statuses: members.iter().map(status).collect(),
                generations: members
                    .iter()
                    .map(|member| self.generations.get(member).copied().unwrap_or(0))
                    .collect(),
                versions: writers
                    .iter()
                    .map(|writer| self.written.get(writer).copied().unwrap_or(0))
                    .collect(),
            }
        };
        Ok(self.ids().filter(|node| !self.crashed.contains_key(node)).map(inspect).collect())
    }
}
