//! Test packets between the agents. They have their own sockets, so no fault of the scenario hits them.
//!
//! Before the boot, greetings find firewalls. Later, counted packets measure the loss. All the time, each agent
//! compares its clock with that of the first agent. The hosts are usually much nearer to each other
//! than to the coordinator, so this is more exact.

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
    message::{Listeners, ProbePlan},
    spawn,
};

/// The beginning of each test packet. A packet filter can count them by it.
const PREFIX: [u8; 4] = *b"\0rmp";

/// Interval between two counted packets. The other agents get them in turn.
const TICK: Duration = Duration::from_millis(25);

/// The number of agents that get a greeting in one tick.
const HELLOS_PER_TICK: usize = 32;

/// The clocks are compared in each tick until there are this many samples.
const FIRST_CLOCK_SAMPLES: usize = 10;
/// The interval between later comparisons of the clocks, in ticks.
const TICKS_PER_CLOCK_SAMPLE: u64 = 10;

/// The largest number of waiting packets that are read in one go.
const WAITING_MAX: usize = 1_024;

/// The position of the agent with the reference clock.
const REFERENCE: usize = 0;

#[derive(Serialize, Deserialize)]
struct Packet {
    token: u64,
    sender: usize,
    body: Body,
}

#[derive(Serialize, Deserialize)]
enum Body {
    /// It is as long as a full packet of a node, and names the position of its port in [`Listeners`].
    Hello(usize),
    Counted {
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

/// The test packets of one agent. Its thread ends with this value.
pub(super) struct Probes(Arc<Mutex<ProbeState>>);

struct ProbeState {
    plan: ProbePlan,
    clock: AgentClock,
    /// No packet is sent to this socket, so a stateful firewall never mistakes a test packet for a reply.
    sender: UdpSocket,
    /// The first listener. The thread waits for its packets.
    lowest: Arc<UdpSocket>,
    /// The second listener. `None` after the greetings have ended.
    highest: Option<UdpSocket>,
    /// For each agent, whether its greeting has arrived at each listener.
    heard: Vec<[bool; 2]>,
    reference: OffsetEstimator,
    ticks: u64,
    /// The agent that has got the last packet.
    last_receiver: usize,
    /// The number of the measurement, and its counted packets to each agent.
    round: u64,
    sent: Vec<u64>,
    /// The oldest round whose packets still count, and the packets from each agent in this round and the next.
    received_round: u64,
    received: [Vec<u64>; 2],
}

/// The addresses at which the spare sockets receive test packets.
pub(super) fn listeners(sockets: &SpareSockets) -> io::Result<Listeners> {
    Ok([sockets.lowest.local_addr()?, sockets.highest.local_addr()?])
}

impl Probes {
    /// Begins to greet the other agents.
    pub(super) fn start(sockets: SpareSockets, plan: ProbePlan, clock: AgentClock) -> anyhow::Result<Self> {
        let agents = plan.listeners.len();
        ensure!(agents > 1 && plan.own_index < agents, "the plan of the test packets is not valid");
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

    /// Whether all greetings have arrived, and the clock is known.
    pub(super) fn is_ready(&self) -> bool {
        let state = lock(&self.0);
        !state.needs_first_samples() && state.heard.iter().all(|ports| *ports == [true; 2])
    }

    /// The agents whose greetings are missing, each with a port that it does not reach.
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

    /// The reference clock minus that of this agent, with its error until the next report. `None` if no answer has arrived.
    pub(super) fn reference(&self) -> Option<OffsetEstimate> {
        let state = lock(&self.0);
        if state.plan.own_index == REFERENCE {
            return Some(OffsetEstimate::default());
        }
        state.reference.estimate(state.clock.now_ns() + REPORT_INTERVAL_NS)
    }

    /// Ends the greetings, and begins to send counted packets.
    pub(super) fn begin_counting(&self) {
        lock(&self.0).highest = None;
    }

    /// Begins the next round, and returns the packets that this one has sent to each agent.
    pub(super) fn end_round(&self) -> Vec<u64> {
        let mut state = lock(&self.0);
        state.round += 1;
        let zeros = vec![0; state.sent.len()];
        std::mem::replace(&mut state.sent, zeros)
    }

    /// The packets from each agent in the round that has ended. Later ones count as lost.
    pub(super) fn take_received(&self) -> Vec<u64> {
        let mut state = lock(&self.0);
        // A packet that only waits for a late thread is not lost.
        let lowest = state.lowest.as_raw_fd();
        state.receive_waiting(lowest);
        state.received_round += 1;
        state.received.swap(0, 1);
        let zeros = vec![0; state.sent.len()];
        std::mem::replace(&mut state.received[1], zeros)
    }
}

/// Receives and sends packets as long as the state exists.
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
            self.send(self.plan.listeners[receiver][0], Body::Counted { round: self.round });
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
        for _ in 0..WAITING_MAX {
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
        let is_sending_hellos = matches!(body, Body::Hello(_));
        let packet = Packet { token: self.plan.token, sender: self.plan.own_index, body };
        let mut bytes = postcard::to_extend(&packet, PREFIX.to_vec()).expect("a packet is plain data");
        if is_sending_hellos {
            bytes.resize(MAX_PACKET_BYTES as usize, 0);
        }
        // A packet that the own firewall refuses is lost like any other.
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
            Body::Counted { round } => {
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
