//! Pausing, crashing and restarting nodes.
//!
//! A *generation* is one lifetime of a node, from a start to the next crash.

use std::net::{SocketAddr, SocketAddrV4, SocketAddrV6};

use rumormill_protocol::{
    Command, NodeId, QueueStats, RandomStream, StartParams, Status, Time, View, derive_seed, mix,
};
use serde::{Deserialize, Serialize};

use crate::{ClockRate, NodeClock, StateQuery, StateReader, TrafficCounters, pool::PoolCounts};

/// A protocol and its transport, for the duration of one generation.
///
/// Implementations do no I/O and never read a clock. This trait covers commands and timers, while each
/// backend defines its own interface for packets and events.
pub trait NodeGeneration: Sized {
    /// The shared configuration from which nodes are created.
    type Template;

    /// Creates a node, which stays idle until it receives a command.
    fn new(template: &Self::Template, generation: Generation, now: Time) -> Self;

    /// Called once the [`poll_timeout`](Self::poll_timeout) deadline has passed.
    fn handle_timeout(&mut self, now: Time);

    /// Handles a command from the coordinator.
    fn handle_command(&mut self, now: Time, command: Command);

    /// Called when the node's network I/O is blocked or unblocked. See
    /// [`Protocol::handle_blocked`](rumormill_protocol::Protocol::handle_blocked).
    fn handle_blocked(&mut self, now: Time, blocked: bool);

    /// Called when the node's process is paused or resumed.
    fn handle_paused(&mut self, _now: Time, _paused: bool) {}

    /// When to call [`handle_timeout`](Self::handle_timeout) next.
    fn poll_timeout(&self) -> Option<Time>;

    /// Adds this generation's traffic up to `now` to `sent`.
    fn add_traffic_to(&self, now: Time, sent: &mut TrafficCounters);

    /// The counts of its connection pool, if it has one.
    fn pool_counts(&self) -> PoolCounts {
        PoolCounts::default()
    }

    /// The node's membership and replicated state.
    fn view(&self) -> &dyn View;
}

/// Identifies one generation of a node.
#[derive(Clone, Copy, Debug)]
pub struct Generation {
    /// The node's ID.
    pub node: NodeId,
    /// How many times the node has restarted.
    pub number: u32,
    /// How many times the node has changed address.
    pub address_changes: u16,
}

impl Generation {
    /// The generation in which `node` first starts.
    pub const fn first(node: NodeId) -> Self {
        Self { node, number: 0, address_changes: 0 }
    }

    /// Derives this generation's seed for a random stream.
    pub fn seed(self, run_seed: u64, purpose: RandomStream) -> u64 {
        (0..self.number).fold(derive_seed(run_seed, purpose, Some(self.node)), |seed, _| mix(seed))
    }

    /// Returns the protocol's startup parameters. `address_book` holds the initial addresses, indexed by node
    /// ID.
    pub fn start(self, run_seed: u64, address_book: &[SocketAddr]) -> StartParams {
        StartParams::new(
            self.node,
            address_after_changes(address_book[self.node.index()], self.address_changes),
            self.number,
            self.seed(run_seed, RandomStream::Protocol),
        )
    }
}

/// Returns a node's address after the given number of address changes, each of which increments the port.
pub const fn address_after_changes(address: SocketAddr, address_changes: u16) -> SocketAddr {
    let port = address.port().saturating_add(address_changes);
    match address {
        SocketAddr::V4(v4) => SocketAddr::V4(SocketAddrV4::new(*v4.ip(), port)),
        SocketAddr::V6(v6) => SocketAddr::V6(SocketAddrV6::new(*v6.ip(), port, 0, 0)),
    }
}

/// Tracks a node across pauses, crashes and restarts, and maintains its local clock. The socket is left to
/// the backend.
pub struct Lifecycle<M> {
    generation: Generation,
    state: State<M>,
    /// The local clock, allocated once it is first skewed. The node only ever sees local time, whereas
    /// packets are scheduled in run time.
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
    /// Buffers the commands that arrive during the pause. None may be dropped, because the coordinator expects a
    /// response to every write.
    Paused(M, Vec<Command>),
    Crashed,
}

impl<M: NodeGeneration> Lifecycle<M> {
    /// Creates a node, which stays idle until it receives a command.
    pub fn new(template: &M::Template, node: NodeId) -> Self {
        let generation = Generation::first(node);
        let state = State::Running(M::new(template, generation, Time::ZERO));
        Self { generation, state, clock: None, past_counters: None }
    }

    /// The node's ID.
    pub const fn node(&self) -> NodeId {
        self.generation.node
    }

    /// How many times the node has changed address.
    pub const fn address_changes(&self) -> u16 {
        self.generation.address_changes
    }

    /// The current generation, or `None` after a crash.
    pub const fn current(&self) -> Option<&M> {
        match &self.state {
            State::Running(current) | State::Paused(current, _) => Some(current),
            State::Crashed => None,
        }
    }

    /// The current generation and its local time, or `None` if the node is paused or has crashed.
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

    /// The node's next deadline, converted to run time.
    pub fn poll_timeout(&self) -> Option<Time> {
        let State::Running(current) = &self.state else { return None };
        let local_time = current.poll_timeout()?;
        Some(self.clock.as_ref().map_or(local_time, |clock| clock.to_run_time(local_time)))
    }

    /// Handles a command. A paused node buffers it, and a crashed node ignores it.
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
        self.clock.get_or_insert_default().set_rate(now, clock_rate);
    }

    /// Ends the current generation, preserving its counters.
    pub fn crash(&mut self, now: Time) {
        let local_time = self.local_time(now);
        let (State::Running(current) | State::Paused(current, _)) = &self.state else { return };

        let past = self.past_counters.get_or_insert_default();
        current.add_traffic_to(local_time, &mut past.traffic_counters);
        past.traffic_counters.add_counters(current.view());
        past.messages_dropped += current.pool_counts().dropped;

        self.state = State::Crashed;
    }

    /// Starts the next generation, crashing the current one if necessary. `address_changes` is the node's
    /// total number of address changes.
    pub fn restart(&mut self, now: Time, template: &M::Template, address_changes: u16) {
        self.crash(now);
        self.generation.number += 1;
        self.generation.address_changes = address_changes;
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

    /// Resumes the node and returns the buffered commands, or `None` if it wasn't paused.
    ///
    /// The caller must replay them after handling queued packets and expired timers.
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

    /// Returns the node's counters, excluding those kept by the backend's socket.
    pub fn snapshot(&self, now: Time) -> NodeSnapshot {
        let NodeProgress { open_connections, pending_connections, alive, crashed, queues } =
            self.sample_progress();
        let messages_dropped = self.current().map_or(0, |node| node.pool_counts().dropped)
            + self.past_counters.as_ref().map_or(0, |past| past.messages_dropped);
        let mut traffic_counters = TrafficCounters::default();
        self.add_traffic_to(now, &mut traffic_counters);

        NodeSnapshot {
            traffic_counters,
            open_connections,
            pending_connections,
            alive,
            messages_dropped,
            crashed,
            queues,
            own_bytes: self.current().and_then(|current| current.view().stored_bytes(self.generation.node)),
        }
    }

    /// Adds the traffic of all generations to `sent`.
    pub fn add_traffic_to(&self, now: Time, sent: &mut TrafficCounters) {
        if let Some(current) = self.current() {
            current.add_traffic_to(self.local_time(now), sent);
            sent.add_counters(current.view());
        }
        if let Some(past) = &self.past_counters {
            sent.add(&past.traffic_counters);
        }
    }

    /// Samples the node's state for a progress report.
    pub fn sample_progress(&self) -> NodeProgress {
        let Some(current) = self.current() else {
            return NodeProgress { crashed: true, ..NodeProgress::default() };
        };
        NodeProgress {
            open_connections: current.pool_counts().up,
            pending_connections: current.pool_counts().pending,
            alive: current.view().alive(),
            crashed: false,
            queues: current.view().queues(),
        }
    }

    /// Returns what the node knows about `members` and `writers`, or `None` after a crash.
    pub fn inspect(&self, members: &[NodeId], writers: &[NodeId]) -> Option<Inspection> {
        let view = self.current()?.view();
        Some(Inspection {
            node: self.node(),
            statuses: members.iter().map(|&member| view.status(member)).collect(),
            generations: members.iter().map(|&member| view.generation_of(member)).collect(),
            versions: writers.iter().map(|&writer| view.version(writer)).collect(),
        })
    }

    /// Does a part of the work for [`read_state`](Self::read_state), and returns whether there was any.
    pub fn prepare_state(&self) -> bool {
        self.current().is_some_and(|current| current.view().prepare_stored_state())
    }

    /// Feeds the node's keys and values to `reader`, unless the node has crashed.
    pub fn read_state(&self, query: &StateQuery, reader: &mut StateReader) {
        if let Some(current) = self.current() {
            reader.read(query, self.node(), current.view());
        }
    }

    fn local_time(&self, now: Time) -> Time {
        self.clock.as_ref().map_or(now, |clock| clock.read(now))
    }
}

/// A cheap sample of one node's state, used for progress reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeProgress {
    /// Established connections.
    pub open_connections: usize,
    /// Pinned peers without a connection.
    pub pending_connections: usize,
    /// Members that the node considers alive, itself included.
    pub alive: usize,
    /// Whether the node is down after a crash.
    pub crashed: bool,
    /// Broadcast queue statistics, if the protocol has such queues.
    pub queues: Option<QueueStats>,
}

/// One node's state and cumulative counters.
#[derive(Clone, Debug, Default)]
pub struct NodeSnapshot {
    /// Traffic that the node sent.
    pub traffic_counters: TrafficCounters,
    /// Established connections.
    pub open_connections: usize,
    /// Pinned peers without a connection.
    pub pending_connections: usize,
    /// Members that the node considers alive, itself included.
    pub alive: usize,
    /// Messages dropped since the run began because a queue overflowed or a dial failed.
    pub messages_dropped: u64,
    /// Whether the node is down after a crash.
    pub crashed: bool,
    /// Broadcast queue statistics, if the protocol has such queues.
    pub queues: Option<QueueStats>,
    /// The total size of the node's own values, or `None` for a stateless protocol.
    pub own_bytes: Option<usize>,
}

impl NodeSnapshot {
    /// The part of the snapshot that progress reports need.
    pub const fn sample_progress(&self) -> NodeProgress {
        let Self { open_connections, pending_connections, alive, crashed, queues, .. } = *self;
        NodeProgress { open_connections, pending_connections, alive, crashed, queues }
    }
}

/// What one live node knows about the inspected members and writers, in request order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inspection {
    /// The inspected node.
    pub node: NodeId,
    /// The status of each member.
    pub statuses: Vec<Status>,
    /// The latest known generation of each member.
    pub generations: Vec<u32>,
    /// The node's latest version of each writer's data.
    pub versions: Vec<u64>,
}
