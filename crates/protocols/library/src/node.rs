//! A [`Protocol`] proxy for a node that lives in the child process of a third-party gossip library.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, OnceLock},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use parking_lot::{Mutex, MutexGuard};
use rumormill_protocol::{
    Channel, Command, ConnectionEvent, DecodeError, Dot, Error, Event, ExternalRuntime, MessageSizes, NodeId,
    NodeSetup, Observations, Output, Protocol, RejectReason, StartParams, Status, Time, Transport, View,
    Wire,
};

use crate::{
    lines::{LineTransport, NodeOutput, ReportedStatus},
    process::{Adapter, LibraryProcess},
};

/// Width of the per-generation write counter. The bits above it hold the generation, which keeps dots
/// unique across restarts.
const COUNTER_BITS: u32 = 32;

/// How to start the library. All nodes of a cluster share its process.
#[derive(Clone)]
pub(crate) struct LibraryConfig {
    adapter: Arc<Adapter>,
    nodes: usize,
    settings: Vec<(String, String)>,
    process: Arc<OnceLock<Mutex<LibraryProcess>>>,
}

impl LibraryConfig {
    pub(crate) fn new(adapter: &Arc<Adapter>, setup: &NodeSetup) -> Self {
        Self {
            adapter: Arc::clone(adapter),
            nodes: setup.cluster.total_nodes,
            settings: setup.texts.clone(),
            process: Arc::default(),
        }
    }

    fn process(&self) -> MutexGuard<'_, LibraryProcess> {
        let process = self
            .process
            .get_or_init(|| LibraryProcess::start(&self.adapter, self.nodes, &self.settings).into());
        process.lock()
    }
}

impl ExternalRuntime for LibraryConfig {
    fn run_until(&self, end: Time, ready_nodes: &mut Vec<NodeId>) -> Time {
        let mut process = self.process();
        while process.ready_nodes.is_empty() && end > process.now {
            process.run(end);
        }
        ready_nodes.append(&mut process.ready_nodes);
        process.now
    }

    fn process_group(&self) -> Option<i32> {
        self.process().process_group()
    }

    fn failure(&self) -> Option<Error> {
        self.process().failure.clone()
    }

    fn settings_read(&self) -> Option<Vec<String>> {
        self.process().settings_read.clone().map(Vec::from_iter)
    }

    fn reports(&self) -> Observations {
        let process = self.process();
        let mut reports = process.capabilities.reports;
        reports.set(Observations::CHECKSUMS, process.checksums.is_complete());
        reports
    }
}

/// The status of a member, as the library has reported it.
#[derive(Clone, Copy, Debug)]
struct MemberView {
    status: Status,
    generation: u32,
}

pub(crate) struct LibraryNode {
    start: StartParams,
    config: LibraryConfig,
    now: Time,
    /// Whether to run the library before time advances, so that events are attributed to the message
    /// that caused them.
    needs_run: bool,
    /// Outstanding requests, as peer and connection ID.
    requests: Vec<(NodeId, u64)>,
    members: Vec<MemberView>,
    applied: BTreeMap<NodeId, u64>,
    written: u64,
    events: VecDeque<Event>,
}

impl Protocol for LibraryNode {
    type Config = LibraryConfig;
    type Message = LibraryMessage;

    const TRANSPORT: Transport = Transport::UdpAndTcp;

    fn external_runtime(config: &LibraryConfig) -> Option<Arc<dyn ExternalRuntime>> {
        Some(Arc::new(config.clone()))
    }

    fn new(config: &LibraryConfig, start: &StartParams, now: Time) -> Self {
        let mut members = vec![MemberView { status: Status::Unknown, generation: 0 }; config.nodes];
        members[start.me.index()] = MemberView { status: Status::Alive, generation: start.generation };
        Self {
            start: *start,
            config: config.clone(),
            now,
            needs_run: false,
            requests: Vec::new(),
            members,
            applied: BTreeMap::new(),
            written: u64::from(start.generation) << COUNTER_BITS,
            events: VecDeque::new(),
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        self.now = now;
        let StartParams { me, generation, seed, .. } = self.start;
        let mut process = self.config.process();

        match command {
            Command::WarmBoot(warm) => {
                self.members[..warm.members.len()].fill(MemberView { status: Status::Alive, generation: 0 });
                process.outputs[me.index()].clear();
                process.send_line(format_args!(
                    "start {} {generation} {seed} warm {}",
                    me.0,
                    warm.members.len()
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
            Command::Put { request_id, .. }
                if !process.capabilities.reports.contains(Observations::WRITES) =>
            {
                self.events.push_back(Event::Rejected { request_id, rejection: RejectReason::Unsupported });
            }
            Command::Put { request_id, key, value } => {
                self.written += 1;
                let dot = Dot { writer: me, counter: self.written };
                process.checksums.record_write(dot, &value);
                process.value_bytes[me.index()].insert(key.clone(), value.len());

                let value = BASE64_STANDARD.encode(value);
                process.send_line(format_args!("put {} {} {key} {value}", me.0, dot.counter));
                self.events.push_back(Event::Wrote { request_id, dot });
            }
            Command::Delete { request_id, .. } => {
                self.events.push_back(Event::Rejected { request_id, rejection: RejectReason::Unsupported });
            }
            _ => {}
        }
    }

    fn handle_message(
        &mut self,
        now: Time,
        from: NodeId,
        LibraryMessage { transport, bytes }: LibraryMessage,
    ) {
        self.now = now;
        self.needs_run = true;
        let me = self.start.me.0;
        let mut process = self.config.process();
        let data = BASE64_STANDARD.encode(bytes);

        match transport {
            LineTransport::Datagram => process.send_line(format_args!("packet {me} {} {data}", from.0)),
            LineTransport::Request(number) => {
                process.send_line(format_args!("request {me} {} {number} {data}", from.0));
            }
            LineTransport::Response(number) => {
                self.requests.retain(|request| *request != (from, number));
                process.send_line(format_args!("answer {me} {} {number} {data}", from.0));
            }
        }
    }

    fn handle_connection_event(&mut self, now: Time, peer: NodeId, _: ConnectionEvent) {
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
        if std::mem::take(&mut self.needs_run) {
            process.run(self.now);
        }
        let output = process.outputs[self.start.me.index()].pop_front()?;
        drop(process);

        Some(match output {
            NodeOutput::Send { to, transport, category, bytes } => {
                if let LineTransport::Request(number) = transport {
                    self.requests.push((to, number));
                }
                let channel =
                    if transport == LineTransport::Datagram { Channel::Datagram } else { Channel::Stream };
                Output::Send { to, channel, category, message: LibraryMessage { transport, bytes } }
            }
            NodeOutput::MemberStatus { member, reported } => {
                Output::Event(self.apply_status(member, reported))
            }
            NodeOutput::WriteLost { writer, count } => {
                Output::Event(Event::WriteLost(Dot { writer, counter: count }))
            }
            NodeOutput::Received { writer, count, is_ordered, checksum } => {
                let dot = Dot { writer, counter: count };
                if !self.config.process().checksums.verify(dot, checksum, is_ordered) {
                    self.events.push_back(Event::Corrupted(dot));
                }
                if is_ordered {
                    let version = self.applied.entry(writer).or_default();
                    *version = count.max(*version);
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
            let mut process = process.lock();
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

    fn stored_bytes(&self, writer: NodeId) -> Option<usize> {
        Some(self.config.process().value_bytes[writer.index()].values().sum())
    }

    fn version(&self, writer: NodeId) -> u64 {
        if writer == self.start.me { self.written } else { self.applied.get(&writer).copied().unwrap_or(0) }
    }
}

/// An opaque message between two library nodes.
#[derive(Clone, Debug)]
pub(crate) struct LibraryMessage {
    transport: LineTransport,
    bytes: Arc<[u8]>,
}

impl Wire for LibraryMessage {
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
        out.extend_from_slice(&self.bytes);
        MessageSizes { payload: self.bytes.len(), compressed: self.bytes.len() }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Ok(Self { transport: LineTransport::Datagram, bytes: bytes.into() })
    }
}
