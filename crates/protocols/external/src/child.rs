//! The child process of a library: its pipes, its limits, and its end.

use std::{
    collections::{BTreeSet, VecDeque},
    fmt::{self, Arguments},
    io::{self, BufRead, BufReader, ErrorKind, Read, Write},
    os::{
        fd::AsFd,
        unix::process::{CommandExt, ExitStatusExt},
    },
    process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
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
use tracing::{debug, info};

use crate::InterruptCheck;

/// The longest time in which the process reads its inputs and answers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum length of an answer in bytes.
const ANSWER_BYTES_MAX: usize = 256 << 20;

/// The interval between two checks for an interruption by the user, while the process does not answer.
const INTERRUPT_CHECK_INTERVAL_MS: u8 = 100;

/// The number of bytes on stderr that are kept. The older ones are dropped.
const ERRORS_BYTES_MAX: usize = 64 << 10;

/// The longest wait for the end of stderr and of the process.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of lines on stderr that an error repeats.
const LAST_LINES: usize = 5;

/// Maximum length of a line that an error repeats, in characters.
pub(crate) const QUOTED_CHARS_MAX: usize = 200;

/// The process groups of all libraries that run.
static GROUPS: Mutex<BTreeSet<i32>> = Mutex::new(BTreeSet::new());

fn lock_groups() -> MutexGuard<'static, BTreeSet<i32>> {
    GROUPS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Ends all libraries, for a caller that is about to end without destructors.
pub fn end_all() {
    for group in lock_groups().iter() {
        kill(*group);
    }
}

/// Ends all processes of a group. Those that have ended already are no error.
fn kill(group: i32) {
    let _ = killpg(Pid::from_raw(group), Signal::SIGKILL);
}

/// A process that answers with lines. It has a process group of its own, so Ctrl-C does not reach it.
pub(crate) struct ChildProcess {
    child: Child,
    /// `None` after its end.
    input: Option<ChildStdin>,
    output: BufReader<ChildStdout>,
    /// Inputs that the process has not read.
    unsent: VecDeque<u8>,
    /// The duration and the length of the present answer.
    waited: Duration,
    answer_bytes: usize,
    pub(crate) answer_timeout: Duration,
    interrupted: InterruptCheck,
    /// The last bytes on stderr.
    errors: Arc<Mutex<Vec<u8>>>,
    /// Disconnected as soon as stderr has ended.
    errors_end: Receiver<()>,
}

/// Why a process gives no more lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stopped {
    Ended,
    TooSlow(Duration),
    TooLong,
    Interrupted,
}

impl fmt::Display for Stopped {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ended => out.write_str("has ended"),
            Self::TooSlow(limit) => write!(out, "did not answer within {} s", limit.as_secs()),
            Self::TooLong => write!(out, "gave an answer of more than {} MiB", ANSWER_BYTES_MAX >> 20),
            Self::Interrupted => out.write_str("was interrupted"),
        }
    }
}

impl ChildProcess {
    /// Starts a command in a shell.
    pub(crate) fn start(command: &str, interrupted: InterruptCheck) -> io::Result<Self> {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec {command}")]).process_group(0);
        let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        info!(pid = child.id(), "started the library {command}");
        lock_groups().insert(child.id().cast_signed());
        let input = child.stdin.take();
        let output = child.stdout.take();
        let stderr = child.stderr.take().expect("it is piped");
        let errors = Arc::<Mutex<Vec<u8>>>::default();
        let (ends, errors_end) = channel();
        let kept = Arc::clone(&errors);
        thread::spawn(move || {
            keep_last(stderr, &kept);
            drop(ends);
        });
        Ok(Self {
            child,
            input,
            output: BufReader::new(output.expect("it is piped")),
            unsent: VecDeque::new(),
            waited: Duration::ZERO,
            answer_bytes: 0,
            answer_timeout: ANSWER_TIMEOUT,
            interrupted,
            errors,
            errors_end,
        })
    }

    /// Adds a line to the inputs. The process gets them when [`Self::read_line`] waits for its answer.
    pub(crate) fn queue_line(&mut self, line: Arguments<'_>) {
        // Writing to memory cannot fail.
        let _ = writeln!(self.unsent, "{line}");
    }

    /// Adds the last line before an answer.
    pub(crate) fn ask(&mut self, line: Arguments<'_>) {
        self.queue_line(line);
        self.waited = Duration::ZERO;
        self.answer_bytes = 0;
    }

    /// The next line of the answer, without its end.
    pub(crate) fn read_line(&mut self) -> Result<String, Stopped> {
        let mut line = Vec::new();
        loop {
            if self.output.buffer().is_empty() {
                self.wait()?;
            }
            let buffered = self.output.fill_buf().map_err(|_| Stopped::Ended)?;
            if buffered.is_empty() {
                return Err(Stopped::Ended);
            }
            let end = buffered.iter().position(|byte| *byte == b'\n');
            line.extend_from_slice(&buffered[..end.unwrap_or(buffered.len())]);
            let taken = end.map_or(buffered.len(), |end| end + 1);
            self.output.consume(taken);
            self.answer_bytes += taken;
            if self.answer_bytes > ANSWER_BYTES_MAX {
                return Err(Stopped::TooLong);
            }
            if end.is_some() {
                return Ok(String::from_utf8_lossy(&line).into_owned());
            }
        }
    }

    /// Writes the inputs until the process has written something.
    fn wait(&mut self) -> Result<(), Stopped> {
        loop {
            if (self.interrupted)() {
                return Err(Stopped::Interrupted);
            }
            let Some(input) = &self.input else { return Err(Stopped::Ended) };
            let begun = Instant::now();
            let mut pipes = [
                PollFd::new(self.output.get_ref().as_fd(), PollFlags::POLLIN),
                PollFd::new(input.as_fd(), PollFlags::POLLOUT),
            ];
            // A pipe with room is always ready, so it would end the wait at once.
            let used = if self.unsent.is_empty() { 1 } else { 2 };
            // After a signal, no pipe is ready.
            let _ = poll(&mut pipes[..used], INTERRUPT_CHECK_INTERVAL_MS);
            let has_output = pipes[0].any() != Some(false);
            let has_room = pipes[1].any() != Some(false);
            // If this process was stopped for a while, that time does not count.
            self.waited += begun.elapsed().min(Duration::from_millis(INTERRUPT_CHECK_INTERVAL_MS.into()));
            if self.waited > self.answer_timeout {
                return Err(Stopped::TooSlow(self.answer_timeout));
            }
            if has_output {
                return Ok(());
            }
            if has_room {
                self.send().map_err(|_| Stopped::Ended)?;
            }
        }
    }

    /// Writes as much as a pipe with room takes without blocking.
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

    /// Ends the process, and returns what it has left.
    pub(crate) fn finish(mut self) -> ExitReport {
        self.input = None;
        // Give the process time to write its last errors before it is killed.
        let until = Instant::now() + EXIT_TIMEOUT;
        let _ = self.errors_end.recv_timeout(EXIT_TIMEOUT);
        let status = self.wait_until(until).and_then(describe_failure);
        self.end();
        let errors = self.errors.lock().unwrap_or_else(PoisonError::into_inner);
        let errors = String::from_utf8_lossy(&errors);
        let lines: Vec<_> =
            errors.lines().map(|line| line.chars().take(QUOTED_CHARS_MAX).collect()).collect();
        ExitReport { status, last_lines: lines[lines.len().saturating_sub(LAST_LINES)..].to_vec() }
    }

    /// The status of the process, if it ends by itself until this time. A process can close its pipes a moment before its end.
    fn wait_until(&mut self, until: Instant) -> Option<ExitStatus> {
        loop {
            let status = self.child.try_wait().ok()?;
            if status.is_some() || Instant::now() >= until {
                return status;
            }
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Ends the process, and all processes that it has started.
    fn end(&mut self) {
        let group = self.child.id().cast_signed();
        if lock_groups().remove(&group) {
            debug!(pid = group, "ending a library");
            kill(group);
            let _ = self.child.wait();
        }
    }
}

/// The exit status and the last error output of a process.
#[derive(Default)]
pub(crate) struct ExitReport {
    /// Its signal or exit code, unless it has reported success.
    pub(crate) status: Option<String>,
    /// Its last lines on stderr.
    pub(crate) last_lines: Vec<String>,
}

/// The signal or the exit code of a process, such as `SIGFPE`. `None` after a success.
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
        self.end();
    }
}

/// Keeps the last bytes of a stream until it ends.
fn keep_last(mut stream: impl Read, kept: &Mutex<Vec<u8>>) {
    let mut part = [0; 4_096];
    loop {
        match stream.read(&mut part) {
            Ok(0) => return,
            Ok(length) => {
                let mut kept = kept.lock().unwrap_or_else(PoisonError::into_inner);
                kept.extend_from_slice(&part[..length]);
                let excess = kept.len().saturating_sub(ERRORS_BYTES_MAX);
                kept.drain(..excess);
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(_) => return,
        }
    }
}
