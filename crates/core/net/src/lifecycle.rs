use std::net::{SocketAddr, SocketAddrV4, SocketAddrV6};

use rumormill_protocol::{Command, NodeId, Purpose, Queues, Start, Status, Time, View, mix, stream};
use serde::{Deserialize, Serialize};

use crate::{ClockRate, ContentQuery, ContentReader, NodeClock, TrafficCounters};

/// One generation of a node: a protocol together with its transport. It does no I/O and reads no clock. Inputs
/// are commands, timeouts and packets. Outputs are packets and events. Each backend adds how packets get in, and
/// how packets and events get out.
pub trait NodeGeneration: Sized {
    /// The data to create generations of nodes. All nodes share it.
    type Template;

    /// Creates a node that is idle until it gets commands.
    fn new(template: &Self::Template, generation: Generation, now: Time) -> Self;

    /// Handles the timeout of [`poll_timeout`](Self::poll_timeout).
    fn handle_timeout(&mut self, now: Time);

    /// Handles a command.
    fn handle_command(&mut self, now: Time, command: Command);

    /// Called when outgoing packets are blocked or released. See
    /// [`Protocol::handle_blocked`](rumormill_protocol::Protocol::handle_blocked).
    fn handle_blocked(&mut self, now: Time, blocked: bool);

    /// Called when the process of the node stands still, and when it continues.
    fn handle_paused(&mut self, _now: Time, _paused: bool) {}

    /// The time of the next [`handle_timeout`](Self::handle_timeout).
    fn poll_timeout(&self) -> Option<Time>;

    /// Adds the traffic that was sent until `now`.
    fn add_traffic_to(&self, now: Time, sent: &mut TrafficCounters);

    /// Established connections.
    fn links_up(&self) -> usize;

    /// Connections that the protocol has requested but that are not established.
    fn links_pending(&self) -> usize;

    /// Messages that were never sent, because too many waited or the connection failed.
    fn messages_dropped(&self) -> u64;

    /// The node's view of members and writes.
    fn view(&self) -> &dyn View;
}

/// One start of a node.
#[derive(Clone, Copy, Debug)]
pub struct Generation {
    /// The node.
    pub node: NodeId,
    /// Number of earlier starts.
    pub number: u32,
    /// Number of address changes.
    pub moves: u16,
}

impl Generation {
    /// The first start of a node.
    pub const fn first(node: NodeId) -> Self {
        Self { node, number: 0, moves: 0 }
    }

    /// The seed of a random stream in this generation, derived from the run's seed.
    pub fn seed(self, run_seed: u64, purpose: Purpose) -> u64 {
        (0..self.number).fold(stream(run_seed, purpose, Some(self.node)), |seed, _| mix(seed))
    }

    /// The parameters of the protocol. `address_book` has the first address of each node, by node number.
    pub fn start(self, run_seed: u64, address_book: &[SocketAddr]) -> Start {
        Start {
            me: self.node,
            address: moved(address_book[self.node.index()], self.moves),
            generation: self.number,
            seed: self.seed(run_seed, Purpose::Protocol),
        }
    }
}

/// The address of a node after `moves` changes. Each change takes the next port.
pub const fn moved(address: SocketAddr, moves: u16) -> SocketAddr {
    let port = address.port().saturating_add(moves);
    match address {
        SocketAddr::V4(v4) => SocketAddr::V4(SocketAddrV4::new(*v4.ip(), port)),
        SocketAddr::V6(v6) => SocketAddr::V6(SocketAddrV6::new(*v6.ip(), port, 0, 0)),
    }
}

/// A node in all its generations. It can pause, crash and restart, and has its own clock. Each backend adds the
/// node's socket.
pub struct Lifecycle<M> {
    generation: Generation,
    state: State<M>,
    /// The node's own clock, if it was ever skewed. The node uses only this clock, but packets use the time
    /// of the run.
    clock: Option<Box<NodeClock>>,
    /// Counters of earlier generations. `None` before the first crash.
    past_counters: Option<Box<PastGenerations>>,
}

/// Traffic and dropped messages of earlier generations.
#[derive(Default)]
struct PastGenerations {
    traffic_counters: TrafficCounters,
    messages_dropped: u64,
}

enum State<M> {
    Running(M),
    /// Has the commands that arrived during the pause. All must be kept. Otherwise later writes would get the
    /// numbers of the missing ones.
    Paused(M, Vec<Command>),
    Crashed,
}

impl<M: NodeGeneration> Lifecycle<M> {
    /// Creates a node that is idle until it gets commands.
    pub fn new(template: &M::Template, node: NodeId) -> Self {
        let generation = Generation::first(node);
        let state = State::Running(M::new(template, generation, Time::ZERO));
        Self { generation, state, clock: None, past_counters: None }
    }

    /// The number of the node.
    pub const fn node(&self) -> NodeId {
        self.generation.node
    }

    /// The number of the node's address changes.
    pub const fn moves(&self) -> u16 {
        self.generation.moves
    }

    /// The current generation. `None` after a crash.
    pub const fn current(&self) -> Option<&M> {
        match &self.state {
            State::Running(current) | State::Paused(current, _) => Some(current),
            State::Crashed => None,
        }
    }

    /// The current generation and the time of its clock. `None` if the node is paused or has crashed.
    #[inline]
    pub fn running_mut(&mut self, now: Time) -> Option<(&mut M, Time)> {
        let local_time = self.local_time(now);
        match &mut self.state {
            State::Running(current) => Some((current, local_time)),
            State::Paused(..) | State::Crashed => None,
        }
    }

    /// Whether the node is paused.
    pub const fn is_paused(&self) -> bool {
        matches!(self.state, State::Paused(..))
    }

    /// The next timeout of the node, as a time of the run.
    pub fn poll_timeout(&self) -> Option<Time> {
        let State::Running(current) = &self.state else { return None };
        let local_time = current.poll_timeout()?;
        Some(self.clock.as_ref().map_or(local_time, |clock| clock.when(local_time)))
    }

    /// Handles a command, or keeps it until the end of a pause. A crashed node ignores it.
    pub fn handle_command(&mut self, now: Time, command: Command) {
        let local_time = self.local_time(now);
        match &mut self.state {
            State::Running(current) => current.handle_command(local_time, command),
            State::Paused(_, waiting) => waiting.push(command),
            State::Crashed => {}
        }
    }

    /// Sets the speed of the node's clock.
    pub fn set_clock_rate(&mut self, now: Time, clock_rate: ClockRate) {
        self.clock.get_or_insert_default().run_at(now, clock_rate);
    }

    /// Ends the current generation. Its counters stay.
    pub fn crash(&mut self, now: Time) {
        let local_time = self.local_time(now);
        let (State::Running(current) | State::Paused(current, _)) = &self.state else { return };
        let past = self.past_counters.get_or_insert_default();
        current.add_traffic_to(local_time, &mut past.traffic_counters);
        past.traffic_counters.add_counters(current.view());
        past.messages_dropped += current.messages_dropped();
        self.state = State::Crashed;
    }

    /// Starts the next generation. A running node crashes first. `moves` is the number of the node's address
    /// changes so far.
    pub fn restart(&mut self, now: Time, template: &M::Template, moves: u16) {
        self.crash(now);
        self.generation.number += 1;
        self.generation.moves = moves;
        self.state = State::Running(M::new(template, self.generation, self.local_time(now)));
    }

    /// Suspends the node until [`resume`](Self::resume).
    pub fn pause(&mut self, now: Time) {
        let local_time = self.local_time(now);
        self.state = match std::mem::replace(&mut self.state, State::Crashed) {
            State::Running(mut current) => {
                current.handle_paused(local_time, true);
                State::Paused(current, Vec::new())
            }
            other => other,
        };
    }

    /// Ends a pause. Returns the commands that arrived since then. They must be handled after the waiting
    /// packets and timeouts. `None` if the node was not paused.
    pub fn resume(&mut self, now: Time, blocked: bool) -> Option<Vec<Command>> {
        let local_time = self.local_time(now);
        match std::mem::replace(&mut self.state, State::Crashed) {
            State::Paused(mut current, commands) => {
                current.handle_paused(local_time, false);
                current.handle_blocked(local_time, blocked);
                self.state = State::Running(current);
                Some(commands)
            }
            other => {
                self.state = other;
                None
            }
        }
    }

    /// The counters of the node. Those of its socket are missing.
    pub fn snapshot(&self, now: Time) -> NodeSnapshot {
        let NodeProgress { links_up, links_pending, alive, crashed, queues } = self.sample_progress();
        let messages_dropped = self.current().map_or(0, M::messages_dropped)
            + self.past_counters.as_ref().map_or(0, |past| past.messages_dropped);
        let mut traffic_counters = TrafficCounters::default();
        self.add_traffic_to(now, &mut traffic_counters);
        NodeSnapshot {
            traffic_counters,
            links_up,
            links_pending,
            alive,
            messages_dropped,
            crashed,
            queues,
            own_bytes: self.current().and_then(|current| current.view().stored_bytes(self.generation.node)),
        }
    }

    /// Adds the traffic of all generations.
    pub fn add_traffic_to(&self, now: Time, sent: &mut TrafficCounters) {
        if let Some(current) = self.current() {
            current.add_traffic_to(self.local_time(now), sent);
            sent.add_counters(current.view());
        }
        if let Some(past) = &self.past_counters {
            sent.add(&past.traffic_counters);
        }
    }

    /// The state of the node.
    pub fn sample_progress(&self) -> NodeProgress {
        let Some(current) = self.current() else {
            return NodeProgress { crashed: true, ..NodeProgress::default() };
        };
        NodeProgress {
            links_up: current.links_up(),
            links_pending: current.links_pending(),
            alive: current.view().alive(),
            crashed: false,
            queues: current.view().queues(),
        }
    }

    /// The node's view of members and writes. `None` after a crash.
    pub fn inspect(&self, members: &[NodeId], writers: &[NodeId]) -> Option<Inspection> {
        let view = self.current()?.view();
        Some(Inspection {
            node: self.node(),
            statuses: members.iter().map(|&member| view.status(member)).collect(),
            generations: members.iter().map(|&member| view.generation_of(member)).collect(),
            versions: writers.iter().map(|&writer| view.version(writer)).collect(),
        })
    }

    /// Shows the node's keys and values to a reader, unless the node has crashed.
    pub fn show_content(&self, query: &ContentQuery, reader: &mut ContentReader) {
        if let Some(current) = self.current() {
            reader.read(query, self.node(), current.view());
        }
    }

    fn local_time(&self, now: Time) -> Time {
        self.clock.as_ref().map_or(now, |clock| clock.read(now))
    }
}

/// The state of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeProgress {
    /// Established connections.
    pub links_up: usize,
    /// Connections that the node wants but does not have yet.
    pub links_pending: usize,
    /// Members that the node considers alive, itself included.
    pub alive: usize,
    /// Whether the node is down after a crash.
    pub crashed: bool,
    /// The queues of messages that the node gossips. `None` if its protocol has none.
    pub queues: Option<Queues>,
}

/// The counters of one node.
#[derive(Clone, Debug, Default)]
pub struct NodeSnapshot {
    /// Traffic that the node sent.
    pub traffic_counters: TrafficCounters,
    /// Established connections.
    pub links_up: usize,
    /// Connections that the node wants but does not have yet.
    pub links_pending: usize,
    /// Members that the node considers alive, itself included.
    pub alive: usize,
    /// Messages that the node dropped since the run began, because the queue for a connection was full or the
    /// connection failed.
    pub messages_dropped: u64,
    /// Whether the node is down after a crash.
    pub crashed: bool,
    /// The queues of messages that the node gossips. `None` if its protocol has none.
    pub queues: Option<Queues>,
    /// The size of the node's own values in its store. `None` if its protocol has no state.
    pub own_bytes: Option<usize>,
}

impl NodeSnapshot {
    /// The part of the snapshot that progress reports need.
    pub const fn sample_progress(&self) -> NodeProgress {
        let Self { links_up, links_pending, alive, crashed, queues, .. } = *self;
        NodeProgress { links_up, links_pending, alive, crashed, queues }
    }
}

/// The view that one live node has of the inspected members and writers, in the order of the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inspection {
    /// The node that answered.
    pub node: NodeId,
    /// The status of each member.
    pub statuses: Vec<Status>,
    /// How many restarts of each member the node knows of.
    pub generations: Vec<u32>,
    /// The node's latest version of each writer's data.
    pub versions: Vec<u64>,
}
