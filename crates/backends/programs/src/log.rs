//! Captures, stores and parses program output. Lines are timestamped when they are read from the pipe.
//!
//! A program is an unmodified third-party executable, such as Serf, that runs as a node.

use std::{
    fs::File,
    io::{self, PipeReader, Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
    sync::{Arc, mpsc::Sender},
    thread,
    time::Instant,
};

use rumormill_coordinator::log_name;
use rumormill_protocol::{NodeId, Time, secret::Secrets};

use crate::{
    host::VirtualHost, line_kind::LineKind, pattern::Pattern, priority::raise_priority, recipe::Recipe,
};

/// Longer lines are split.
const MAX_LINE_BYTES: usize = 64 * 1024;
/// Maximum size of a stored log, in bytes.
const MAX_LOG_BYTES: u64 = 256 * 1024 * 1024;
/// How much of a log's tail to quote in an error.
const TAIL_BYTES: u64 = 2_048;
const TAIL_LINES: usize = 5;

/// A line that matches a pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogLine {
    pub(crate) at: Time,
    pub(crate) node: NodeId,
    pub(crate) generation: u32,
    pub(crate) line_kind: LineKind,
    /// The member or the value that the line names.
    pub(crate) subject: String,
}

/// Reads program output and forwards the lines that match a pattern.
#[derive(Clone)]
pub(crate) struct LogReader {
    epoch: Instant,
    patterns: Arc<[(LineKind, Pattern)]>,
    directory: PathBuf,
    /// The program may print them, but they must not be stored.
    pub(crate) secrets: Secrets,
    lines: Sender<LogLine>,
}

impl LogReader {
    /// Creates a reader that stores logs in `directory`.
    pub(crate) fn new(epoch: Instant, recipe: &Recipe, directory: &Path, lines: Sender<LogLine>) -> Self {
        let secrets = Secrets::among(&recipe.node);
        Self { epoch, patterns: recipe.patterns().into(), directory: directory.to_owned(), secrets, lines }
    }

    /// Returns the path of a node's log.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.directory.join(log_name(name))
    }

    /// Opens the log of a node to append lines.
    fn open(&self, name: &str) -> io::Result<File> {
        File::options().create(true).append(true).open(self.file(name))
    }

    /// Appends one of our own messages to a node's log.
    pub(crate) fn append_note(&self, name: &str, text: &str) {
        let text = with_timestamps(Time::ZERO + self.epoch.elapsed(), text);
        // If the disk is full, the log is incomplete, but the run continues.
        let _ = self.open(name).and_then(|mut log| log.write_all(text.as_bytes()));
    }

    /// Spawns a thread that reads a node's output until EOF.
    pub(crate) fn follow(
        &self,
        node: NodeId,
        host: &VirtualHost,
        generation: u32,
        output: PipeReader,
    ) -> io::Result<()> {
        let name = &host.name;
        let ip = host.address.to_string();
        let log = self.open(name)?;

        let patterns = self
            .patterns
            .iter()
            .map(|(line_kind, pattern)| (*line_kind, pattern.for_node(name, &ip)))
            .collect();
        let reader = Self { patterns, ..self.clone() };
        let thread = thread::Builder::new().name(format!("log-{name}"));
        thread.spawn(move || reader.read(node, generation, output, log)).map(drop)
    }

    fn read(&self, node: NodeId, generation: u32, mut output: PipeReader, mut log: File) {
        // Keep timestamps accurate even when the programs saturate the CPU.
        raise_priority();

        let mut buffer = vec![0; MAX_LINE_BYTES];
        let mut pending = Vec::new();
        let mut stored_bytes = 0;
        loop {
            let length = output.read(&mut buffer).unwrap_or(0);
            let at = Time::ZERO + self.epoch.elapsed();
            pending.extend_from_slice(&buffer[..length]);

            let complete = pending.iter().rposition(|&byte| byte == b'\n').map_or(0, |end| end + 1);
            let is_last = length == 0;
            let end = if is_last || pending.len() > MAX_LINE_BYTES { pending.len() } else { complete };
            let text = String::from_utf8_lossy(&pending[..end]).into_owned();
            pending.drain(..end);

            for line in text.lines() {
                self.match_line(&LineOrigin { at, node, generation }, line);
            }

            if stored_bytes < MAX_LOG_BYTES {
                let timed = with_timestamps(at, &self.secrets.hide(&text));
                stored_bytes += timed.len() as u64;
                // If the disk is full, the log is incomplete, but the run continues.
                let _ = log.write_all(timed.as_bytes());
            }

            if is_last {
                return;
            }
        }
    }

    fn match_line(&self, &LineOrigin { at, node, generation }: &LineOrigin, line: &str) {
        for (line_kind, pattern) in &*self.patterns {
            if let Some(subject) = pattern.find(line) {
                // Sending fails only if the cluster has been dropped.
                let _ = self.lines.send(LogLine {
                    at,
                    node,
                    generation,
                    line_kind: *line_kind,
                    subject: subject.to_owned(),
                });
            }
        }
    }
}

/// When and where a line was printed.
struct LineOrigin {
    at: Time,
    node: NodeId,
    generation: u32,
}

/// Prefixes each line with the run time in seconds.
fn with_timestamps(at: Time, text: &str) -> String {
    text.lines().map(|line| format!("{:.6} {line}\n", at.seconds())).collect()
}

/// The last lines of a log.
pub(crate) fn tail(path: &Path) -> String {
    let end = last_bytes(path).unwrap_or_default();
    let text = String::from_utf8_lossy(&end);
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
}

fn last_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
    let mut end = Vec::new();
    file.read_to_end(&mut end)?;
    Ok(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_has_no_secrets_and_its_last_line_needs_no_newline() {
        let work_dir = tempfile::tempdir().expect("a temporary directory");
        let (lines, _receiver) = std::sync::mpsc::channel();
        let reader = LogReader {
            epoch: Instant::now(),
            patterns: [].into(),
            directory: work_dir.path().to_owned(),
            secrets: Secrets::among([(&"token".to_owned(), &"hunter2".to_owned())]),
            lines,
        };

        let (output, mut program) = io::pipe().expect("the system has pipes");
        program.write_all(b"ready\ntoken=hunter2\npanic").expect("the pipe has room");
        drop(program);
        let log = File::create(reader.file("n0")).expect("the directory is writable");
        reader.read(NodeId(0), 0, output, log);

        let text = tail(&reader.file("n0"));
        let words: Vec<_> = text.lines().filter_map(|line| line.split(' ').nth(1)).collect();
        assert_eq!(words, ["ready", "token=<redacted>", "panic"]);
    }
}
