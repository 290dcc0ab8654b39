//! The coordinator's control connection to one agent.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed},
        mpsc::{self, Receiver, RecvTimeoutError, Sender, SyncSender},
    },
    thread,
    time::{Duration, Instant},
};

use parking_lot::{Mutex, MutexGuard};
use rumormill_coordinator::MAX_OUTAGE;
use rumormill_protocol::Error;
use tracing::debug;

use super::{FleetSpec, WaitPolicy};
use crate::{
    AgentPipe,
    clock::OffsetEstimator,
    frame,
    last_input::LastInput,
    message::{AgentRequest, Reply},
    pipe::AgentProcess,
    spawn,
    upload::{OwnExecutable, UploadProgress},
};

/// Number of rapid pings that produce the initial clock estimate.
pub(super) const FIRST_PINGS: usize = 30;
pub(super) const FIRST_PING_INTERVAL: Duration = Duration::from_millis(10);
const PING_INTERVAL: Duration = Duration::from_millis(250);

/// How often blocked threads recheck the connection.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Capacity of the reply queue, enough for several minutes of reports.
const MAX_REPLIES: usize = 4_096;

/// The reader pauses above this many queued bytes, which applies backpressure to the agent.
const MAX_WAITING_BYTES: usize = 8 << 20;

/// Base size limit of an encoded reply. Decoding can take 30 times as much memory.
const REPLY_BYTES: usize = 4 << 20;
const REPLY_BYTES_PER_NODE: usize = 16 << 10;

const MAX_PONG_BYTES: usize = 32;

pub(super) const RESPONSE_TIMEOUT: Duration = MAX_OUTAGE.saturating_add(Duration::from_secs(30));

/// A connection to an agent, served by a reader thread and a writer thread.
pub(super) struct Connection {
    requests: Sender<AgentRequest>,
    /// The encoded replies, or the reason why the agent is lost.
    replies: Receiver<Result<Vec<u8>, Error>>,
    last_input: LastInput,
    shared: Arc<Shared>,
    reader: thread::JoinHandle<()>,
    process: Option<AgentProcess>,
}

/// State published by the reader thread.
#[derive(Default)]
struct Shared {
    /// Whether the agent has answered.
    is_open: AtomicBool,
    /// Whether the host has sent anything.
    has_output: AtomicBool,
    copy: Mutex<UploadProgress>,
    /// Send time of the latest answered ping.
    answered_ping_ns: AtomicU64,
    waiting_bytes: AtomicUsize,
    clock: Mutex<OffsetEstimator>,
}

impl Connection {
    /// Starts both threads. `epoch` is set when the run begins.
    pub(super) fn open(
        name: String,
        pipe: AgentPipe,
        spec: &FleetSpec,
        epoch: &Arc<OnceLock<Instant>>,
    ) -> Result<Self, Error> {
        let AgentPipe { input, output, process } = pipe;
        let last_input = LastInput::now();
        let shared = Arc::new(Shared::default());
        let (requests, outbox) = mpsc::channel();
        let (inbox, replies) = mpsc::sync_channel(MAX_REPLIES);

        let reader = AgentReader {
            name,
            version: spec.version.clone(),
            program: process.as_ref().and_then(|process| process.program.clone()),
            log: spec.log,
            reply_bytes_max: REPLY_BYTES + REPLY_BYTES_PER_NODE * spec.nodes,
            epoch: epoch.clone(),
            shared: shared.clone(),
        };

        let output = last_input.watch(output);
        let reader = spawn(move || {
            if let Err(why) = reader.receive(input, output, outbox, &inbox) {
                // This only fails if the cluster is gone, in which case the error is moot.
                let _ = inbox.send(Err(why));
            }
        })?;

        Ok(Self { requests, replies, last_input, shared, reader, process })
    }

    /// Sends a request. Failures surface when reading the reply.
    pub(super) fn send_request(&self, request: AgentRequest) {
        let _ = self.requests.send(request);
    }

    /// Waits for the next reply, up to the response timeout.
    pub(super) fn read_reply(&self, wait_policy: &WaitPolicy) -> Result<Reply, Error> {
        let begun = Instant::now();
        while begun.elapsed() <= wait_policy.response_timeout() {
            if let Some(reply) = self.next_reply(CHECK_INTERVAL, wait_policy)? {
                return Ok(reply);
            }
        }
        Err(Error::failed("the agent did not respond"))
    }

    /// Waits up to `wait` for a reply. Fails if the agent is lost.
    pub(super) fn next_reply(
        &self,
        wait: Duration,
        wait_policy: &WaitPolicy,
    ) -> Result<Option<Reply>, Error> {
        match self.replies.recv_timeout(wait) {
            Ok(reply) => {
                let bytes = reply?;
                self.shared.waiting_bytes.fetch_sub(bytes.len(), Relaxed);
                match frame::decode(&bytes)? {
                    Reply::Failed(why) => Err(why),
                    reply => Ok(Some(reply)),
                }
            }
            Err(RecvTimeoutError::Timeout) if self.is_silent(wait_policy) => Err(Error::failed(format!(
                "the agent has been silent for {:.0} s",
                self.last_input.silence().as_secs_f64()
            ))),
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => Err(Error::failed("connection closed")),
        }
    }

    /// Whether an established connection has exceeded its idle timeout.
    pub(super) fn is_silent(&self, wait_policy: &WaitPolicy) -> bool {
        self.is_open() && self.last_input.silence() > wait_policy.idle_timeout()
    }

    /// Tells the agent to exit and closes its stdin.
    pub(super) fn end(&mut self) {
        self.send_request(AgentRequest::End);
        // Dropping the last sender stops the writer thread.
        self.requests = mpsc::channel().0;
    }

    /// Terminates the launcher process, such as `ssh`.
    pub(super) fn disconnect(&mut self) {
        if let Some(process) = &mut self.process {
            process.terminate();
        }
    }

    /// Returns whether the agent is still shutting down. Can consume one of its replies.
    pub(super) fn poll_running(&mut self, wait_policy: &WaitPolicy) -> bool {
        let has_ended = match &mut self.process {
            Some(process) => process.poll_exit().is_some(),
            None => self.next_reply(Duration::ZERO, wait_policy).is_err(),
        };
        !has_ended && !self.is_silent(wait_policy)
    }

    /// Whether the agent has answered.
    pub(super) fn is_open(&self) -> bool {
        self.shared.is_open.load(Relaxed)
    }

    /// Whether the host has sent anything, which implies that the login succeeded.
    pub(super) fn has_output(&self) -> bool {
        self.shared.has_output.load(Relaxed)
    }

    pub(super) fn upload_progress(&self) -> UploadProgress {
        *self.shared.copy.lock()
    }

    /// Whether the ping sent at `sent_ns` is unanswered and still worth waiting for.
    pub(super) fn awaits_pong(&self, sent_ns: u64, wait_policy: &WaitPolicy) -> bool {
        self.shared.answered_ping_ns.load(Relaxed) < sent_ns
            && !self.reader.is_finished()
            && !self.is_silent(wait_policy)
    }

    /// Stops the launcher process and returns its last stderr lines that are not hints.
    pub(super) fn finish_process(&mut self) -> Vec<String> {
        self.process.as_mut().map(AgentProcess::finish).unwrap_or_default()
    }

    /// Kills the launcher process if it waits for the terminal before the agent has answered, and returns whether
    /// it did.
    pub(super) fn kill_if_prompting(&mut self) -> bool {
        !self.is_open() && self.process.as_mut().is_some_and(AgentProcess::kill_if_prompting)
    }

    /// The estimator for the agent's clock offset from the coordinator.
    pub(super) fn clock(&self) -> MutexGuard<'_, OffsetEstimator> {
        self.shared.clock.lock()
    }
}

/// Writes requests, interleaved with pings.
fn send(
    mut input: impl Write,
    requests: &Receiver<AgentRequest>,
    epoch: &OnceLock<Instant>,
) -> io::Result<()> {
    let mut pings = 0;
    let mut next_ping = Instant::now();
    loop {
        // Pings go first so that a stream of actions can't starve them.
        if Instant::now() >= next_ping {
            let sent_ns = epoch.get().map(|epoch| epoch.elapsed().as_nanos() as u64);
            frame::write(&mut input, &AgentRequest::Ping(sent_ns))?;
            if sent_ns.is_some() {
                pings += 1;
            }
            let is_first = (1..FIRST_PINGS).contains(&pings);
            next_ping = Instant::now() + if is_first { FIRST_PING_INTERVAL } else { PING_INTERVAL };
        }

        match requests.recv_timeout(next_ping.saturating_duration_since(Instant::now())) {
            Ok(request) => frame::write(&mut input, &request)?,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
    }
}

/// Reads an agent's messages.
struct AgentReader {
    name: String,
    version: String,
    /// The executable to upload if the host requests it.
    program: Option<Arc<OwnExecutable>>,
    log: fn(&str),
    reply_bytes_max: usize,
    epoch: Arc<OnceLock<Instant>>,
    shared: Arc<Shared>,
}

impl AgentReader {
    /// Uploads the executable if needed, starts the writer thread, and reads replies.
    ///
    /// Returns `Ok` once the cluster is dropped, and an error if the connection fails first.
    fn receive(
        &self,
        mut input: Box<dyn Write + Send>,
        output: impl Read,
        requests: Receiver<AgentRequest>,
        replies: &SyncSender<Result<Vec<u8>, Error>>,
    ) -> Result<(), Error> {
        let mut output = BufReader::new(output);
        let log = |line: &str| (self.log)(&format!("{}: {line}", self.name));
        if let Some(program) = &self.program {
            self.await_output(&mut output)?;
            program.deliver(&mut input, &mut output, log, |copy| *self.shared.copy.lock() = copy)?;
        }

        let epoch = self.epoch.clone();
        // A write error can be ignored, because the reader will fail too and report it.
        spawn(move || drop(send(input, &requests, &epoch)))?;

        self.await_output(&mut output)?;
        let version = frame::read_greeting(&mut output, log)?;
        debug!(host = self.name, version, "agent connected");
        if version != self.version {
            return Err(Error::failed(format!(
                "the agent is {version}, but the coordinator is {}",
                self.version
            ))
            .hint("use the same build on all hosts"));
        }

        loop {
            let bytes = frame::read_bytes(&mut output, self.reply_bytes_max)?;
            // Handle pongs here, so that queueing delay doesn't inflate the measured RTT.
            if bytes.len() <= MAX_PONG_BYTES
                && let Reply::Pong { sent_ns, clock_ns } = frame::decode(&bytes)?
            {
                self.record_pong(sent_ns, clock_ns);
                continue;
            }

            self.shared.waiting_bytes.fetch_add(bytes.len(), Relaxed);
            if replies.send(Ok(bytes)).is_err() {
                return Ok(());
            }

            // Apply backpressure, unless the `Connection` has been dropped.
            while self.shared.waiting_bytes.load(Relaxed) > MAX_WAITING_BYTES
                && Arc::strong_count(&self.shared) > 1
            {
                thread::sleep(CHECK_INTERVAL);
            }
        }
    }

    fn await_output(&self, output: &mut impl BufRead) -> io::Result<()> {
        self.shared.has_output.fetch_or(!output.fill_buf()?.is_empty(), Relaxed);
        Ok(())
    }

    fn record_pong(&self, sent_ns: Option<u64>, clock_ns: u64) {
        self.shared.is_open.store(true, Relaxed);
        if let Some((sent_ns, epoch)) = sent_ns.zip(self.epoch.get()) {
            let received_ns = epoch.elapsed().as_nanos() as u64;
            self.shared.clock.lock().add(sent_ns, clock_ns, received_ns);
            self.shared.answered_ping_ns.fetch_max(sent_ns, Relaxed);
        }
    }
}

pub(super) fn invalid_response() -> Error {
    Error::failed("invalid response")
}
