//! Validates the recording passed to `--trace`, and prepares it for replay.
//!
//! The file is read once: `rows` splits it into cells, `event` parses them, and the events go to a temporary
//! file, the `spool`. `window` then selects the part to replay, and `history` folds what came before it into an
//! initial state. `cluster` checks each selected event against the earlier ones and builds the outline.

mod cluster;
mod event;
mod history;
mod rows;
mod spool;
#[cfg(test)]
mod tests;
mod window;

use std::{
    fs::File,
    io::{self, BufReader, Read},
    path::Path,
    time::Duration,
};

use ring::digest::{Context, SHA256};
use rumormill_protocol::units;
use rumormill_scenario::{Trace, TraceWindow};

use self::{
    event::{Clock, Event, Operation},
    rows::Rows,
    spool::{Source, Spool},
};
use crate::file::{Hashing, decompress, hex};

/// Why a trace can't be replayed.
#[derive(Debug, thiserror::Error)]
pub enum TraceError {
    /// The file can't be opened, or the temporary file can't be written.
    #[error("{0}\nhint: check the path, and that the temporary directory has room for a compressed copy")]
    Io(#[from] io::Error),
    /// The file has no events.
    #[error("no events found\nhint: expected JSON Lines, or CSV with a header")]
    Empty,
    /// A run can't last that long. The busiest minute begins this many seconds into the trace.
    #[error(
        "it lasts more than a day, which is the limit for a run\n\
         hint: choose a part of it, such as the busiest: `--from {0}s --duration 2m`"
    )]
    TooLong(u64),
    /// Nothing happens in the window. The number is the same as in [`Self::TooLong`].
    #[error("the chosen part has no events\nhint: the busiest part begins at `--from {0}s`")]
    NoEvents(u64),
    /// The trace has writes, but the window has neither writes nor state.
    #[error("the chosen part has no writes and no state\nhint: change `--from` or raise `--duration`")]
    EmptyWindow,
    /// A row is invalid. Lines count from 1.
    #[error("line {0}: {1}")]
    AtLine(u64, BadRow),
}

/// What is wrong with a row.
#[derive(Debug, thiserror::Error)]
#[error("{problem}\nhint: {hint}")]
pub struct BadRow {
    problem: String,
    hint: &'static str,
}

impl BadRow {
    fn new(problem: impl ToString, hint: &'static str) -> Self {
        Self { problem: problem.to_string(), hint }
    }

    fn node_is_down(name: &str) -> Self {
        Self::new(format!("node {name:?} is down"), "add a join first, or merge its overlapping outages")
    }
}

fn check_limit(count: usize, max: usize, what: &str) -> Result<(), BadRow> {
    if count > max {
        let problem = format!("more than {} {what}", units::count(max as u64));
        return Err(BadRow::new(
            problem,
            "choose a smaller part with `--from` and `--duration`, or filter the trace",
        ));
    }
    Ok(())
}

/// All events of a file, which are well-formed and in order.
struct Recording {
    events: Source<Event>,
    /// Whether it has an initial state or any other write.
    is_workload: bool,
    has_snapshot: bool,
    /// Where time zero is. Membership events alone are a fault schedule, which keeps its offsets.
    origin: Duration,
    last_event_at: Duration,
}

/// Reads JSON Lines or CSV, and keeps what the `window` needs. Memory grows with the number of nodes and keys, but
/// not with that of writes.
///
/// # Errors
/// If the file is unreadable, or the part in the window is missing, contradicts itself or exceeds a limit.
pub fn read_trace(path: &Path, window: TraceWindow) -> Result<Trace, TraceError> {
    read(File::open(path)?, window)
}

fn read(file: impl Read, window: TraceWindow) -> Result<Trace, TraceError> {
    let mut hash = Context::new(&SHA256);
    let recording = parse(Hashing { file, hash: &mut hash })?;
    let (outline, writes) = window::select(&recording, window)?;
    Ok(Trace::new(hex(hash), outline, writes))
}

fn parse(file: impl Read) -> Result<Recording, TraceError> {
    let mut rows = Rows::new(BufReader::new(decompress(file)?));
    let mut clock = Clock::default();
    let mut spool = Spool::new()?;
    let mut has_writes = false;

    while let Some(row) = rows.read().transpose() {
        let event = row.and_then(|row| Event::parse(row, rows.line, &mut clock));
        let event = event.map_err(|error| TraceError::AtLine(rows.line, error))?;
        has_writes |= event.at.is_some() && matches!(event.operation, Operation::Write(..));
        spool.push(&event)?;
    }

    let events = spool.finish()?;
    let has_snapshot = events().next().ok_or(TraceError::Empty)?.at.is_none();
    let origin = if has_writes { clock.first_offset() } else { Duration::ZERO };
    let is_workload = has_snapshot || has_writes;
    Ok(Recording { events, is_workload, has_snapshot, origin, last_event_at: clock.latest })
}
