//! An agent's stdio pipes and the child process behind them.
//!
//! An agent is a process that runs some of the nodes on behalf of the coordinator, which controls the run.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    process::{Child, ExitStatus},
    sync::Arc,
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use rumormill_protocol::Error;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, kill_process_group, waitid};
use tracing::debug;

use crate::{frame::MAX_LINE_BYTES, spawn, upload::OwnExecutable};

/// Grace period between SIGTERM and SIGKILL.
const END_TIMEOUT: Duration = Duration::from_secs(5);

const EXIT_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// The coordinator shows at most this much of a host's standard error.
const MAX_LOG_BYTES: u64 = 16 << 20;

/// How many lines of it are kept to explain a failure.
const LAST_LINES: usize = 8;

/// How to start one agent.
pub struct AgentSpawner {
    /// Name of the agent's host for messages.
    pub name: String,
    /// Whether starting involves an ssh login. Logins are throttled and retried.
    pub uses_ssh_login: bool,
    /// Starts the agent.
    pub start: Box<dyn FnMut() -> Result<AgentPipe, Error>>,
}

/// The standard input and output of an agent.
pub struct AgentPipe {
    /// The agent's standard input.
    pub input: Box<dyn Write + Send>,
    /// The agent's standard output.
    pub output: Box<dyn Read + Send>,
    /// The process behind the pipes, or `None` if the agent runs in this process.
    pub process: Option<AgentProcess>,
}

/// A launcher process such as `ssh`, terminated on drop.
pub struct AgentProcess {
    child: Child,
    /// Name of the agent's host.
    host: String,
    /// The thread running [`forward_stderr`].
    log: Option<JoinHandle<Vec<String>>>,
    /// The executable to upload if the host requests it.
    pub(crate) program: Option<Arc<OwnExecutable>>,
}

impl AgentProcess {
    /// Forwards the child's stderr to `log`, prefixing each line with the host name.
    pub(crate) fn new(
        mut child: Child,
        name: String,
        program: Option<Arc<OwnExecutable>>,
        log: fn(&str),
    ) -> Result<Self, Error> {
        let errors = child.stderr.take().expect("stdio was configured as piped");
        let mut process = Self { child, host: name.clone(), log: None, program };
        process.log = Some(spawn(move || forward_stderr(errors, |line| log(&format!("{name}: {line}"))))?);
        Ok(process)
    }

    /// Stops the process and returns its last stderr lines that are not hints, which usually explain a
    /// failure.
    pub(crate) fn finish(&mut self) -> Vec<String> {
        self.terminate();

        let log = self.log.take();
        let begun = Instant::now();
        while self.poll_exit().is_none() || log.as_ref().is_some_and(|log| !log.is_finished()) {
            if begun.elapsed() > END_TIMEOUT {
                debug!(host = self.host, "killing an agent process that ignored SIGTERM");
                kill_group(&mut self.child);
                return Vec::new();
            }
            thread::sleep(EXIT_CHECK_INTERVAL);
        }

        debug!(host = self.host, status = ?self.child.try_wait(), "agent process exited");
        log.and_then(|log| log.join().ok()).unwrap_or_default()
    }

    /// Kills the process with its children if one of them waits for the terminal, and returns whether it did. The
    /// kernel stops the whole group for that, because it runs in the background.
    pub(crate) fn kill_if_prompting(&mut self) -> bool {
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG;
        let status = waitid(WaitId::Pid(Pid::from_child(&self.child)), options).ok().flatten();
        let signal = status.and_then(|status| status.stopping_signal());
        let is_prompting = [Signal::TTIN, Signal::TTOU].iter().any(|own| Some(own.as_raw()) == signal);
        if is_prompting {
            kill_group(&mut self.child);
        }
        is_prompting
    }

    /// Returns the exit status if the process has exited.
    pub(crate) fn poll_exit(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Sends SIGTERM, which gives `srun` a chance to release its nodes.
    pub(crate) fn terminate(&mut self) {
        if self.poll_exit().is_none() {
            // The process may have just exited.
            let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        }
    }
}

impl Drop for AgentProcess {
    fn drop(&mut self) {
        self.finish();
    }
}

/// Kills a child that has its own process group, with all its children.
pub(crate) fn kill_group(child: &mut Child) {
    // The processes may have just exited.
    let _ = kill_process_group(Pid::from_child(child), Signal::KILL);
    let _ = child.wait();
}

/// Reads `stream` to EOF and logs its lines, truncating long lines and excessive output.
///
/// Returns the last lines that are not hints, because a failing agent prints its hints after the error.
fn forward_stderr(mut stream: impl Read, log: impl Fn(&str)) -> Vec<String> {
    let mut shown = BufReader::new(stream.by_ref().take(MAX_LOG_BYTES));
    let mut last = Vec::new();
    let mut line = Vec::new();
    while let Ok(1..) = shown.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line) {
        // Trim the carriage return that ssh appends.
        let text = String::from_utf8_lossy(&line);
        let text = text.trim_end();
        log(text);

        // The label may be wrapped in color codes.
        let is_hint = text.split_whitespace().next().is_some_and(|label| label.contains("hint:"));
        if !is_hint && !text.is_empty() {
            last.push(text.to_owned());
            last.drain(..last.len().saturating_sub(LAST_LINES));
        }

        if !line.ends_with(b"\n") && shown.skip_until(b'\n').is_err() {
            break;
        }
        line.clear();
    }

    if let Ok(bytes @ 1..) = io::copy(&mut stream, &mut io::sink()) {
        log(&format!("{bytes} more bytes omitted"));
    }
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_line_is_truncated() {
        let last = forward_stderr(io::repeat(b'x').take(4_000_000), |line| assert!(line.len() <= 4_096));
        assert_eq!(last, ["x".repeat(4_096)]);
    }

    #[test]
    fn the_error_is_returned_rather_than_its_hints() {
        for stderr in ["banner\nerror: a\n", "banner\r\nerror: a\r\nhint: b\r\nhint: c\r\n"] {
            assert_eq!(forward_stderr(stderr.as_bytes(), |_| ()), ["banner", "error: a"]);
        }
    }
}
