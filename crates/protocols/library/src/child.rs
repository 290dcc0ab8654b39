//! Spawning, pipe I/O and termination of the child process that runs a third-party gossip library.

use std::{
    collections::{BTreeSet, VecDeque},
    fmt::Arguments,
    io::{self, BufRead, BufReader, ErrorKind, Read, Write},
    os::{
        fd::AsFd,
        unix::process::{CommandExt, ExitStatusExt},
    },
    process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio},
    sync::{
        Arc,
        mpsc::{Receiver, channel},
    },
    thread,
    time::{Duration, Instant},
};

use nix::{
    libc::PIPE_BUF,
    poll::{PollFd, PollFlags, poll},
    sys::signal::{Signal, killpg},
    unistd::Pid,
};
use parking_lot::Mutex;
use rumormill_protocol::secret::redact_value;
use tracing::{debug, info};

use crate::InterruptCheck;

/// How long the process gets to read its input and respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The same after an interrupt. A responsive library keeps running, so that writes in flight can arrive.
const INTERRUPTED_RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

const MAX_RESPONSE_BYTES: usize = 256 << 20;

/// How often to check for a user interrupt while waiting for a response.
const INTERRUPT_CHECK_INTERVAL_MS: u8 = 100;

/// How much of the end of stderr is retained.
const MAX_STDERR_BYTES: usize = 64 << 10;

/// How long to wait for the process to close stderr and exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Number of stderr lines to quote in an error.
const LAST_LINES: usize = 5;

/// The process groups of all running libraries.
static GROUPS: Mutex<BTreeSet<i32>> = Mutex::new(BTreeSet::new());

/// Kills all library processes. Call this before exiting without running destructors.
pub fn kill_all() {
    for group in GROUPS.lock().iter() {
        kill(*group);
    }
}

/// Kills a process group, if it still exists.
fn kill(group: i32) {
    let _ = killpg(Pid::from_raw(group), Signal::SIGKILL);
}

/// A child process with line-based I/O. It runs in its own process group, so Ctrl-C doesn't reach it.
pub(crate) struct ChildProcess {
    child: Child,
    /// `None` once stdin has been closed.
    input: Option<ChildStdin>,
    output: BufReader<ChildStdout>,
    /// Input that hasn't been written to the pipe yet.
    unsent: VecDeque<u8>,
    /// Time spent waiting for the current response.
    waited: Duration,
    response_bytes: usize,
    pub(crate) response_timeout: Duration,
    interrupted: InterruptCheck,
    stderr_tail: Arc<Mutex<Vec<u8>>>,
    /// Disconnects when stderr reaches EOF.
    stderr_closed: Receiver<()>,
}

/// Why no more lines can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub(crate) enum ReadError {
    #[display("exited unexpectedly")]
    Exited,
    #[display("did not respond within {} s", _0.as_secs())]
    TimedOut(Duration),
    #[display("sent a response larger than {} MiB", MAX_RESPONSE_BYTES >> 20)]
    TooLong,
    #[display("was interrupted")]
    Interrupted,
}

/// The words of a shell command, each with the option that it may be the value of.
pub(crate) fn arguments(command: &str) -> Vec<(String, String)> {
    let words = shlex::split(command).unwrap_or_else(|| vec![command.to_owned()]);
    let mut previous = "";
    let with_options = words.iter().map(|word| {
        let option = std::mem::replace(&mut previous, word);
        let is_value = option.starts_with('-') && !option.contains('=') && !word.starts_with("--");
        (if is_value { option } else { "" }.to_owned(), word.clone())
    });
    with_options.collect()
}

/// A library's command without its credentials.
pub fn redact_command(command: &str) -> String {
    let arguments = arguments(command);
    let words = Vec::from_iter(arguments.iter().map(|(option, word)| redact_value(option, word)));
    if words.iter().eq(arguments.iter().map(|(_, word)| word)) { command.to_owned() } else { words.join(" ") }
}

impl ChildProcess {
    /// Starts a command in a shell.
    pub(crate) fn start(command: &str, interrupted: InterruptCheck) -> io::Result<Self> {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec {command}")]).process_group(0);
        let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        info!(pid = child.id(), "started the library {}", redact_command(command));
        GROUPS.lock().insert(child.id().cast_signed());

        let input = child.stdin.take();
        let output = child.stdout.take();
        let stderr = child.stderr.take().expect("the child was spawned with pipes");
        let stderr_tail = Arc::<Mutex<Vec<u8>>>::default();
        let (closed_sender, stderr_closed) = channel();
        let tail = Arc::clone(&stderr_tail);
        thread::spawn(move || {
            capture_tail(stderr, &tail);
            drop(closed_sender);
        });

        Ok(Self {
            child,
            input,
            output: BufReader::new(output.expect("the child was spawned with pipes")),
            unsent: VecDeque::new(),
            waited: Duration::ZERO,
            response_bytes: 0,
            response_timeout: RESPONSE_TIMEOUT,
            interrupted,
            stderr_tail,
            stderr_closed,
        })
    }

    pub(crate) fn process_group(&self) -> i32 {
        self.child.id().cast_signed()
    }

    /// Queues a line of input, to be written while [`Self::read_line`] waits for a response.
    pub(crate) fn queue_line(&mut self, line: Arguments<'_>) {
        // Writing to memory cannot fail.
        let _ = writeln!(self.unsent, "{line}");
    }

    /// Queues a line that expects a response, and resets the time and size budgets.
    pub(crate) fn request(&mut self, line: Arguments<'_>) {
        self.queue_line(line);
        self.waited = Duration::ZERO;
        self.response_bytes = 0;
    }

    /// Reads the next response line, without its newline.
    pub(crate) fn read_line(&mut self) -> Result<String, ReadError> {
        let mut line = Vec::new();
        loop {
            if self.output.buffer().is_empty() {
                self.wait()?;
            }
            let buffered = self.output.fill_buf().map_err(|_| ReadError::Exited)?;
            if buffered.is_empty() {
                return Err(ReadError::Exited);
            }

            let end = buffered.iter().position(|byte| *byte == b'\n');
            line.extend_from_slice(&buffered[..end.unwrap_or(buffered.len())]);
            let taken = end.map_or(buffered.len(), |end| end + 1);
            self.output.consume(taken);

            self.response_bytes += taken;
            if self.response_bytes > MAX_RESPONSE_BYTES {
                return Err(ReadError::TooLong);
            }
            if end.is_some() {
                return Ok(String::from_utf8_lossy(&line).into_owned());
            }
        }
    }

    /// Blocks until stdout is readable, writing queued input in the meantime.
    fn wait(&mut self) -> Result<(), ReadError> {
        loop {
            if self.waited >= INTERRUPTED_RESPONSE_TIMEOUT && (self.interrupted)() {
                return Err(ReadError::Interrupted);
            }

            let Some(input) = &self.input else { return Err(ReadError::Exited) };
            let started_at = Instant::now();
            let mut pipes = [
                PollFd::new(self.output.get_ref().as_fd(), PollFlags::POLLIN),
                PollFd::new(input.as_fd(), PollFlags::POLLOUT),
            ];
            // Only poll stdin if there is something to write, or `poll` would return immediately.
            let used = if self.unsent.is_empty() { 1 } else { 2 };
            // Ignore `EINTR`, which just leaves both pipes not ready.
            let _ = poll(&mut pipes[..used], INTERRUPT_CHECK_INTERVAL_MS);
            let has_output = pipes[0].any() != Some(false);
            let is_writable = pipes[1].any() != Some(false);

            // Cap each wait so that time during which we were suspended doesn't count.
            self.waited +=
                started_at.elapsed().min(Duration::from_millis(INTERRUPT_CHECK_INTERVAL_MS.into()));
            if self.waited > self.response_timeout {
                return Err(ReadError::TimedOut(self.response_timeout));
            }

            if has_output {
                return Ok(());
            }
            if is_writable {
                self.send().map_err(|_| ReadError::Exited)?;
            }
        }
    }

    /// Writes up to `PIPE_BUF` bytes, which can't block on a writable pipe.
    fn send(&mut self) -> io::Result<()> {
        let (first, _) = self.unsent.as_slices();
        let Some(input) = &mut self.input else { return Ok(()) };
        match input.write(&first[..first.len().min(PIPE_BUF)]) {
            Ok(written) => drop(self.unsent.drain(..written)),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Shuts the process down, and reports its exit status and last stderr lines.
    pub(crate) fn finish(mut self) -> ExitReport {
        self.input = None;
        // Give the process time to write its last errors before it is killed.
        let until = Instant::now() + EXIT_TIMEOUT;
        let _ = self.stderr_closed.recv_timeout(EXIT_TIMEOUT);
        let status = self.wait_until(until).and_then(describe_failure);
        self.terminate();

        let stderr_tail = self.stderr_tail.lock();
        let stderr_tail = String::from_utf8_lossy(&stderr_tail);
        let lines: Vec<_> = stderr_tail.lines().map(str::to_owned).collect();
        ExitReport { status, last_lines: lines[lines.len().saturating_sub(LAST_LINES)..].to_vec() }
    }

    /// Waits for the process to exit on its own, which may happen shortly after it closes its pipes.
    fn wait_until(&mut self, until: Instant) -> Option<ExitStatus> {
        loop {
            let status = self.child.try_wait().ok()?;
            if status.is_some() || Instant::now() >= until {
                return status;
            }
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Kills the whole process group.
    fn terminate(&mut self) {
        let group = self.process_group();
        if GROUPS.lock().remove(&group) {
            debug!(pid = group, "killing library process");
            kill(group);
            let _ = self.child.wait();
        }
    }
}

/// The exit status and the last error output of a process.
#[derive(Default)]
pub(crate) struct ExitReport {
    /// The signal or exit code, if the process failed.
    pub(crate) status: Option<String>,
    pub(crate) last_lines: Vec<String>,
}

/// Describes a signal (such as `SIGFPE`) or a nonzero exit code.
fn describe_failure(status: ExitStatus) -> Option<String> {
    match status.signal() {
        Some(number) => Some(
            Signal::try_from(number).map_or_else(|_| format!("signal {number}"), |name| name.to_string()),
        ),
        None => status.code().filter(|code| *code != 0).map(|code| format!("exit code {code}")),
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.terminate();
    }
}

/// Reads `stream` to EOF, retaining its last [`MAX_STDERR_BYTES`] bytes.
fn capture_tail(mut stream: impl Read, tail: &Mutex<Vec<u8>>) {
    let mut chunk = [0; 4_096];
    loop {
        match stream.read(&mut chunk) {
            Ok(0) => return,
            Ok(length) => {
                let mut tail = tail.lock();
                tail.extend_from_slice(&chunk[..length]);
                let excess = tail.len().saturating_sub(MAX_STDERR_BYTES);
                tail.drain(..excess);
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(_) => return,
        }
    }
}
