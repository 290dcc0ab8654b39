//! Processes in the namespaces of nodes.

use std::{
    collections::BTreeSet,
    io::{self, PipeReader, Read, Write, pipe},
    net::{Ipv4Addr, TcpStream},
    path::Path,
    process::{Child, Command, ExitStatus, Stdio},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use nix::{
    errno::Errno,
    sys::{
        prctl::set_timerslack,
        signal::{Signal, killpg},
    },
    unistd::Pid,
};
use tracing::{debug, trace};

use crate::{host::VirtualHost, sandbox::ROLE};

/// How long a program may take to answer on a TCP connection.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest answer, in bytes.
const ANSWER_BYTES_MAX: u64 = 16 << 20;

/// The size of the buffer for the first part of an answer.
const FIRST_READ_BYTES: usize = 64 * 1_024;

/// An answer is complete if the program sends nothing more for this time.
const END_OF_ANSWER_PAUSE: Duration = Duration::from_millis(20);

/// How late the kernel may wake a program that sleeps. The runtime of Go programs wakes every 20 µs while
/// it waits for a core. With the kernel's default of 50 µs, hundreds of programs then use most of the CPU time
/// for these wake-ups.
const TIMER_SLACK: Duration = Duration::from_millis(2);

/// The process groups of all nodes that run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Groups(Arc<Mutex<BTreeSet<i32>>>);

impl Groups {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<i32>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Kills all processes of these groups.
    pub(crate) fn kill(&self) {
        for &group in self.lock().iter() {
            signal_group(group, Signal::SIGKILL);
        }
    }
}

/// The process of a node, and all its child processes.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    groups: Groups,
}

impl Process {
    /// Starts a program in the namespaces of a node. Returns its output, including standard error.
    pub(crate) fn start(
        host: &VirtualHost,
        directory: &Path,
        environment: &[(String, String)],
        line: &str,
        groups: &Groups,
    ) -> io::Result<(Self, PipeReader)> {
        let (output, input) = pipe()?;
        let mut command = shell(line, directory, environment);
        command.stdout(input.try_clone()?).stderr(input);
        // The child inherits the timer slack of the thread that spawns it, so set it there.
        let child = host.run_inside(|| {
            set_timerslack(TIMER_SLACK.as_nanos() as u64)?;
            command.spawn()
        })?;
        debug!(node = host.name, pid = child.id(), "started {line}");
        groups.lock().insert(child.id().cast_signed());
        Ok((Self { child, groups: groups.clone() }, output))
    }

    /// Sends a signal to the process and all its child processes.
    pub(crate) fn send(&self, signal: Signal) {
        signal_group(self.child.id().cast_signed(), signal);
    }

    /// The exit status. `None` if the process still runs.
    pub(crate) fn poll_exit(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }
}

impl Drop for Process {
    /// Kills the process and all its child processes.
    fn drop(&mut self) {
        let group = self.child.id().cast_signed();
        signal_group(group, Signal::SIGKILL);
        let _ = self.child.wait();
        self.groups.lock().remove(&group);
    }
}

/// Sends a signal to a process group. A group that has already ended is no error.
fn signal_group(group: i32, signal: Signal) {
    let result = killpg(Pid::from_raw(group), signal);
    debug_assert!(matches!(result, Ok(()) | Err(Errno::ESRCH)), "{result:?}");
}

/// Runs a command in the namespaces of a node and returns its output. `tcp PORT TEXT` sends the text to this
/// port of the node instead.
pub(crate) fn run_command(
    host: &VirtualHost,
    directory: &Path,
    environment: &[(String, String)],
    line: &str,
) -> io::Result<String> {
    trace!(node = host.name, "running {line:.200}");
    if let Some((port, text)) = line.strip_prefix("tcp ").and_then(|rest| rest.split_once(' ')) {
        let port = port.parse().map_err(io::Error::other)?;
        return host.run_inside(|| request_over_tcp(port, text));
    }
    let mut command = shell(line, directory, environment);
    let output = host.run_inside(|| command.output())?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        return Ok(printed);
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("{}: {printed}{errors}", output.status)))
}

/// Sends a line to a local port. The answer is complete when the node pauses or closes the connection. It is
/// empty if the node sends nothing.
fn request_over_tcp(port: u16, text: &str) -> io::Result<String> {
    let mut connection = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    connection.set_read_timeout(Some(ANSWER_TIMEOUT))?;
    connection.write_all(format!("{text}\r\n").as_bytes())?;

    let mut answer = vec![0; FIRST_READ_BYTES];
    let length = match connection.read(&mut answer) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => 0,
        length => length?,
    };
    answer.truncate(length);

    connection.set_read_timeout(Some(END_OF_ANSWER_PAUSE))?;
    // Reading usually ends with a timeout.
    let _ = connection.take(ANSWER_BYTES_MAX).read_to_end(&mut answer);
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

/// A command that runs a line in a shell.
pub(crate) fn shell(line: &str, directory: &Path, environment: &[(String, String)]) -> Command {
    let mut command = Command::new("/bin/sh");
    command.arg("-c").arg(line).current_dir(directory).stdin(Stdio::null());
    command.env_remove(ROLE).envs(environment.iter().map(|(name, value)| (name, value)));
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    command
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_command_can_have_several_parts() {
        let output = shell("true; echo done", Path::new("/"), &[]).output().expect("there is a shell");
        assert_eq!(output.stdout, b"done\n");
    }

    /// Takes as long as [`ANSWER_TIMEOUT`].
    #[test]
    fn a_node_that_sends_nothing_has_an_empty_answer() {
        let node = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
        let port = node.local_addr().expect("it is bound").port();
        assert_eq!(request_over_tcp(port, "write").expect("it accepts connections"), "");
    }
}
