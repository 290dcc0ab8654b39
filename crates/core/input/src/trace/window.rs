//! Selects the part of a recording that a run replays.
//!
//! ```text
//! ── folded ──┬── warm-up ──┬── measured ──┬── only the nodes' names count ──
//!           start          from           end
//! ```

use std::time::Duration;

use rumormill_scenario::{TraceOutline, TraceWindow, TraceWrite, WriteSource};

use super::{
    BadRow, Recording, TraceError,
    cluster::TracedCluster,
    event::{Event, Operation},
    history::History,
    spool::Spool,
};

/// Returns the outline and the writes, with times that count from the start of the warm-up.
pub(super) fn select(
    recording: &Recording,
    window: TraceWindow,
) -> Result<(TraceOutline, WriteSource), TraceError> {
    // Membership events alone are a fault schedule, which keeps its offsets and needs no warm-up.
    let (origin, warm_up) = if recording.has_writes {
        (recording.clock.first_offset(), window.warm_up)
    } else {
        Default::default()
    };
    let last_event_at = recording.clock.latest - origin;
    if window.from > last_event_at {
        return Err(TraceError::EndsEarly(last_event_at));
    }

    let from = origin + window.from;
    let start = origin + window.from.saturating_sub(warm_up);
    let end = window.measure.map_or(Duration::MAX, |measure| start + warm_up + measure);
    let mut cluster = TracedCluster::default();
    if !window.from.is_zero() {
        add_members(&mut cluster, fold(recording, start, from)?)?;
    }

    let mut spool = Spool::new()?;
    let mut later = History::default();
    for mut event in (recording.events)() {
        let line = event.line;
        let at = event.at.unwrap_or(origin);
        let is_live_write =
            matches!(event.operation, Operation::Write(..)) && cluster.is_up(&event.node).is_some();
        if at >= end {
            later.mention(&event).map_err(at_line(line))?;
        } else if at >= from || event.at >= Some(start) && is_live_write {
            event.at = event.at.map(|at| at - start);
            if let Some(write) = apply(&mut cluster, event, at == origin).map_err(at_line(line))? {
                spool.push(&write)?;
            }
        }
    }
    add_members(&mut cluster, later)?;

    let mut outline = cluster.outline;
    if recording.has_writes && outline.stored.keys == 0 {
        return Err(TraceError::EmptyWindow);
    }
    outline.starts_at = start - origin;
    outline.cut_at = (end <= recording.clock.latest).then(|| end - start);
    Ok((outline, spool.finish()?))
}

/// The state at `start` and the membership at `from`, because nodes can't come or go during a warm-up.
fn fold(recording: &Recording, start: Duration, from: Duration) -> Result<History, TraceError> {
    let mut history = History::default();
    for event in (recording.events)().take_while(|event| event.at < Some(from)) {
        let line = event.line;
        if event.at < Some(start) || matches!(event.operation, Operation::Membership(_)) {
            history.fold(event).map_err(at_line(line))?;
        } else {
            history.mention(&event).map_err(at_line(line))?;
        }
    }
    Ok(history)
}

fn add_members(cluster: &mut TracedCluster, history: History) -> Result<(), TraceError> {
    for (name, node) in history.into_members() {
        cluster.add_member(&name).map_err(at_line(node.first_line))?;
        for (key, (line, value)) in node.keys {
            let operation = Operation::Write(key, Some(value));
            cluster.apply(Event { line, at: None, node: name.clone(), operation }).map_err(at_line(line))?;
        }
    }
    Ok(())
}

/// Event logs often begin by listing the members as joins.
fn apply(cluster: &mut TracedCluster, event: Event, is_at_zero: bool) -> Result<Option<TraceWrite>, BadRow> {
    if is_at_zero && event.is_join() && cluster.is_up(&event.node) != Some(false) {
        cluster.add_member(&event.node).map(|()| None)
    } else {
        cluster.apply(event)
    }
}

fn at_line(line: u64) -> impl Fn(BadRow) -> TraceError {
    move |error| TraceError::AtLine(line, error)
}
