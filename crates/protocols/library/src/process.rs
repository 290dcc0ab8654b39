//! Drives the child process that runs all nodes of a third-party gossip library in virtual time.
//!
//! See the [crate docs](crate) for the line protocol between it and the simulator.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt::Arguments,
    mem,
    sync::Arc,
};

use parking_lot::{Mutex, MutexGuard};
use rumormill_protocol::{
    Dot, Error, ErrorKind, Key, NodeId, Observations, RuntimeFailure, RuntimeFailureKind, Time,
    secret::Secrets,
};
use tracing::debug;

use crate::{
    InterruptCheck,
    child::{ChildProcess, ExitReport, ReadError, arguments, redact_command},
    lines::{LibraryLine, NodeOutput, parse},
};

/// The version of the line protocol.
const VERSION: u32 = 1;

/// The library is considered hung after this many responses with no new input and no progress in time.
const MAX_STALLED_RESPONSES: usize = 10_000;
/// Extra allowance per node, because a library may respond once for each node that acts.
const STALLED_RESPONSES_PER_NODE: usize = 100;

/// Far more than any library has.
const MAX_SETTINGS_READ: usize = 4_096;

/// Maximum length of a quoted line, in characters.
const MAX_QUOTED_CHARS: usize = 200;

/// Capabilities that a library declares at startup.
#[derive(Clone)]
pub(crate) struct LibraryCapabilities {
    pub(crate) reports: Observations,
    /// Whether the process can be reused for another cluster.
    is_reusable: bool,
    greeting: Greeting,
}

/// The lines that shape the scenario, which a library must therefore print alike in every run.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Greeting {
    pub(crate) keeps_state: bool,
    pub(crate) settings: BTreeSet<String>,
}

/// What a command does with its libraries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Each run gets a new process, so that its CPU time and memory don't depend on earlier runs.
    Measure,
    /// Runs may reuse processes, and so start sooner.
    Test,
    /// Nothing may start, so the adapter is assumed to accept state and any settings.
    Preview,
}

/// A library's adapter, which all of its runs share.
pub(crate) struct Adapter {
    pub(crate) command: String,
    /// `None` only while we ask for it.
    pub(crate) greeting: Option<Greeting>,
    /// Polled while waiting for the library to respond.
    interrupted: InterruptCheck,
    /// The reusable processes whose runs have finished, or `None` if each run gets its own.
    pool: Option<Mutex<Vec<(ChildProcess, LibraryCapabilities)>>>,
}

impl Adapter {
    /// Reads the adapter's declarations from a run without nodes, because they shape the scenario. If that
    /// fails, the first real run reports why.
    pub(crate) fn probe(command: &str, purpose: Purpose, interrupted: &InterruptCheck) -> Self {
        if purpose == Purpose::Preview {
            let greeting = Greeting { keeps_state: true, ..Greeting::default() };
            return Self { greeting: Some(greeting), ..Self::new(command, interrupted) };
        }

        let mut process = LibraryProcess::start(&Self::new(command, interrupted).into(), 1, &[]);
        process.run(Time::ZERO);
        // This also ends the thread that reads its stderr, which would keep us from entering a sandbox.
        process.child.take().map(ChildProcess::finish);

        Self {
            greeting: Some(mem::take(&mut process.capabilities.greeting)),
            pool: (purpose == Purpose::Test).then(Mutex::default),
            ..Self::new(command, interrupted)
        }
    }

    fn new(command: &str, interrupted: &InterruptCheck) -> Self {
        Self { command: command.to_owned(), greeting: None, interrupted: Arc::clone(interrupted), pool: None }
    }

    fn pool(&self) -> Option<MutexGuard<'_, Vec<(ChildProcess, LibraryCapabilities)>>> {
        Some(self.pool.as_ref()?.lock())
    }
}

pub(crate) struct LibraryProcess {
    adapter: Arc<Adapter>,
    /// `None` if the process failed to start or has been stopped.
    child: Option<ChildProcess>,
    nodes: usize,
    secrets: Secrets,
    pub(crate) now: Time,
    /// Whether any input has been sent since the last response.
    has_input: bool,
    /// Number of consecutive responses with no new input and no progress in time.
    stalled_responses: usize,
    /// For each node, the outputs that the simulator has not fetched.
    pub(crate) outputs: Vec<VecDeque<NodeOutput>>,
    /// Nodes that have produced output since the simulator last checked.
    pub(crate) ready_nodes: Vec<NodeId>,
    pub(crate) capabilities: LibraryCapabilities,
    /// The `[node]` keys that the library has looked up, or `None` if it doesn't say.
    pub(crate) settings_read: Option<BTreeSet<String>>,
    pub(crate) checksums: Checksums,
    /// For each node, the size of the last value that it wrote to each key.
    pub(crate) value_bytes: Vec<BTreeMap<Key, usize>>,
    pub(crate) failure: Option<Error>,
}

impl LibraryProcess {
    /// Spawns the command or reuses an idle process, then sends it the cluster size and settings.
    pub(crate) fn start(adapter: &Arc<Adapter>, nodes: usize, settings: &[(String, String)]) -> Self {
        let command = &adapter.command;
        let mut capabilities = LibraryCapabilities {
            reports: Observations::default() - Observations::MESSAGE_DETAILS,
            is_reusable: false,
            greeting: Greeting::default(),
        };
        let mut failure = None;

        let pooled = adapter.pool().and_then(|mut pool| pool.pop());
        let child = match pooled {
            Some((child, declared)) => {
                debug!(nodes, "reusing idle library process");
                capabilities = declared;
                Some(child)
            }
            None => match ChildProcess::start(command, Arc::clone(&adapter.interrupted)) {
                Ok(child) => Some(child),
                Err(error) => {
                    let message = format!("failed to start library `{}`: {error}", redact_command(command));
                    failure = Some(Error::failed(message));
                    None
                }
            },
        };

        let mut process = Self {
            adapter: Arc::clone(adapter),
            child,
            nodes,
            secrets: Secrets::among(
                settings.iter().chain(&arguments(command)).map(|(name, value)| (name, value)),
            ),
            now: Time::ZERO,
            has_input: false,
            stalled_responses: 0,
            outputs: vec![VecDeque::new(); nodes],
            ready_nodes: Vec::new(),
            capabilities,
            settings_read: None,
            checksums: Checksums::default(),
            value_bytes: vec![BTreeMap::new(); nodes],
            failure,
        };

        process.send_line(format_args!("version {VERSION}"));
        process.send_line(format_args!("nodes {nodes}"));
        for (name, value) in settings {
            process.send_line(format_args!("set {name} {value}"));
        }
        process
    }

    pub(crate) fn process_group(&self) -> Option<i32> {
        self.child.as_ref().map(ChildProcess::process_group)
    }

    pub(crate) fn send_line(&mut self, line: Arguments<'_>) {
        self.has_input = true;
        if let Some(child) = &mut self.child {
            child.queue_line(line);
        }
    }

    /// Runs the nodes until `end`, or until one produces output. After an interrupt or a failure, this
    /// only advances the clock.
    pub(crate) fn run(&mut self, end: Time) {
        let started_at = self.now;
        let had_input = mem::take(&mut self.has_input);
        let Some(child) = &mut self.child else {
            self.now = end;
            return;
        };

        child.request(format_args!("run {}", end.nanos()));
        loop {
            let line = match child.read_line() {
                Ok(line) => line,
                // The coordinator sees the interrupt too, and will stop the run.
                Err(ReadError::Interrupted) => return self.child = None,
                Err(why @ ReadError::Exited) => {
                    return self.fail(RuntimeFailureKind::Crash(None), &why.to_string());
                }
                Err(why @ ReadError::TimedOut(_)) => {
                    return self.fail(RuntimeFailureKind::Hang, &why.to_string());
                }
                Err(why @ ReadError::TooLong) => {
                    return self.fail(RuntimeFailureKind::Unusable, &why.to_string());
                }
            };

            match parse(&line, self.nodes) {
                Some(LibraryLine::NotReported(unreported)) => self.capabilities.reports -= unreported,
                Some(LibraryLine::ReportsLostWrites) => {
                    self.capabilities.reports |= Observations::DISAPPEARANCES;
                }
                Some(LibraryLine::Reusable) => self.capabilities.is_reusable = true,
                Some(LibraryLine::KeepsState) => self.capabilities.greeting.keeps_state = true,
                Some(LibraryLine::Settings(names)) => {
                    self.capabilities.greeting.settings.extend(names);
                }
                Some(LibraryLine::Reads(names)) => {
                    let read = self.settings_read.get_or_insert_default();
                    read.extend(names.into_iter().take(MAX_SETTINGS_READ.saturating_sub(read.len())));
                }
                Some(LibraryLine::Node(me, output)) => {
                    self.outputs[me.index()].push_back(output);
                    if self.ready_nodes.last() != Some(&me) {
                        self.ready_nodes.push(me);
                    }
                }
                Some(LibraryLine::CurrentTime(at)) if (self.now..=end).contains(&at) => {
                    self.now = at;
                    break;
                }
                Some(LibraryLine::CurrentTime(at)) => {
                    let now = self.now.nanos();
                    let end = end.nanos();
                    let why = format!("reported time {}, outside the range {now} to {end}", at.nanos());
                    return self.fail(RuntimeFailureKind::Unusable, &why);
                }
                None => {
                    let why = format!("printed an invalid line: `{}`", self.quote(&line).escape_debug());
                    return self.fail(RuntimeFailureKind::Unusable, &why);
                }
            }
        }

        if self.adapter.greeting.as_ref().is_some_and(|probed| *probed != self.capabilities.greeting) {
            let why = "must declare `keeps state` and `settings` at startup, and alike in every run";
            return self.fail(RuntimeFailureKind::Unusable, why);
        }

        self.stalled_responses =
            if had_input || self.now > started_at { 0 } else { self.stalled_responses + 1 };
        if self.stalled_responses > MAX_STALLED_RESPONSES + STALLED_RESPONSES_PER_NODE * self.nodes {
            let times = self.stalled_responses;
            let now = self.now.nanos();
            let why = format!("is stuck: it responded {times} times without advancing past time {now}");
            self.fail(RuntimeFailureKind::Hang, &why);
        }
    }

    /// The part of a line of output that an error may show.
    fn quote(&self, line: &str) -> String {
        self.secrets.hide(line).chars().take(MAX_QUOTED_CHARS).collect()
    }

    /// Stops the process and records the failure, along with its stderr tail and, for a crash, its
    /// status.
    fn fail(&mut self, mut kind: RuntimeFailureKind, why: &str) {
        debug!(at = ?self.now, "the library {why}");
        let ExitReport { status, last_lines } =
            self.child.take().map(ChildProcess::finish).unwrap_or_default();

        let mut message = format!("library `{}` {why}", redact_command(&self.adapter.command));
        if let (RuntimeFailureKind::Crash(exit_status), Some(status)) = (&mut kind, status) {
            message += &format!(" ({status})");
            *exit_status = Some(status);
        }
        if !last_lines.is_empty() {
            let quoted: Vec<_> = last_lines.iter().map(|line| self.quote(line)).collect();
            message += &format!("; stderr: {}", quoted.join(" / "));
        }

        let error = Error::failed(message);
        self.failure.get_or_insert(match kind {
            RuntimeFailureKind::Unusable => {
                error.hint("see docs/reference/line-protocol.md, and send logs to stderr")
            }
            kind => error.with_kind(ErrorKind::Library(RuntimeFailure { kind, at: self.now })),
        });
    }
}

impl Drop for LibraryProcess {
    fn drop(&mut self) {
        if let Some(child) = self.child.take()
            && self.capabilities.is_reusable
            && let Some(mut pool) = self.adapter.pool()
        {
            pool.push((child, self.capabilities.clone()));
        }
    }
}

/// The CRC-32 of each value written in a run, and whether the library's deliveries can be checked.
#[derive(Default)]
pub(crate) struct Checksums {
    written: BTreeMap<Dot, u32>,
    has_checked: bool,
    has_unchecked: bool,
}

impl Checksums {
    pub(crate) fn record_write(&mut self, dot: Dot, value: &[u8]) {
        self.written.insert(dot, crc32fast::hash(value));
    }

    /// Records a delivery. Returns `false` if its checksum is wrong or belongs to a write that nobody issued.
    pub(crate) fn verify(&mut self, dot: Dot, checksum: Option<u32>, is_ordered: bool) -> bool {
        let Some(checksum) = checksum else {
            // An ordered delivery may stand for a superseded write, whose value never arrives.
            self.has_unchecked |= !is_ordered;
            return true;
        };

        self.has_checked = true;
        self.written.get(&dot) == Some(&checksum)
    }

    /// Whether values have arrived, and all of them came with a checksum.
    pub(crate) const fn is_complete(&self) -> bool {
        self.has_checked && !self.has_unchecked
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn sleeper(is_interrupted: bool) -> LibraryProcess {
        let interrupted: InterruptCheck = Arc::new(move || is_interrupted);
        LibraryProcess::start(&Adapter::new("sleep 1000", &interrupted).into(), 1, &[])
    }

    /// The input is larger than the 64 KiB pipe buffer.
    #[test]
    fn a_process_that_never_reads_times_out() {
        let mut process = sleeper(false);
        process.child.as_mut().expect("the process started").response_timeout = Duration::from_millis(200);
        process.send_line(format_args!("{}", "x".repeat(1 << 20)));
        process.run(Time(1));

        let failure = process.failure.clone().expect("a failure");
        assert!(matches!(
            failure.kind,
            ErrorKind::Library(RuntimeFailure { kind: RuntimeFailureKind::Hang, .. })
        ));
        expect_test::expect!["library `sleep 1000` did not respond within 0 s"].assert_eq(&failure.message);
    }

    #[test]
    fn an_interruption_ends_the_wait_without_a_failure() {
        let mut process = sleeper(true);
        process.run(Time(1));
        assert!(process.child.is_none());
        assert!(process.failure.is_none());
        process.run(Time(2));
        assert_eq!(process.now, Time(2));
    }
}
