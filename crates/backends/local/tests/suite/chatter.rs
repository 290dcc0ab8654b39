//! A test protocol in which each node periodically sends its generation to the next few nodes and logs
//! everything it receives.
//!
//! Two commands inject failures: a put makes a node without neighbors panic, and a delete blocks its thread.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use rumormill_protocol::{
    Channel, Command, ConnectionEvent, DecodeError, Dot, Event, MessageCategory, MessageSizes, NodeId,
    Output, Protocol, StartParams, Status, Time, View, Wire,
};

/// Number of nodes that each node sends heartbeats to.
pub(crate) const NEIGHBORS: u32 = 3;
const ROUND: Duration = Duration::from_millis(20);
/// How long a delete blocks the thread.
pub(crate) const BUSY: Duration = Duration::from_millis(700);

/// Every node's messages and link events, in arrival order.
#[derive(Clone, Default)]
pub(crate) struct InputLog(Arc<Mutex<Vec<Entry>>>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) at: NodeId,
    pub(crate) from: NodeId,
    pub(crate) input: Input,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Input {
    Link(ConnectionEvent),
    Heartbeat(Heartbeat),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Heartbeat(pub(crate) Vec<u8>);

pub(crate) struct HeartbeatProtocol {
    me: NodeId,
    generation: u32,
    inputs: InputLog,
    /// The last generation of each peer that sent a heartbeat.
    generations: BTreeMap<NodeId, u32>,
    outputs: VecDeque<Output<Heartbeat>>,
    neighbors: Vec<NodeId>,
    next_round: Option<Time>,
    rounds: u64,
}

impl InputLog {
    pub(crate) fn entries(&self) -> MutexGuard<'_, Vec<Entry>> {
        self.0.lock().expect("no panic happens while the lock is held")
    }

    pub(crate) fn count(&self, at: u32, from: u32, matches: impl Fn(&Input) -> bool) -> usize {
        let is_counted =
            |entry: &&Entry| entry.at == NodeId(at) && entry.from == NodeId(from) && matches(&entry.input);
        self.entries().iter().filter(is_counted).count()
    }
}

impl HeartbeatProtocol {
    fn write(&self, from: NodeId, input: Input) {
        self.inputs.entries().push(Entry { at: self.me, from, input });
    }
}

impl Protocol for HeartbeatProtocol {
    type Config = InputLog;
    type Message = Heartbeat;

    fn new(inputs: &InputLog, start: &StartParams, _: Time) -> Self {
        Self {
            me: start.me,
            generation: start.generation,
            inputs: inputs.clone(),
            generations: BTreeMap::new(),
            outputs: VecDeque::new(),
            neighbors: Vec::new(),
            next_round: None,
            rounds: 0,
        }
    }

    fn handle_message(&mut self, _: Time, from: NodeId, message: Heartbeat) {
        self.generations.insert(from, message.0.first().copied().map_or(0, u32::from));
        self.write(from, Input::Heartbeat(message));
    }

    fn handle_connection_event(&mut self, _: Time, peer: NodeId, link: ConnectionEvent) {
        self.write(peer, Input::Link(link));
    }

    fn handle_timeout(&mut self, now: Time) {
        assert!(!self.neighbors.is_empty(), "a write to a node without neighbors causes a panic");

        self.next_round = Some(now + ROUND);
        self.rounds += 1;
        self.outputs.push_back(Output::Event(Event::Wrote {
            request_id: self.rounds,
            dot: Dot { writer: self.me, counter: self.rounds },
        }));

        for &to in &self.neighbors {
            let channel = if self.rounds.is_multiple_of(2) { Channel::Stream } else { Channel::Datagram };
            let message = Heartbeat(vec![self.generation as u8; 100]);
            self.outputs.push_back(Output::Send { to, channel, category: MessageCategory::Probe, message });
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        match command {
            Command::WarmBoot(boot) => {
                let nodes = boot.members.len() as u32;
                self.neighbors = (1..=NEIGHBORS).map(|step| NodeId((self.me.0 + step) % nodes)).collect();
                self.outputs.extend(self.neighbors.iter().map(|&neighbor| Output::Pin(neighbor)));
                self.next_round = Some(now);
            }
            Command::Leave => {
                self.neighbors.clear();
                self.next_round = None;
            }
            Command::Put { .. } => self.next_round = Some(now + ROUND / 2),
            Command::Delete { .. } => std::thread::sleep(BUSY),
            _ => {}
        }
    }

    fn poll_output(&mut self) -> Option<Output<Heartbeat>> {
        self.outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.next_round
    }

    fn view(&self) -> &dyn View {
        self
    }
}

impl View for HeartbeatProtocol {
    fn status(&self, member: NodeId) -> Status {
        if self.neighbors.contains(&member) { Status::Alive } else { Status::Unknown }
    }

    fn generation_of(&self, member: NodeId) -> u32 {
        self.generations.get(&member).copied().unwrap_or(0)
    }

    fn alive(&self) -> usize {
        1 + self.neighbors.len()
    }

    fn version(&self, writer: NodeId) -> u64 {
        if writer == self.me { self.rounds } else { 0 }
    }
}

impl Wire for Heartbeat {
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
        out.extend_from_slice(&self.0);
        MessageSizes { payload: self.0.len(), compressed: self.0.len() }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Ok(Self(bytes.to_vec()))
    }
}
