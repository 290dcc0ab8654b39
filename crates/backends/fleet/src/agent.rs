//! The agent: a process that runs a range of nodes on behalf of the coordinator.

use std::{
    io::{BufReader, Read, Write},
    net::SocketAddr,
    sync::mpsc::{self, Receiver, RecvTimeoutError, Sender},
    time::{Duration, Instant, SystemTime},
};

use rumormill_coordinator::Cluster;
use rumormill_local::BoundSockets;
use rumormill_protocol::{Error, NodeId};
use rumormill_scenario::{Case, Protocols};
use tracing::{debug, info};

use crate::{
    frame,
    last_input::LastInput,
    message::{AgentRequest, AgentSetup, Reply},
    spawn,
};

mod hosting;
mod packet_round;
mod probes;
mod running;
mod server;

pub use hosting::LocalNodeHost;

use rumormill_net::tls::real::Authority;
use server::AgentServer;

/// How often the agent checks that the coordinator is still there.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum interval between event reports.
pub(crate) const REPORT_INTERVAL_NS: u64 = 200_000_000;

/// Agent configuration.
#[derive(Clone, Debug)]
pub struct AgentOptions {
    /// Name, version and commit of this program.
    pub version: String,
    /// The agent exits if it hears nothing from the coordinator for this long.
    pub idle_timeout: Duration,
    /// Artificial clock offset, for tests.
    pub clock_ahead: Duration,
}

/// Starts nodes in an agent's process.
pub trait NodeHost {
    /// The protocols that the agent can run.
    fn protocols(&self) -> &Protocols;

    /// Checks that this machine can run the agent's nodes.
    ///
    /// # Errors
    /// Fails if a resource is insufficient.
    fn check(&self, setup: &AgentSetup, case: &Case) -> Result<(), Error>;

    /// Takes ownership of the nodes' sockets and returns their addresses.
    ///
    /// # Errors
    /// Fails if the protocol is unknown.
    fn prepare(
        &mut self,
        setup: &AgentSetup,
        case: &Case,
        sockets: BoundSockets,
    ) -> Result<Vec<SocketAddr>, Error>;

    /// Starts the nodes as a cluster, using fleet-wide node IDs.
    ///
    /// # Errors
    /// Fails if the nodes were not prepared or cannot start.
    fn launch(&mut self, launch: LaunchParams) -> Result<Box<dyn Cluster>, Error>;
}

/// Cluster-wide data that an agent needs to start its nodes.
pub struct LaunchParams {
    /// The address of every node in the cluster, indexed by node ID.
    pub address_book: Vec<SocketAddr>,
    /// The certificate authority that all nodes trust.
    pub authority: Authority,
    /// Each agent's first node, or `None` if there is no real network between the agents.
    pub first_nodes: Option<Vec<NodeId>>,
}

/// Serves the coordinator on `input` and `output` until it ends the run.
///
/// # Errors
/// Fails if the connection closes or times out. Threads may still be blocked on `input` or `output`
/// afterward, so the caller should exit the process.
pub fn serve(
    options: &AgentOptions,
    hosting: &mut dyn NodeHost,
    input: impl Read + Send + 'static,
    output: impl Write + Send + 'static,
) -> Result<(), Error> {
    let base = Instant::now();
    let clock = AgentClock { base, began: wall_clock_at(base) + options.clock_ahead };
    let last_input = LastInput::now();
    let (requests, inbox) = mpsc::channel();
    let (replies, outbox) = mpsc::channel();

    let input = last_input.watch(input);
    let pongs = replies.clone();
    let version = options.version.clone();
    spawn(move || receive(input, clock, &requests, &pongs))?;
    spawn(move || send(output, &version, &outbox))?;

    info!(version = options.version, "waiting for the coordinator");
    let mut agent = AgentServer::new(clock, hosting, replies);
    loop {
        match inbox.recv_timeout(agent.next_due().map_or(CHECK_INTERVAL, |due| due.min(CHECK_INTERVAL))) {
            Ok(AgentRequest::End) => {
                info!("the coordinator has ended the run");
                return Ok(());
            }
            Ok(request) => agent.handle_request(request),
            Err(RecvTimeoutError::Timeout) if last_input.silence() < options.idle_timeout => {}
            Err(error) => {
                debug!(%error, silence = ?last_input.silence(), "no request received");
                return Err(Error::failed("lost the connection to the coordinator"));
            }
        }
        agent.handle_timeout();
    }
}

/// A monotonic clock, initialized from the host's wall clock.
#[derive(Clone, Copy, Debug)]
struct AgentClock {
    base: Instant,
    began: Duration,
}

impl AgentClock {
    fn now_ns(self) -> u64 {
        (self.began + self.base.elapsed()).as_nanos() as u64
    }
}

/// Converts a recent instant to the time since the Unix epoch.
pub(crate) fn wall_clock_at(instant: Instant) -> Duration {
    let read = || {
        let elapsed = instant.elapsed();
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().saturating_sub(elapsed)
    };
    // Preemption between the two clock readings makes the result late by a whole time slice.
    read().min(read()).min(read())
}

/// Answers pings and forwards all other requests until the connection closes or the agent exits.
fn receive(input: impl Read, clock: AgentClock, requests: &Sender<AgentRequest>, pongs: &Sender<Reply>) {
    let mut input = BufReader::new(input);
    while let Ok(request) = frame::read(&mut input) {
        let has_receiver = match request {
            AgentRequest::Ping(sent_ns) => {
                pongs.send(Reply::Pong { sent_ns, clock_ns: clock.now_ns() }).is_ok()
            }
            request => requests.send(request).is_ok(),
        };
        if !has_receiver {
            return;
        }
    }
}

/// Writes replies to the coordinator.
///
/// Nothing is sent before the first ping, because `kubectl` attaches to a pod's output only once it is
/// running.
fn send(mut output: impl Write, version: &str, replies: &Receiver<Reply>) {
    let mut has_sent_opening = false;
    for reply in replies {
        let opened = if has_sent_opening { Ok(()) } else { frame::open(&mut output, version) };
        if opened.and_then(|()| frame::write(&mut output, &reply)).is_err() {
            // The connection is closed, which the reader thread will notice too.
            return;
        }
        has_sent_opening = true;
    }
}
