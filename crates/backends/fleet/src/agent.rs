use std::{
    io::{BufReader, Read, Write},
    net::SocketAddr,
    sync::mpsc::{self, Receiver, RecvTimeoutError, Sender},
    time::{Duration, Instant, SystemTime},
};

use rumormill_harness::{Cluster, ClusterError};
use rumormill_local::BoundSockets;
use rumormill_scenario::{Protocols, Scenario};
use thiserror::Error;
use tracing::{debug, info};

use crate::{
    frame,
    last_input::LastInput,
    message::{AgentRequest, Reply, Setup},
    spawn,
};

mod address;
mod hosting;
mod probes;
mod running;
mod server;

pub use address::Interface;
pub use hosting::LocalHosting;

use rumormill_net::tls::real::Authority;
use server::AgentServer;

/// Interval at which an agent checks its connection.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The longest time between two reports of events.
const REPORT_INTERVAL_NS: u64 = 200_000_000;

/// Settings of an agent.
#[derive(Clone, Debug)]
pub struct AgentOptions {
    /// Name, version and commit of this program.
    pub version: String,
    /// The agent ends after this time without any input.
    pub silence_max: Duration,
    /// For tests: the clock of the agent is ahead by this time.
    pub clock_ahead: Duration,
}

/// Starts nodes in an agent's process.
pub trait Hosting {
    /// The protocols that the agent can run.
    fn protocols(&self) -> &Protocols;

    /// Checks that this machine can run the agent's share of the nodes.
    ///
    /// # Errors
    /// If it lacks a resource, with a fix.
    fn check(&self, setup: &Setup, scenario: &Scenario) -> anyhow::Result<()>;

    /// Takes the sockets of the nodes, and returns the addresses of the nodes.
    ///
    /// # Errors
    /// If the protocol is unknown.
    fn prepare(
        &mut self,
        setup: &Setup,
        scenario: &Scenario,
        sockets: BoundSockets,
    ) -> anyhow::Result<Vec<SocketAddr>>;

    /// Starts the nodes as a cluster. Node numbers are those of the whole fleet.
    ///
    /// # Errors
    /// If the nodes were not prepared, or cannot start.
    fn launch(&mut self, launch: Launch) -> anyhow::Result<Box<dyn Cluster>>;
}

/// The data that is needed to start nodes.
pub struct Launch {
    /// Addresses of all nodes of the cluster.
    pub address_book: Vec<SocketAddr>,
    /// Certificate authority of the nodes.
    pub authority: Authority,
}

/// The reason why an agent ends early.
#[derive(Debug, Error)]
pub enum AgentError {
    /// The connection has ended, or the coordinator is silent.
    #[error("the connection to the coordinator was lost")]
    Lost,
    /// The operating system refused a thread.
    #[error(transparent)]
    Start(#[from] ClusterError),
}

/// Runs a share of the nodes for one run, and returns when the run has ended. `input` and `output` are connected with the
/// coordinator.
///
/// # Errors
/// If the connection ends, or if the coordinator is silent for too long.
/// Threads can then still wait for `input` or `output`, so the caller should end the process.
pub fn serve(
    options: &AgentOptions,
    hosting: &mut dyn Hosting,
    input: impl Read + Send + 'static,
    output: impl Write + Send + 'static,
) -> Result<(), AgentError> {
    let clock = AgentClock { base: Instant::now(), began: wall_clock() + options.clock_ahead };
    let last_input = LastInput::now();
    let (requests, inbox) = mpsc::channel();
    let (replies, outbox) = mpsc::channel();
    let input = last_input.listen(input);
    let pongs = replies.clone();
    let version = options.version.clone();
    spawn(move || receive(input, clock, &requests, &pongs))?;
    spawn(move || send(output, &version, &outbox))?;
    info!(version = options.version, "the agent waits for its coordinator");
    let mut agent = AgentServer::new(clock, hosting, replies);
    loop {
        match inbox.recv_timeout(agent.next_due().map_or(CHECK_INTERVAL, |due| due.min(CHECK_INTERVAL))) {
            Ok(AgentRequest::End) => {
                info!("the coordinator has ended the run");
                return Ok(());
            }
            Ok(request) => agent.handle_request(request),
            Err(RecvTimeoutError::Timeout) if last_input.silence() < options.silence_max => {}
            Err(error) => {
                debug!(%error, silence = ?last_input.silence(), "no request arrives");
                return Err(AgentError::Lost);
            }
        }
        agent.handle_timeout();
    }
}

/// The clock of an agent. It starts with the host's wall clock and then advances steadily.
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

/// The time since 1970.
pub(crate) fn wall_clock() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

/// Answers pings, and passes on all other requests, until the connection or the agent ends.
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

/// Sends all replies. Nothing is sent before the first ping, because `kubectl` connects a pod's output only when the pod runs.
fn send(mut output: impl Write, version: &str, replies: &Receiver<Reply>) {
    let mut has_sent_opening = false;
    for reply in replies {
        let opened = if has_sent_opening { Ok(()) } else { frame::open(&mut output, version) };
        if opened.and_then(|()| frame::write(&mut output, &reply)).is_err() {
            // The connection has ended, so the other thread ends as well.
            return;
        }
        has_sent_opening = true;
    }
}
