//! Network probes between agents. They use separate sockets, so injected faults don't affect them.
//!
//! Before the cluster boots, hellos detect firewalls, NAT and a small MTU. Throughout the run, each agent
//! also measures its clock offset from the first agent, which is more precise than pinging the coordinator
//! because the hosts are usually much closer to each other.

use std::{
    io,
    net::{SocketAddr, UdpSocket},
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rumormill_local::SpareSockets;
use rumormill_net::MAX_PACKET_BYTES;
use rumormill_protocol::{Error, NodeId};
use serde::{Deserialize, Serialize};

use super::{AgentClock, REPORT_INTERVAL_NS};
use crate::{
    clock::{OffsetEstimate, OffsetEstimator},
    message::{PathError, ProbeAddresses, ProbePlan},
    spawn,
};

/// Prefix that lets a packet filter identify probes.
const PREFIX: [u8; 4] = *b"\0rmp";

const TICK: Duration = Duration::from_millis(25);

const HELLOS_PER_TICK: usize = 96;

/// The clock offset is sampled on every tick until there are this many samples.
const FIRST_CLOCK_SAMPLES: usize = 10;
/// Sampling interval after the first samples.
const TICKS_PER_CLOCK_SAMPLE: u64 = 10;

/// Maximum number of queued packets to read at once.
const MAX_BUFFERED_PACKETS: usize = 1_024;

/// Index of the agent whose clock is the reference.
const REFERENCE: usize = 0;

#[derive(Serialize, Deserialize)]
struct Packet {
    token: u64,
    sender: usize,
    body: Body,
}

#[derive(Serialize, Deserialize)]
enum Body {
    Hello { kind: HelloKind, source_port: u16 },
    ClockRequest { sent_ns: u64 },
    ClockResponse { sent_ns: u64, clock_ns: u64 },
}

/// All but `Small` are padded to the size of a full node packet.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum HelloKind {
    Small,
    LowestPort,
    HighestPort,
}

const HELLO_KINDS: [HelloKind; 3] = [HelloKind::Small, HelloKind::LowestPort, HelloKind::HighestPort];

/// The hellos that have arrived from one agent.
#[derive(Clone, Copy, Default)]
struct Hellos {
    /// Indexed by [`HelloKind`].
    arrived: [bool; HELLO_KINDS.len()],
    translated_source: Option<SocketAddr>,
}

impl Hellos {
    fn error(&self, [lowest, highest]: ProbeAddresses) -> Option<PathError> {
        if let Some(source) = self.translated_source {
            return Some(PathError::Nat { source });
        }
        match self.arrived {
            [_, true, true] => None,
            [true, false, false] => Some(PathError::SmallMtu),
            [_, false, _] => Some(PathError::Blocked { port: lowest.port() }),
            [_, true, false] => Some(PathError::Blocked { port: highest.port() }),
        }
    }
}

/// Handle to an agent's probe thread, which stops when this is dropped.
pub(super) struct ProbeThread(Arc<Mutex<ProbeState>>);

struct ProbeState {
    plan: ProbePlan,
    clock: AgentClock,
    /// Send-only, so that a stateful firewall never mistakes a probe for a reply.
    sender: UdpSocket,
    source_port: u16,
    /// The second listener, closed after the hello exchange.
    highest: Option<UdpSocket>,
    /// Indexed by agent.
    hellos: Vec<Hellos>,
    reference: OffsetEstimator,
    ticks: u64,
    /// Round-robin cursor over all pairs of a hello kind and an agent.
    hello_cursor: usize,
}

/// Returns the addresses on which this agent receives probes.
pub(super) fn listeners(sockets: &SpareSockets) -> io::Result<ProbeAddresses> {
    Ok([sockets.lowest.local_addr()?, sockets.highest.local_addr()?])
}

impl ProbeThread {
    /// Starts sending hellos to the other agents.
    pub(super) fn start(sockets: SpareSockets, plan: ProbePlan, clock: AgentClock) -> Result<Self, Error> {
        let agents = plan.listeners.len();
        if !(agents > 1 && plan.own_index < agents) {
            return Err(Error::failed("invalid probe plan"));
        }

        let SpareSockets { lowest, highest, inner } = sockets;
        lowest.set_nonblocking(false)?;

        let state = Arc::new(Mutex::new(ProbeState {
            hello_cursor: plan.own_index,
            plan,
            clock,
            source_port: inner.local_addr()?.port(),
            sender: inner,
            highest: Some(highest),
            hellos: vec![Hellos::default(); agents],
            reference: OffsetEstimator::default(),
            ticks: 0,
        }));

        let shared = Arc::downgrade(&state);
        spawn(move || serve(&lowest, &shared))?;
        Ok(Self(state))
    }

    /// Whether all hellos have arrived and the clock offset is known.
    pub(super) fn is_ready(&self) -> bool {
        self.unreachable_agents().is_empty() && !self.0.lock().needs_first_samples()
    }

    /// Returns the agents whose hellos have not all arrived intact.
    pub(super) fn unreachable_agents(&self) -> Vec<(usize, PathError)> {
        let state = self.0.lock();
        let own = state.plan.listeners[state.plan.own_index];
        let others = state.hellos.iter().enumerate().filter(|(agent, _)| *agent != state.plan.own_index);
        others.filter_map(|(agent, hellos)| Some((agent, hellos.error(own)?))).collect()
    }

    pub(super) fn first_nodes(&self) -> Vec<NodeId> {
        self.0.lock().plan.first_nodes.clone()
    }

    /// Returns the reference clock minus this agent's, with an error bound that holds until the next report,
    /// or `None` before the first response.
    pub(super) fn reference(&self) -> Option<OffsetEstimate> {
        let state = self.0.lock();
        if state.plan.own_index == REFERENCE {
            return Some(OffsetEstimate::default());
        }
        state.reference.estimate(state.clock.now_ns() + REPORT_INTERVAL_NS)
    }

    pub(super) fn stop_hellos(&self) {
        self.0.lock().highest = None;
    }
}

/// Runs the probe loop until the state is dropped.
fn serve(listener: &UdpSocket, state: &Weak<Mutex<ProbeState>>) {
    let mut buffer = [0; MAX_PACKET_BYTES as usize];
    let mut next_tick = Instant::now();
    while let Some(state) = state.upgrade() {
        let left = next_tick.saturating_duration_since(Instant::now());
        if left.is_zero() {
            state.lock().tick();
            next_tick = Instant::now() + TICK;
        } else if let Ok((length, source)) =
            listener.set_read_timeout(Some(left)).and_then(|()| listener.recv_from(&mut buffer))
        {
            state.lock().receive(source, &buffer[..length]);
        }
    }
}

impl ProbeState {
    fn needs_first_samples(&self) -> bool {
        self.plan.own_index != REFERENCE && self.reference.len() < FIRST_CLOCK_SAMPLES
    }

    fn tick(&mut self) {
        self.ticks += 1;
        let is_due = self.plan.own_index != REFERENCE && self.ticks.is_multiple_of(TICKS_PER_CLOCK_SAMPLE);
        if is_due || self.needs_first_samples() {
            self.send(self.plan.listeners[REFERENCE][0], Body::ClockRequest { sent_ns: self.clock.now_ns() });
        }

        if self.highest.is_some() {
            self.send_hellos();
            self.receive_on_highest_port();
        }
    }

    /// Each burst begins with a different agent, so that a shallow queue can't always drop the same hello.
    fn send_hellos(&mut self) {
        let agents = self.hellos.len();
        for _ in 0..HELLOS_PER_TICK.min(agents - 1) {
            self.hello_cursor += 1;
            let receiver = self.hello_cursor % agents;
            let kind = HELLO_KINDS[self.hello_cursor / agents % HELLO_KINDS.len()];

            if receiver != self.plan.own_index {
                let [lowest, highest] = self.plan.listeners[receiver];
                let address = if kind == HelloKind::HighestPort { highest } else { lowest };
                self.send(address, Body::Hello { kind, source_port: self.source_port });
            }
        }
    }

    fn receive_on_highest_port(&mut self) {
        let mut buffer = [0; MAX_PACKET_BYTES as usize];
        for _ in 0..MAX_BUFFERED_PACKETS {
            let Some(listener) = &self.highest else { return };
            let Ok((length, source)) = listener.recv_from(&mut buffer) else { return };
            self.receive(source, &buffer[..length]);
        }
    }

    fn send(&self, address: SocketAddr, body: Body) {
        let is_padded = matches!(body, Body::Hello { kind, .. } if kind != HelloKind::Small);
        let packet = Packet { token: self.plan.token, sender: self.plan.own_index, body };
        let mut bytes = PREFIX.to_vec();
        postcard::to_extend(&packet, &mut bytes).expect("probe packets always serialize");
        if is_padded {
            bytes.resize(MAX_PACKET_BYTES as usize, 0);
        }

        // A packet blocked by the local firewall is lost like any other.
        let _ = self.sender.send_to(&bytes, address);
    }

    fn receive(&mut self, source: SocketAddr, bytes: &[u8]) {
        let packet = bytes.strip_prefix(&PREFIX).and_then(|bytes| postcard::from_bytes::<Packet>(bytes).ok());
        let Some(Packet { token, sender, body }) = packet else { return };
        if token != self.plan.token || sender >= self.hellos.len() {
            return;
        }

        let now_ns = self.clock.now_ns();
        match body {
            Body::Hello { kind, source_port } => {
                let hellos = &mut self.hellos[sender];
                hellos.arrived[kind as usize] = true;
                if source.ip() != self.plan.listeners[sender][0].ip() || source.port() != source_port {
                    hellos.translated_source = Some(source);
                }
            }
            Body::ClockRequest { sent_ns } => {
                self.send(self.plan.listeners[sender][0], Body::ClockResponse { sent_ns, clock_ns: now_ns });
            }
            Body::ClockResponse { sent_ns, clock_ns } => self.reference.add(sent_ns, clock_ns, now_ns),
        }
    }
}
