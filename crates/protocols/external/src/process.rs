//! The process that runs all nodes of a library.

use std::{
    collections::VecDeque,
    fmt::Arguments,
    mem,
    sync::{Arc, Mutex, PoisonError},
};

use rumormill_protocol::{DriverFailure, DriverFailureKind, NodeId, Time, Unreported};
use tracing::debug;

use crate::{
    InterruptCheck,
    child::{ChildProcess, ExitReport, QUOTED_CHARS_MAX, Stopped},
    lines::{LibraryLine, NodeOutput, read},
};

/// The version of the line protocol.
const VERSION: u32 = 1;

/// The limit for consecutive answers at one virtual time, without an input between them.
const REPEATS_MAX: usize = 10_000;
/// Each node raises that limit by this number, because a library can answer once for each node that acts.
const REPEATS_PER_NODE: usize = 100;

/// The declarations of a library before its first answer.
#[derive(Clone)]
pub(crate) struct LibraryTraits {
    /// The kinds of data that the nodes never report.
    pub(crate) unreported: Vec<Unreported>,
    /// Whether the nodes report writes that disappear.
    pub(crate) reports_losses: bool,
    /// Whether the process can run the next cluster too.
    is_reusable: bool,
}

/// Processes whose cluster has ended, and that can run another one.
pub(crate) type Idle = Arc<Mutex<Vec<(ChildProcess, LibraryTraits)>>>;

pub(crate) struct LibraryProcess {
    command: Arc<str>,
    idle: Idle,
    /// `None` if it did not start, or has ended.
    child: Option<ChildProcess>,
    nodes: usize,
    pub(crate) now: Time,
    /// Whether the nodes got an input after their last answer.
    has_input: bool,
    /// The number of answers since time went on, or since an input.
    repeats: usize,
    /// For each node, the outputs that the simulator has not fetched.
    pub(crate) outputs: Vec<VecDeque<NodeOutput>>,
    /// Nodes with new outputs since the last call of the simulator.
    pub(crate) woken: Vec<NodeId>,
    pub(crate) declared: LibraryTraits,
    pub(crate) failure: Option<DriverFailure>,
}

impl LibraryProcess {
    /// Starts the command, or takes an idle process. Tells it the size of the cluster and its settings.
    pub(crate) fn start(
        command: &Arc<str>,
        idle: &Idle,
        nodes: usize,
        settings: &[(String, String)],
        interrupted: InterruptCheck,
    ) -> Self {
        let mut declared = LibraryTraits {
            unreported: vec![Unreported::MessageDetails],
            reports_losses: false,
            is_reusable: false,
        };
        let mut failure = None;
        let used = idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let child = match used {
            Some((child, known)) => {
                debug!(nodes, "an idle library runs the next cluster");
                declared = known;
                Some(child)
            }
            None => match ChildProcess::start(command, interrupted) {
                Ok(child) => Some(child),
                Err(error) => {
                    let message = format!("the library \"{command}\" cannot start: {error}");
                    failure =
                        Some(DriverFailure { kind: DriverFailureKind::Unusable, at: Time::ZERO, message });
                    None
                }
            },
        };
        let mut process = Self {
            command: Arc::clone(command),
            idle: Arc::clone(idle),
            child,
            nodes,
            now: Time::ZERO,
            has_input: false,
            repeats: 0,
            outputs: vec![VecDeque::new(); nodes],
            woken: Vec::new(),
            declared,
            failure,
        };
        process.send_line(format_args!("version {VERSION}"));
        process.send_line(format_args!("nodes {nodes}"));
        for (name, value) in settings {
            process.send_line(format_args!("set {name} {value}"));
        }
        process
    }

    /// Sends a line to the process.
    pub(crate) fn send_line(&mut self, line: Arguments<'_>) {
        self.has_input = true;
        if let Some(child) = &mut self.child {
            child.queue_line(line);
        }
    }

    /// Lets the nodes run until `end`, or until one of them says something. After an interruption or a failure, they are silent.
    pub(crate) fn run(&mut self, end: Time) {
        let begun = self.now;
        let had_input = mem::take(&mut self.has_input);
        let Some(child) = &mut self.child else {
            self.now = end;
            return;
        };
        child.ask(format_args!("run {}", end.nanos()));
        loop {
            let line = match child.read_line() {
                Ok(line) => line,
                // The run ends soon, because the harness notices the interruption too.
                Err(Stopped::Interrupted) => return self.child = None,
                Err(why @ Stopped::Ended) => {
                    return self.fail(DriverFailureKind::Crash(None), &why.to_string());
                }
                Err(why @ Stopped::TooSlow(_)) => {
                    return self.fail(DriverFailureKind::Hang, &why.to_string());
                }
                Err(why @ Stopped::TooLong) => {
                    return self.fail(DriverFailureKind::Unusable, &why.to_string());
                }
            };
            match read(&line, self.nodes) {
                Some(LibraryLine::Lacks(unreported)) => self.declared.unreported.push(unreported),
                Some(LibraryLine::ReportsLosses) => self.declared.reports_losses = true,
                Some(LibraryLine::Reusable) => self.declared.is_reusable = true,
                Some(LibraryLine::Node(me, output)) => {
                    self.outputs[me.index()].push_back(output);
                    if self.woken.last() != Some(&me) {
                        self.woken.push(me);
                    }
                }
                Some(LibraryLine::At(at)) if (self.now..=end).contains(&at) => {
                    self.now = at;
                    break;
                }
                Some(LibraryLine::At(at)) => {
                    let now = self.now.nanos();
                    let end = end.nanos();
                    let why = format!("said the time {}, not one from {now} to {end}", at.nanos());
                    return self.fail(DriverFailureKind::Unusable, &why);
                }
                None => {
                    let shown: String = line.chars().take(QUOTED_CHARS_MAX).collect();
                    let why = format!("said a line that has no meaning: {}", shown.escape_debug());
                    return self.fail(DriverFailureKind::Unusable, &why);
                }
            }
        }
        self.repeats = if had_input || self.now > begun { 0 } else { self.repeats + 1 };
        if self.repeats > REPEATS_MAX + REPEATS_PER_NODE * self.nodes {
            let times = self.repeats;
            let now = self.now.nanos();
            let why = format!("does not let time pass: it answered {times} times at the time {now}");
            self.fail(DriverFailureKind::Hang, &why);
        }
    }

    /// Ends the process, and keeps the reason with its last lines. A crash gets the status of the process.
    fn fail(&mut self, mut kind: DriverFailureKind, why: &str) {
        debug!(at = ?self.now, "the library {why}");
        let ExitReport { status, last_lines } =
            self.child.take().map(ChildProcess::finish).unwrap_or_default();
        let mut message = format!("the library \"{}\" {why}", self.command);
        if let (DriverFailureKind::Crash(known), Some(status)) = (&mut kind, status) {
            message += &format!(" ({status})");
            *known = Some(status);
        }
        if !last_lines.is_empty() {
            message += &format!("; its last lines: {}", last_lines.join(" / "));
        }
        self.failure.get_or_insert(DriverFailure { kind, at: self.now, message });
    }
}

impl Drop for LibraryProcess {
    fn drop(&mut self) {
        if let Some(child) = self.child.take()
            && self.declared.is_reusable
        {
            let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
            idle.push((child, self.declared.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// A pipe holds 64 KiB, and the inputs are longer.
    #[test]
    fn a_process_that_reads_nothing_is_ended() {
        let mut process =
            LibraryProcess::start(&"sleep 1000".into(), &Idle::default(), 1, &[], Arc::new(|| false));
        process.child.as_mut().expect("it started").answer_timeout = Duration::from_millis(200);
        process.send_line(format_args!("{}", "x".repeat(1 << 20)));
        process.run(Time(1));
        let failure = process.failure.clone().expect("a failure");
        assert_eq!(failure.kind, DriverFailureKind::Hang);
        assert_eq!(failure.message, "the library \"sleep 1000\" did not answer within 0 s");
    }

    #[test]
    fn an_interruption_ends_the_wait_without_a_failure() {
        let mut process =
            LibraryProcess::start(&"sleep 1000".into(), &Idle::default(), 1, &[], Arc::new(|| true));
        process.run(Time(1));
        assert!(process.child.is_none() && process.failure.is_none());
        process.run(Time(2));
        assert_eq!(process.now, Time(2));
    }
}
