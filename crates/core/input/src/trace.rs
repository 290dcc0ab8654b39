//! Validates the recording passed to `--trace`, and prepares it for replay.
//!
//! The file is read once. `rows` splits it into cells, `event` parses them, and `cluster` checks each event
//! against the earlier ones and builds the outline. The writes go to a temporary file, the `spool`.

mod cluster;
mod event;
mod rows;
mod spool;
#[cfg(test)]
mod tests;

use std::{
    fs::File,
    io::{self, BufReader, Read},
    path::Path,
};

use ring::digest::{Context, SHA256};
use rumormill_protocol::units;
use rumormill_scenario::Trace;

use self::{cluster::TracedCluster, event::Event, rows::Rows, spool::Spool};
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
}

fn check_limit(count: usize, max: usize, what: &str) -> Result<(), BadRow> {
    if count > max {
        let problem = format!("more than {} {what}", units::count(max as u64));
        return Err(BadRow::new(problem, "reduce the trace to fit this limit"));
    }
    Ok(())
}

/// Reads JSON Lines or CSV. Memory grows with the number of nodes and keys, but not with that of writes.
///
/// # Errors
/// If the file is unreadable, contradicts itself or exceeds a limit.
pub fn read_trace(path: &Path) -> Result<Trace, TraceError> {
    read(File::open(path)?)
}

fn read(file: impl Read) -> Result<Trace, TraceError> {
    let mut hash = Context::new(&SHA256);
    let mut rows = Rows::new(BufReader::new(decompress(Hashing { file, hash: &mut hash })?));
    let mut cluster = TracedCluster::default();
    let mut spool = Spool::new()?;

    while let Some(row) = rows.read().transpose() {
        let applied = row.and_then(Event::parse).and_then(|event| cluster.apply(event));
        if let Some(write) = applied.map_err(|error| TraceError::AtLine(rows.line, error))? {
            spool.push(&write)?;
        }
    }
    drop(rows);

    if cluster.outline.nodes.is_empty() {
        return Err(TraceError::Empty);
    }
    Ok(Trace::new(hex(hash), cluster.outline, spool.finish()?))
}
