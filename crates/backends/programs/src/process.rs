//! Runs processes and commands inside a node's namespaces.

use std::{
    collections::BTreeSet,
    io::{self, PipeReader, Read, Write, pipe},
    net::{Ipv4Addr, TcpStream},
    path::Path,
    process::{Child, Command, ExitStatus, Stdio},
    sync::Arc,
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
use parking_lot::Mutex;
use tracing::debug;

use crate::host::VirtualHost;

/// The environment variable that tells a process of the sandbox its role.
pub(crate) const ROLE_ENV_VAR: &str = "RUMORMILL_SANDBOX_ROLE";

/// How long to wait for the first byte of a TCP response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_RESPONSE_BYTES: u64 = 16 << 20;

const FIRST_READ_BYTES: usize = 64 * 1_024;

/// A response is considered complete after this much silence.
const END_OF_RESPONSE_PAUSE: Duration = Duration::from_millis(20);

/// How late the kernel may wake a sleeping program. The Go runtime wakes every 20 µs while waiting for a
/// core, so with the default slack of 50 µs, hundreds of programs spend most of the CPU on wakeups.
const TIMER_SLACK: Duration = Duration::from_millis(2);

/// The process groups of all running nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProcessGroups(Arc<Mutex<BTreeSet<i32>>>);

impl ProcessGroups {
    /// The first process of each group.
    pub(crate) fn leaders(&self) -> Vec<i32> {
        self.0.lock().iter().copied().collect()
    }

    /// Kills all processes of these groups.
    pub(crate) fn kill(&self) {
        for &group in self.0.lock().iter() {
            signal_group(group, Signal::SIGKILL);
        }
    }
}

/// A node's process group, killed on drop.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    groups: ProcessGroups,
}

impl Process {
    /// Starts a program in a node's namespaces and returns a pipe with its stdout and stderr.
    pub(crate) fn start(
        host: &VirtualHost,
        directory: &Path,
        environment: &[(String, String)],
        line: &str,
        groups: &ProcessGroups,
    ) -> io::Result<(Self, PipeReader)> {
        let (output, input) = pipe()?;
        let mut command = shell(line, directory, environment);
        command.stdout(input.try_clone()?).stderr(input);

        // The child inherits the timer slack of the thread that spawns it, so set it there.
        let child = host.run_inside(|| {
            set_timerslack(TIMER_SLACK.as_nanos() as u64)?;
            command.spawn()
        })?;

        debug!(node = host.name, pid = child.id(), "started");
        groups.0.lock().insert(child.id().cast_signed());
        Ok((Self { child, groups: groups.clone() }, output))
    }

    /// Sends a signal to the process and all its child processes.
    pub(crate) fn send(&self, signal: Signal) {
        signal_group(self.child.id().cast_signed(), signal);
    }

    /// Returns the exit status if the process has exited.
    pub(crate) fn poll_exit(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let group = self.child.id().cast_signed();
        signal_group(group, Signal::SIGKILL);
        let _ = self.child.wait();
        self.groups.0.lock().remove(&group);
    }
}

/// Signals a process group, ignoring one that no longer exists.
fn signal_group(group: i32, signal: Signal) {
    let result = killpg(Pid::from_raw(group), signal);
    debug_assert!(matches!(result, Ok(()) | Err(Errno::ESRCH)), "{result:?}");
}

/// Runs a command in the namespaces of a node and returns its output. `tcp PORT TEXT` sends the text to this
/// port of the node instead, and `PUT PORT PATH` sends `body` over HTTP.
pub(crate) fn run_command(
    host: &VirtualHost,
    directory: &Path,
    environment: &[(String, String)],
    line: &str,
    body: &[u8],
) -> io::Result<String> {
    if let Some((port, text)) = line.strip_prefix("tcp ").and_then(|rest| rest.split_once(' ')) {
        let port = port.parse().map_err(io::Error::other)?;
        return host.run_inside(|| request_over_tcp(port, text));
    }
    if let Some((port, path)) = line.strip_prefix("PUT ").and_then(|rest| rest.split_once(' ')) {
        let port = port.parse().map_err(io::Error::other)?;
        return host.run_inside(|| put(port, path, body));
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

/// There is no timeout, because only the response tells whether a paused node has performed the write.
fn put(port: u16, path: &str, body: &[u8]) -> io::Result<String> {
    let head = format!("PUT {path} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n", body.len());
    let mut connection = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    connection.write_all(&[head.as_bytes(), body].concat())?;

    let response = io::read_to_string(connection.take(MAX_RESPONSE_BYTES))?;
    let is_success = response.split(' ').nth(1).is_some_and(|status| status.starts_with('2'));
    if is_success { Ok(response) } else { Err(io::Error::other(response)) }
}

/// Sends a line to a local port. The response is complete when the node pauses or closes the connection. It
/// is empty if the node sends nothing.
fn request_over_tcp(port: u16, text: &str) -> io::Result<String> {
    let mut connection = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    connection.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    connection.write_all(format!("{text}\r\n").as_bytes())?;

    let mut response = vec![0; FIRST_READ_BYTES];
    let length = loop {
        match connection.read(&mut response) {
            // The kernel doesn't restart a read that has a timeout.
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => break 0,
            length => break length?,
        }
    };
    response.truncate(length);

    connection.set_read_timeout(Some(END_OF_RESPONSE_PAUSE))?;
    // Reading usually ends with a timeout.
    let _ = connection.take(MAX_RESPONSE_BYTES).read_to_end(&mut response);
    Ok(String::from_utf8_lossy(&response).into_owned())
}

/// A command that runs a line in a shell.
pub(crate) fn shell(line: &str, directory: &Path, environment: &[(String, String)]) -> Command {
    let mut command = Command::new("/bin/sh");
    command.arg("-c").arg(line).current_dir(directory).stdin(Stdio::null());
    command.envs(std::env::current_exe().map(|path| ("RUMORMILL", path)));
    command.env_remove(ROLE_ENV_VAR).envs(environment.iter().map(|(name, value)| (name, value)));
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    command
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn compound_shell_commands_work() {
        let output = shell("true; echo done", Path::new("/"), &[]).output().expect("shell should start");
        assert_eq!(output.stdout, b"done\n");
    }

    /// Takes as long as [`RESPONSE_TIMEOUT`].
    #[test]
    fn a_silent_node_yields_an_empty_response() {
        let node = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
        let port = node.local_addr().expect("socket should be bound").port();
        assert_eq!(request_over_tcp(port, "write").expect("listener should accept connections"), "");
    }
}
