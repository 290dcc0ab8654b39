use std::{
    io::{self, BufRead, BufReader, Read, Write},
    process::{Child, ExitStatus},
    sync::Arc,
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use rumormill_harness::ClusterError;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tracing::debug;

use crate::{frame::LINE_BYTES_MAX, spawn, upload::OwnExecutable};

/// The time in which a process must end after SIGTERM.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval at which the coordinator checks whether the process has ended.
const EXIT_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// The coordinator shows at most this much of a host's standard error.
const LOG_BYTES_MAX: u64 = 16 << 20;

/// The way to start one agent.
pub struct AgentStart {
    /// Name of the agent's host for messages.
    pub name: String,
    /// Whether the start is a login over ssh. Only few of them run at a time, and a failed one is repeated.
    pub is_login: bool,
    /// Starts the agent.
    pub start: Box<dyn FnMut() -> anyhow::Result<AgentPipe>>,
}

/// The standard input and output of an agent.
pub struct AgentPipe {
    /// The agent's standard input.
    pub input: Box<dyn Write + Send>,
    /// The agent's standard output.
    pub output: Box<dyn Read + Send>,
    /// The process that connects both with the agent. `None` if the agent runs in this process.
    pub process: Option<AgentProcess>,
}

/// The process that starts an agent, such as `ssh`. It ends with this value.
pub struct AgentProcess {
    child: Child,
    /// Name of the agent's host.
    host: String,
    /// Passes on the lines of its standard error, and returns the last one.
    log: Option<JoinHandle<String>>,
    /// The program that the host can ask for before the agent starts.
    pub(crate) program: Option<Arc<OwnExecutable>>,
}

impl AgentProcess {
    /// `log` receives each line that the process or its agent prints to standard error, with the name of the host.
    pub(crate) fn new(
        mut child: Child,
        name: String,
        program: Option<Arc<OwnExecutable>>,
        log: fn(&str),
    ) -> Result<Self, ClusterError> {
        let errors = child.stderr.take().expect("it is piped");
        let mut process = Self { child, host: name.clone(), log: None, program };
        process.log = Some(spawn(move || pass_on(errors, |line| log(&format!("{name}: {line}"))))?);
        Ok(process)
    }

    /// Ends the process, and returns the last line of its standard error. That can say why the agent has failed.
    pub(crate) fn finish(&mut self) -> String {
        self.terminate();
        let log = self.log.take();
        let begun = Instant::now();
        while self.poll_exit().is_none() || log.as_ref().is_some_and(|log| !log.is_finished()) {
            if begun.elapsed() > END_TIMEOUT {
                debug!(host = self.host, "killing a process that does not end");
                kill_group(&mut self.child);
                return String::new();
            }
            thread::sleep(EXIT_CHECK_INTERVAL);
        }
        debug!(host = self.host, status = ?self.child.try_wait(), "the process of an agent has ended");
        log.and_then(|log| log.join().ok()).unwrap_or_default()
    }

    /// The exit status, if the process has ended.
    pub(crate) fn poll_exit(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Tells the process to end. `srun` then releases its nodes.
    pub(crate) fn terminate(&mut self) {
        if self.poll_exit().is_none() {
            // This fails if the process has just ended.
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
    // Both fail if the processes have just ended.
    let _ = kill_process_group(Pid::from_child(child), Signal::KILL);
    let _ = child.wait();
}

/// Passes on the beginning of each line, up to a limit, and reads the stream to its end. Returns the last line.
fn pass_on(mut stream: impl Read, log: impl Fn(&str)) -> String {
    let mut shown = BufReader::new(stream.by_ref().take(LOG_BYTES_MAX));
    let mut last = String::new();
    let mut line = Vec::new();
    while let Ok(1..) = shown.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line) {
        // ssh ends its lines with a carriage return, which must not get into the log.
        String::from_utf8_lossy(&line).trim_end().clone_into(&mut last);
        log(&last);
        if !line.ends_with(b"\n") && shown.skip_until(b'\n').is_err() {
            break;
        }
        line.clear();
    }
    if let Ok(bytes @ 1..) = io::copy(&mut stream, &mut io::sink()) {
        log(&format!("{bytes} further bytes are not shown"));
    }
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_without_end_is_cut() {
        let last = pass_on(io::repeat(b'x').take(400_000_000), |line| assert!(line.len() <= 4_096));
        assert_eq!(last.len(), 4_096);
    }
}
