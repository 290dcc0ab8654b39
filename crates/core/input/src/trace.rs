//! Validates the recording passed to `--trace`, and prepares it for replay.
//!
//! The file is read once: `rows` splits it into cells, `event` parses them, and the events go to a temporary
//! file, the `Spool`. `window` then selects the part to replay, and `history` folds what came before it into an
//! initial state. `cluster` checks each selected event against the earlier ones and builds the outline.

mod cluster;
mod event;
mod history;
mod rows;

/// Starts a new pass over a finished spool.
type Source<T> = Arc<dyn Fn() -> Box<dyn Iterator<Item = T>> + Send + Sync>;

/// A zstd stream of items, each encoded with postcard and preceded by its length.
///
/// It lives in an unnamed temporary file, so every run replays exactly what was validated, even if the trace came
/// from a pipe or has changed since.
struct Spool<T>(zstd::Encoder<'static, File>, PhantomData<T>);

impl<T: Serialize + DeserializeOwned + 'static> Spool<T> {
    fn new() -> io::Result<Self> {
        Ok(Self(zstd::Encoder::new(tempfile::tempfile()?, 1)?, PhantomData))
    }

    fn push(&mut self, item: &T) -> io::Result<()> {
        let encoded = postcard::to_stdvec(item).map_err(io::Error::other)?;
        self.0.write_all(&encoded.len().to_le_bytes())?;
        self.0.write_all(&encoded)
    }

    fn finish(self) -> io::Result<Source<T>> {
        let file = Arc::new(self.0.finish()?);
        Ok(Arc::new(move || {
            let decoder = zstd::Decoder::new(SharedFile { file: file.clone(), offset: 0 });
            let mut stream = BufReader::new(decoder.expect("zstd accepts its default settings"));
            Box::new(iter::from_fn(move || next(&mut stream).expect("only this process can open the file")))
        }))
    }
}

fn next<T: DeserializeOwned>(stream: &mut impl BufRead) -> io::Result<Option<T>> {
    if stream.fill_buf()?.is_empty() {
        return Ok(None);
    }

    let mut length = [0; size_of::<usize>()];
    stream.read_exact(&mut length)?;
    let mut encoded = vec![0; usize::from_le_bytes(length)];
    stream.read_exact(&mut encoded)?;
    postcard::from_bytes(&encoded).map(Some).map_err(io::Error::other)
}

/// A reader with its own position, so that parallel runs can share the file.
struct SharedFile {
    file: Arc<File>,
    offset: u64,
}

impl Read for SharedFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read_at(buffer, self.offset)?;
        self.offset += length as u64;
        Ok(length)
    }
}

#[cfg(test)]
mod tests;
mod window;

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Read, Write},
    iter,
    marker::PhantomData,
    os::unix::fs::FileExt,
    path::Path,
    sync::Arc,
    time::Duration,
};

use ring::digest::{Context, SHA256};
use rumormill_protocol::{Error, format_count};
use rumormill_scenario::{Trace, TraceWindow};
use serde::{Serialize, de::DeserializeOwned};

use self::{
    event::{Clock, Event, Operation},
    rows::Rows,
};
use crate::file::{Hashing, blame_file, decompress, hex};

fn node_is_down_error(name: &str) -> Error {
    Error::input(format!("node {name:?} is down")).hint("add a join first, or merge its overlapping outages")
}

fn check_limit(count: usize, max: usize, what: &str) -> Result<(), Error> {
    if count > max {
        let problem = format!("more than {} {what}", format_count(max as u64));
        return Err(Error::input(problem)
            .hint("choose a smaller part with `--from` and `--duration`, or filter the trace"));
    }
    Ok(())
}

/// All events of a file, which are well-formed and in order.
struct Recording {
    events: Source<Event>,
    /// Whether it has an initial state or any other write.
    is_workload: bool,
    has_snapshot: bool,
    /// Whether it has writes besides the snapshot.
    has_writes: bool,
    /// Where time zero is. Membership events alone are a fault schedule, which keeps its offsets.
    origin: Duration,
    last_event_at: Duration,
}

/// Reads JSON Lines or CSV, and keeps what the `window` needs. Memory grows with the number of nodes and keys, but
/// not with that of writes.
///
/// # Errors
/// If the file is unreadable, or the part in the window is missing, contradicts itself or exceeds a limit.
pub fn read_trace(path: &Path, window: TraceWindow) -> Result<Trace, Error> {
    let hint = "check the path, and that the temporary directory has room for a compressed copy";
    let trace = File::open(path).map_err(Error::from).and_then(|file| read(file, window));
    trace.map_err(|error| blame_file(error, "failed to read the trace", hint))
}

fn read(file: impl Read, window: TraceWindow) -> Result<Trace, Error> {
    let mut hash = Context::new(&SHA256);
    let recording = parse(Hashing { file, hash: &mut hash })?;
    let (outline, writes) = window::select(&recording, window)?;
    Ok(Trace::new(hex(hash), outline, writes))
}

fn parse(file: impl Read) -> Result<Recording, Error> {
    let mut rows = Rows::new(BufReader::new(decompress(file)?));
    let mut clock = Clock::default();
    let mut spool = Spool::new()?;
    let mut has_writes = false;

    while let Some(row) = rows.read().transpose() {
        let event = row.and_then(|row| Event::parse(row, rows.line, &mut clock));
        let event = event.map_err(|error| error.context(format!("line {}", rows.line)))?;
        has_writes |= event.at.is_some() && matches!(event.operation, Operation::Write(..));
        spool.push(&event)?;
    }

    let events = spool.finish()?;
    let has_snapshot = events()
        .next()
        .ok_or_else(|| Error::input("no events found").hint("expected JSON Lines, or CSV with a header"))?
        .at
        .is_none();
    let origin = if has_writes { clock.first_offset() } else { Duration::ZERO };
    let is_workload = has_snapshot || has_writes;
    Ok(Recording { events, is_workload, has_snapshot, has_writes, origin, last_event_at: clock.latest })
}
