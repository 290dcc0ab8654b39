//! Validates the recording passed to `--trace`, and prepares it for replay.
//!
//! The file is read once: `rows` splits it into cells, `event` and `clock` parse them, and the events go to a temporary
//! file, the `Spool`. `window` then selects the part to replay, and `history` folds what came before it into an
//! initial state. `cluster` checks each selected event against the earlier ones and builds the outline.

mod clock;
mod cluster;
mod event;
mod history;
mod rows;
mod spool;
#[cfg(test)]
mod tests;
mod window;

use std::{borrow::Cow, collections::HashMap, fs::File, io::Read, path::Path, time::Duration};

use ring::digest::{Context, SHA256};
use rumormill_protocol::{Error, format_count};
use rumormill_scenario::{MembershipChange, Trace, TraceWindow, limits::MAX_NODES, shortened};
use rumormill_text::decode;
use unicode_normalization::UnicodeNormalization;

use self::{
    clock::Clock,
    event::{Event, Operation},
    spool::{Source, Spool},
};
use crate::file::{Hashing, blame_file, decompress, hex};

fn at_line(line: u64) -> impl Fn(Error) -> Error {
    move |error| error.context(format!("line {line}"))
}

fn invalid(column: &str, text: &str, hint: &'static str) -> Error {
    Error::input(format!("invalid value {:?} for `{column}`", shortened(text))).hint(hint)
}

fn node_is_down_error(name: &str) -> Error {
    Error::input(format!("node {name:?} is down")).hint("add a join first")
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
    /// The crashes, leaves and joins that were left out, because they repeat their node's previous one.
    repeats: u64,
    /// The names of the other columns.
    ignored: Vec<String>,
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
    let mut clock = Clock::default();
    let mut spool = Spool::new()?;
    // The spelling and the last membership change of each name, by its normal form.
    let mut nodes = HashMap::<String, (String, Option<MembershipChange>)>::new();
    let mut has_writes = false;
    let mut last_event_at = Duration::ZERO;
    let mut repeats = 0;

    let ignored = rows::read(decode(decompress(file)?), &mut |row, line| {
        let event = Event::parse(row, line, &mut clock)?;
        let name = &event.node;
        // pandas writes integers as floats if a column has gaps.
        let normal =
            if name.is_ascii() { name.trim_end_matches(".0").into() } else { Cow::from_iter(name.nfkc()) };
        let (spelling, last_change) =
            nodes.entry(normal.to_lowercase()).or_insert_with(|| (name.clone(), None));
        if spelling != name {
            let [one, other] = [name, spelling].map(|name| name.escape_default());
            let problem =
                format!("nodes \"{one}\" and \"{other}\" differ only in case, Unicode form or `.0`");
            return Err(Error::input(problem).hint("spell them alike, or give one of them another name"));
        }
        match event.operation {
            // A poller reports a node's state again and again.
            Operation::Membership(change) if last_change.replace(change) == Some(change) => {
                repeats += 1;
                return Ok(());
            }
            Operation::Membership(_) => {}
            Operation::Write(..) => has_writes |= event.at.is_some(),
        }
        check_limit(nodes.len(), MAX_NODES, "nodes")?;
        last_event_at = event.at.unwrap_or_default();
        Ok(spool.push(&event)?)
    })?;
    clock.check_plausible()?;

    let events = spool.finish()?;
    let has_snapshot = events()
        .next()
        .ok_or_else(|| Error::input("no events found").hint("expected JSON Lines, or CSV with a header"))?
        .at
        .is_none();
    let origin = if has_writes { clock.first_offset() } else { Duration::ZERO };
    let is_workload = has_snapshot || has_writes;
    Ok(Recording { events, is_workload, has_snapshot, has_writes, origin, last_event_at, repeats, ignored })
}
