//! One node of the library, as rumormill sees it.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use rumormill_protocol::{
    Channel, Command, DecodeError, Dot, DriverFailure, Event, ExternalDriver, LinkEvent, NodeId, Output,
    Protocol, RejectReason, Sizes, Start, Status, Time, Transport, Unreported, View, Wire,
};

use crate::{
    InterruptCheck,
    lines::{LineTransport, NodeOutput, ReportedStatus},
    process::{Idle, LibraryProcess},
};

/// A restarted writer has forgotten its counters, so each generation has its own.
const COUNTER_BITS: u32 = 32;

/// How to start the library. All nodes of a cluster share its process.
#[derive(Clone)]
pub(crate) struct LibraryConfig {
    command: Arc<str>,
    nodes: usize,
    settings: Vec<(String, String)>,
    /// Whether the user interrupts the run while the library does not answer.
    interrupted: InterruptCheck,
    idle: Idle,
    process: Arc<OnceLock<Mutex<LibraryProcess>>>,
}

impl LibraryConfig {
    pub(crate) fn new(
        command: &Arc<str>,
        idle: &Idle,
        nodes: usize,
        settings: Vec<(String, String)>,
        interrupted: &InterruptCheck,
    ) -> Self {
        let command = Arc::clone(command);
        let idle = Arc::clone(idle);
        let interrupted = Arc::clone(interrupted);
        Self { command, nodes, settings, interrupted, idle, process: Arc::default() }
    }

    fn process(&self) -> MutexGuard<'_, LibraryProcess> {
        let process = self.process.get_or_init(|| {
            let interrupted = Arc::clone(&self.interrupted);
            Mutex::new(LibraryProcess::start(
                &self.command,
                &self.idle,
                self.nodes,
                &self.settings,
                interrupted,
            ))
        });
        process.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ExternalDriver for LibraryConfig {
    fn run_until(&self, end: Time, woken: &mut Vec<NodeId>) -> Time {
        let mut process = self.process();
        while process.woken.is_empty() && end > process.now {
            process.run(end);
        }
        woken.append(&mut process.woken);
        process.now
    }

    fn failure(&self) -> Option<DriverFailure> {
        self.process().failure.clone()
    }

    fn unreported(&self) -> Vec<Unreported> {
        self.process().declared.unreported.clone()
    }

    fn reports_losses(&self) -> bool {
        self.process().declared.reports_losses
    }
}

/// The status of a member, as the library has reported it.
#[derive(Clone, Copy, Debug)]
struct MemberView {
    status: Status,
    generation: u32,
}

pub(crate) struct LibraryNode {
    start: Start,
    config: LibraryConfig,
    now: Time,
    /// Whether the process must answer before time goes on. So its events belong to the message that caused them.
    is_asked: bool,
    /// Requests without an answer.
    requests: Vec<(NodeId, u64)>,
    members: Vec<MemberView>,
    applied: BTreeMap<NodeId, u64>,
    written: u64,
    events: VecDeque<Event>,
}

impl Protocol for LibraryNode {
    type Config = LibraryConfig;
    type Message = LibraryMessage;

    const TRANSPORT: Transport = Transport::Sockets;

    fn driver(config: &LibraryConfig) -> Option<Arc<dyn ExternalDriver>> {
        Some(Arc::new(config.clone()))
    }

    fn new(config: &LibraryConfig, start: &Start, now: Time) -> Self {
        let mut members = vec![MemberView { status: Status::Unknown, generation: 0 }; config.nodes];
        members[start.me.index()] = MemberView { status: Status::Alive, generation: start.generation };
        Self {
            start: *start,
            config: config.clone(),
            now,
            is_asked: false,
            requests: Vec::new(),
            members,
            applied: BTreeMap::new(),
            written: u64::from(start.generation) << COUNTER_BITS,
            events: VecDeque::new(),
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        self.now = now;
        let Start { me, generation, seed, .. } = self.start;
        let mut process = self.config.process();
        match command {
            Command::Warm(warm) => {
                self.members[..warm.roster.len()].fill(MemberView { status: Status::Alive, generation: 0 });
                process.outputs[me.index()].clear();
                process.send_line(format_args!(
                    "start {} {generation} {seed} warm {}",
                    me.0,
                    warm.roster.len()
                ));
            }
            Command::Join { seeds } => {
                for seed in &seeds {
                    self.members[seed.id.index()].status = Status::Alive;
                }
                let seeds: String = seeds.iter().map(|seed| format!(" {}", seed.id.0)).collect();
                process.outputs[me.index()].clear();
                process.send_line(format_args!("start {} {generation} {seed} join{seeds}", me.0));
            }
            Command::Leave => process.send_line(format_args!("leave {}", me.0)),
            Command::Put { number, .. } if process.declared.unreported.contains(&Unreported::Writes) => {
                self.events.push_back(Event::Rejected { number, rejection: RejectReason::Unsupported });
            }
            Command::Put { number, key, value } => {
                self.written += 1;
                let counter = self.written;
                let value = BASE64_STANDARD.encode(value);
                process.send_line(format_args!("put {} {counter} {key} {value}", me.0));
                self.events.push_back(Event::Wrote { number, dot: Dot { writer: me, counter } });
            }
            Command::Delete { number, .. } => {
                self.events.push_back(Event::Rejected { number, rejection: RejectReason::Unsupported });
            }
            Command::Propose { .. } => {}
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, LibraryMessage { carrier, bytes }: LibraryMessage) {
        self.now = now;
        self.is_asked = true;
        let me = self.start.me.0;
        let mut process = self.config.process();
        let data = BASE64_STANDARD.encode(bytes);
        match carrier {
            LineTransport::Datagram => process.send_line(format_args!("packet {me} {} {data}", from.0)),
            LineTransport::Request(number) => {
                process.send_line(format_args!("request {me} {} {number} {data}", from.0));
            }
            LineTransport::Answer(number) => {
                self.requests.retain(|request| *request != (from, number));
                process.send_line(format_args!("answer {me} {} {number} {data}", from.0));
            }
        }
    }

    fn handle_link(&mut self, now: Time, peer: NodeId, _: LinkEvent) {
        self.now = now;
        if let Some(index) = self.requests.iter().position(|(to, _)| *to == peer) {
            let (_, number) = self.requests.remove(index);
            self.config.process().send_line(format_args!("failed {} {} {number}", self.start.me.0, peer.0));
        }
    }

    fn handle_timeout(&mut self, _: Time) {}

    fn handle_blocked(&mut self, now: Time, is_blocked: bool) {
        self.handle_paused(now, is_blocked);
    }

    fn handle_paused(&mut self, now: Time, is_paused: bool) {
        self.now = now;
        let word = if is_paused { "pause" } else { "resume" };
        self.config.process().send_line(format_args!("{word} {}", self.start.me.0));
    }

    fn poll_output(&mut self) -> Option<Output<LibraryMessage>> {
        if let Some(event) = self.events.pop_front() {
            return Some(Output::Event(event));
        }
        let mut process = self.config.process();
        if std::mem::take(&mut self.is_asked) {
            process.run(self.now);
        }
        let output = process.outputs[self.start.me.index()].pop_front()?;
        drop(process);
        Some(match output {
            NodeOutput::Send { to, carrier, cause, bytes } => {
                if let LineTransport::Request(number) = carrier {
                    self.requests.push((to, number));
                }
                let channel =
                    if carrier == LineTransport::Datagram { Channel::Datagram } else { Channel::Stream };
                Output::Send { to, channel, cause, message: LibraryMessage { carrier, bytes } }
            }
            NodeOutput::MemberStatus { member, reported } => {
                Output::Event(self.apply_status(member, reported))
            }
            NodeOutput::Lost { writer, count } => Output::Event(Event::Lost(Dot { writer, counter: count })),
            NodeOutput::Has { writer, count, is_ordered } => {
                let dot = Dot { writer, counter: count };
                if is_ordered {
                    self.applied.insert(writer, count);
                }
                Output::Event(if is_ordered { Event::Applied(dot) } else { Event::Received(dot) })
            }
        })
    }

    fn poll_timeout(&self) -> Option<Time> {
        None
    }

    fn view(&self) -> &dyn View {
        self
    }
}

impl LibraryNode {
    fn apply_status(&mut self, member: NodeId, reported: ReportedStatus) -> Event {
        let known = &mut self.members[member.index()];
        let (status, event) = match reported {
            ReportedStatus::Alive(generation) => {
                known.generation = generation;
                (Status::Alive, Event::Alive(member))
            }
            ReportedStatus::Suspected => (Status::Suspect, Event::Suspected(member)),
            ReportedStatus::Dead => (Status::Dead, Event::DeclaredDead(member)),
            ReportedStatus::Left => (Status::Left, Event::Left(member)),
        };
        known.status = status;
        event
    }
}

impl Drop for LibraryNode {
    fn drop(&mut self) {
        // The process starts on first use. Do not start it only to stop a node.
        if let Some(process) = self.config.process.get() {
            let mut process = process.lock().unwrap_or_else(PoisonError::into_inner);
            process.send_line(format_args!("stop {}", self.start.me.0));
        }
    }
}

impl View for LibraryNode {
    fn status(&self, member: NodeId) -> Status {
        self.members[member.index()].status
    }

    fn generation_of(&self, member: NodeId) -> u32 {
        self.members[member.index()].generation
    }

    fn alive(&self) -> usize {
        self.members.iter().filter(|member| matches!(member.status, Status::Alive | Status::Suspect)).count()
    }

    fn version(&self, writer: NodeId) -> u64 {
        if writer == self.start.me { self.written } else { self.applied.get(&writer).copied().unwrap_or(0) }
    }
}

/// Bytes on their way between two nodes.
#[derive(Clone, Debug)]
pub(crate) struct LibraryMessage {
    carrier: LineTransport,
    bytes: Arc<[u8]>,
}

impl Wire for LibraryMessage {
    fn encode(&self, out: &mut Vec<u8>) -> Sizes {
        out.extend_from_slice(&self.bytes);
        Sizes { payload: self.bytes.len(), compressed: self.bytes.len() }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Ok(Self { carrier: LineTransport::Datagram, bytes: bytes.into() })
    }
}
