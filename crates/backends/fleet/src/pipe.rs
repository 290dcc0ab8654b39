use std::{
    io::{BufRead, BufReader, Read, Write},
    process::{Child, ExitStatus},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use rumormill_harness::ClusterError;
use rustix::process::{Pid, Signal, kill_process};
use tracing::debug;

use crate::{delivery::OwnProgram, spawn};

/// The time in which a process must end after SIGTERM.
const END_WITHIN: Duration = Duration::from_secs(5);

/// The standard input and output of an agent.
pub struct AgentPipe {
    /// Name of the agent's host for messages.
    pub name: String,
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
    /// Passes on the lines of its standard error.
    log: Option<JoinHandle<()>>,
    /// The program that the host can ask for before the agent starts.
    pub(crate) program: Option<OwnProgram>,
}

impl AgentProcess {
    /// `log` receives each line that the process or its agent prints to standard error, with the name of the host.
    pub(crate) fn new(
        mut child: Child,
        name: String,
        program: Option<OwnProgram>,
        log: fn(&str),
    ) -> Result<Self, ClusterError> {
        let lines = child.stderr.take().map(BufReader::new);
        let mut process = Self { child, host: name.clone(), log: None, program };
        process.log = Some(spawn(move || {
            for line in lines.into_iter().flat_map(|lines| lines.split(b'\n')).map_while(Result::ok) {
                // ssh ends its lines with a carriage return, which must not get into the log.
                log(&format!("{name}: {}", String::from_utf8_lossy(&line).trim_end()));
            }
        })?);
        Ok(process)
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
        self.terminate();
        let begun = Instant::now();
        // The last lines can say why the agent has failed.
        while self.poll_exit().is_none() || self.log.as_ref().is_some_and(|log| !log.is_finished()) {
            if begun.elapsed() > END_WITHIN {
                debug!(host = self.host, "killing a process that does not end");
                let _ = self.child.kill();
                let _ = self.child.wait();
                return;
            }
            thread::sleep(Duration::from_millis(5));
        }
        if let Some(status) = self.poll_exit() {
            debug!(host = self.host, %status, "the process of an agent has ended");
        }
    }
}
