//! Network probes between agents. They use separate sockets, so injected faults don't affect them.
//!
//! Before the cluster boots, `Hello` packets detect firewalls. After that, `LossProbe` packets measure packet
//! loss. Throughout the run, each agent also measures its clock offset from the first agent, which is more
//! precise than pinging the coordinator because the hosts are usually much closer to each other.

use std::{
    io,
    net::{SocketAddr, UdpSocket},
    os::fd::{AsRawFd, RawFd},
    sync::{Arc, Mutex, Weak},
    time::{Duration, Instant},
};

use anyhow::ensure;
use nix::sys::socket::{MsgFlags, recv};
use rumormill_local::SpareSockets;
use rumormill_net::MAX_PACKET_BYTES;
use serde::{Deserialize, Serialize};

use super::{AgentClock, REPORT_INTERVAL_NS};
use crate::{
    clock::{OffsetEstimate, OffsetEstimator},
    cluster::lock,
    message::{ProbeAddresses, ProbePlan},
    spawn,
};

/// Prefix that lets a packet filter identify probes.
const PREFIX: [u8; 4] = *b"\0rmp";

/// Interval between loss probes, which go to the other agents round-robin.
const TICK: Duration = Duration::from_millis(25);

const HELLOS_PER_TICK: usize = 32;

/// The clock offset is sampled on every tick until there are this many samples.
const FIRST_CLOCK_SAMPLES: usize = 10;
/// Sampling interval after the first samples.
const TICKS_PER_CLOCK_SAMPLE: u64 = 10;

/// Maximum number of queued packets to read at once.
const BUFFERED_PACKETS_MAX: usize = 1_024;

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
    /// Carries the destination's index in [`ProbeAddresses`]. Padded to the size of a full node packet.
    Hello(usize),
    LossProbe {
        round: u64,
    },
    ClockRequest {
        sent_ns: u64,
    },
    ClockResponse {
        sent_ns: u64,
        clock_ns: u64,
    },
}

/// Handle to an agent's probe thread, which stops when this is dropped.
pub(super) struct ProbeThread(Arc<Mutex<ProbeState>>);

struct ProbeState {
    plan: ProbePlan,
    clock: AgentClock,
    /// Send-only, so that a stateful firewall never mistakes a probe for a reply.
    sender: UdpSocket,
    /// The listener that the probe thread blocks on.
    lowest: Arc<UdpSocket>,
    /// The second listener, closed after the hello exchange.
    highest: Option<UdpSocket>,
    /// For each agent, whether its hello has reached each listener.
    heard: Vec<[bool; 2]>,
    reference: OffsetEstimator,
    ticks: u64,
    /// Round-robin cursor over the agents.
    last_receiver: usize,
    /// The current measurement. `sent` counts its loss probes by destination.
    round: u64,
    sent: Vec<u64>,
    /// The oldest round still being counted. `received` counts its probes and the next round's, by sender.
    received_round: u64,
    received: [Vec<u64>; 2],
}

/// Returns the addresses on which this agent receives probes.
pub(super) fn listeners(sockets: &SpareSockets) -> io::Result<ProbeAddresses> {
    Ok([sockets.lowest.local_addr()?, sockets.highest.local_addr()?])
}

impl ProbeThread {
    /// Starts sending hellos to the other agents.
    pub(super) fn start(sockets: SpareSockets, plan: ProbePlan, clock: AgentClock) -> anyhow::Result<Self> {
        let agents = plan.listeners.len();
        ensure!(agents > 1 && plan.own_index < agents, "invalid probe plan");

        let SpareSockets { lowest, highest, inner } = sockets;
        lowest.set_nonblocking(false)?;
        let lowest = Arc::new(lowest);
        let mut heard = vec![[false; 2]; agents];
        heard[plan.own_index] = [true; 2];

        let state = Arc::new(Mutex::new(ProbeState {
            last_receiver: plan.own_index,
            plan,
            clock,
            sender: inner,
            lowest: lowest.clone(),
            highest: Some(highest),
            heard,
            reference: OffsetEstimator::default(),
            ticks: 0,
            round: 0,
            sent: vec![0; agents],
            received_round: 0,
            received: [vec![0; agents], vec![0; agents]],
        }));

        let shared = Arc::downgrade(&state);
        spawn(move || serve(&lowest, &shared))?;
        Ok(Self(state))
    }

    /// Whether all hellos have arrived and the clock offset is known.
    pub(super) fn is_ready(&self) -> bool {
        let state = lock(&self.0);
        !state.needs_first_samples() && state.heard.iter().all(|ports| *ports == [true; 2])
    }

    /// Returns the agents whose hellos are missing, each with a local port that it failed to reach.
    pub(super) fn unreachable_agents(&self) -> Vec<(usize, u16)> {
        let state = lock(&self.0);
        let own = state.plan.listeners[state.plan.own_index];
        let missing_port =
            |heard: &[bool; 2]| heard.iter().position(|heard| !heard).map(|index| own[index].port());
        state
            .heard
            .iter()
            .enumerate()
            .filter_map(|(agent, heard)| Some((agent, missing_port(heard)?)))
            .collect()
    }

    /// Returns the reference clock minus this agent's, with an error bound that holds until the next report,
    /// or `None` before the first response.
    pub(super) fn reference(&self) -> Option<OffsetEstimate> {
        let state = lock(&self.0);
        if state.plan.own_index == REFERENCE {
            return Some(OffsetEstimate::default());
        }
        state.reference.estimate(state.clock.now_ns() + REPORT_INTERVAL_NS)
    }

    /// Ends the hello exchange and starts measuring loss.
    pub(super) fn start_measuring_loss(&self) {
        lock(&self.0).highest = None;
    }

    /// Starts the next round and returns how many probes this one sent to each agent.
    pub(super) fn end_round(&self) -> Vec<u64> {
        let mut state = lock(&self.0);
        state.round += 1;
        let zeros = vec![0; state.sent.len()];
        std::mem::replace(&mut state.sent, zeros)
    }

    /// Returns the finished round's probe count from each agent. Later arrivals count as lost.
    pub(super) fn take_received(&self) -> Vec<u64> {
        let mut state = lock(&self.0);
        // Drain the socket first, so that a lagging probe thread doesn't look like loss.
        let lowest = state.lowest.as_raw_fd();
        state.receive_waiting(lowest);

        state.received_round += 1;
        state.received.swap(0, 1);
        let zeros = vec![0; state.sent.len()];
        std::mem::replace(&mut state.received[1], zeros)
    }
}

/// Runs the probe loop until the state is dropped.
fn serve(listener: &UdpSocket, state: &Weak<Mutex<ProbeState>>) {
    let mut buffer = [0; MAX_PACKET_BYTES as usize];
    let mut next_tick = Instant::now();
    while let Some(state) = state.upgrade() {
        let left = next_tick.saturating_duration_since(Instant::now());
        if left.is_zero() {
            lock(&state).tick();
            next_tick = Instant::now() + TICK;
        } else if let Ok(length) =
            listener.set_read_timeout(Some(left)).and_then(|()| listener.recv(&mut buffer))
        {
            lock(&state).receive(&buffer[..length]);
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
        } else {
            let receiver = self.next_receiver();
            self.sent[receiver] += 1;
            self.send(self.plan.listeners[receiver][0], Body::LossProbe { round: self.round });
        }
    }

    fn send_hellos(&mut self) {
        for _ in 0..HELLOS_PER_TICK.min(self.sent.len() - 1) {
            let receiver = self.next_receiver();
            for (index, address) in self.plan.listeners[receiver].into_iter().enumerate() {
                self.send(address, Body::Hello(index));
            }
        }

        if let Some(highest) = self.highest.as_ref().map(AsRawFd::as_raw_fd) {
            self.receive_waiting(highest);
        }
    }

    fn receive_waiting(&mut self, listener: RawFd) {
        let mut buffer = [0; MAX_PACKET_BYTES as usize];
        for _ in 0..BUFFERED_PACKETS_MAX {
            let Ok(length) = recv(listener, &mut buffer, MsgFlags::MSG_DONTWAIT) else { return };
            self.receive(&buffer[..length]);
        }
    }

    fn next_receiver(&mut self) -> usize {
        loop {
            self.last_receiver = (self.last_receiver + 1) % self.sent.len();
            if self.last_receiver != self.plan.own_index {
                return self.last_receiver;
            }
        }
    }

    fn send(&self, address: SocketAddr, body: Body) {
        let is_hello = matches!(body, Body::Hello(_));
        let packet = Packet { token: self.plan.token, sender: self.plan.own_index, body };
        let mut bytes =
            postcard::to_extend(&packet, PREFIX.to_vec()).expect("probe packets always serialize");
        if is_hello {
            bytes.resize(MAX_PACKET_BYTES as usize, 0);
        }

        // A packet blocked by the local firewall is lost like any other.
        let _ = self.sender.send_to(&bytes, address);
    }

    fn receive(&mut self, bytes: &[u8]) {
        let packet = bytes.strip_prefix(&PREFIX).and_then(|bytes| postcard::from_bytes::<Packet>(bytes).ok());
        let Some(Packet { token, sender, body }) = packet else { return };
        if token != self.plan.token || sender >= self.sent.len() {
            return;
        }

        let now_ns = self.clock.now_ns();
        match body {
            Body::Hello(index) => {
                if let Some(heard) = self.heard[sender].get_mut(index) {
                    *heard = true;
                }
            }
            Body::LossProbe { round } => {
                if let Some(age @ 0..=1) = round.checked_sub(self.received_round) {
                    self.received[age as usize][sender] += 1;
                }
            }
            Body::ClockRequest { sent_ns } => {
                self.send(self.plan.listeners[sender][0], Body::ClockResponse { sent_ns, clock_ns: now_ns });
            }
            Body::ClockResponse { sent_ns, clock_ns } => self.reference.add(sent_ns, clock_ns, now_ns),
        }
    }
}
