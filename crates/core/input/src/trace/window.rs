//! Selects the part of a recording that a run replays.
//!
//! ```text
//! ── folded ──┬── warm-up ──┬── measured ──┬── ignored ──
//!           start          from           end
//! ```

use std::{mem, ops::Range, time::Duration};

use rumormill_protocol::{Error, settings::DAY};
use rumormill_scenario::{MembershipChange, TraceOutline, TraceWindow, TraceWrite, WriteSource};

use super::{
    Recording, Spool, at_line,
    cluster::TracedCluster,
    event::{Event, Operation},
    history::{History, Presence},
};

/// Returns the outline and the writes, with times that count from the start of the warm-up.
pub(super) fn select(
    recording: &Recording,
    window: TraceWindow,
) -> Result<(TraceOutline, WriteSource), Error> {
    let Recording { is_workload, origin, last_event_at, .. } = *recording;
    let warm_up = if is_workload { window.warm_up } else { Duration::ZERO };
    let from = origin + window.from;
    let start = origin + window.from.saturating_sub(warm_up);
    let end = window.measure.map_or(Duration::MAX, |measure| start + warm_up + measure);
    if window.measure.is_none() && last_event_at >= start + Duration::from_millis(DAY) {
        return Err(Error::input("it lasts more than a day, which is the limit for a run").hint(format!(
            "choose a part of it, such as the busiest: `--from {}s --duration 2m`",
            busiest_minute(recording)
        )));
    }

    // A replay from the origin has nothing to fold, and gets the snapshot from the loop below instead.
    let mut history = if from == origin { History::default() } else { fold(recording, start, from..end)? };
    let mut cluster = TracedCluster::default();
    add_members(&mut cluster, &mut history)?;
    let mut crashes = ongoing_outages(&mut history, from);

    let mut spool = Spool::new()?;
    for event in (recording.events)() {
        let at = event.at.unwrap_or(origin);
        let is_write = matches!(event.operation, Operation::Write(..));
        if at >= end && recording.has_writes {
            break;
        } else if at >= end {
            // A fault log names a node only when it fails, so a later event shows that it was up all along.
            history.mention(&event).map_err(at_line(event.line))?;
        } else if at >= from || event.at >= Some(start) && is_write && history.has_member_for(&event) {
            // Before `from`, we only replay writes by initial members, because `fold` has already applied the
            // membership changes. Ongoing outages begin at `from`, so they go ahead of the first later event.
            let crashes = if at >= from { mem::take(&mut crashes) } else { Vec::new() };
            for event in crashes.into_iter().chain([event]) {
                let line = event.line;
                let shifted = Event { at: event.at.map(|at| at - start), ..event };
                if let Some(write) = apply(&mut cluster, shifted, at == origin).map_err(at_line(line))? {
                    spool.push(&write)?;
                }
            }
        }
    }

    // Add the nodes that a fault log only mentions after the end.
    add_members(&mut cluster, &mut history)?;

    let mut outline = cluster.outline;
    if is_workload && outline.stored.keys == 0 {
        return Err(Error::input("the chosen part has no writes and no state")
            .hint("change `--from` or raise `--duration`"));
    }
    outline.skipped_repeats = recording.repeats;
    outline.ignored_columns.clone_from(&recording.ignored);
    outline.omitted_keys = history.key_count();
    outline.starts_at = start - origin;
    outline.age = (!recording.has_snapshot).then_some(outline.starts_at);
    outline.cut_at = (end <= last_event_at).then(|| end - start);
    Ok((outline, spool.finish()?))
}

/// The state at `start`, and the membership when the measurement begins, because it can't change in a warm-up.
fn fold(recording: &Recording, start: Duration, measured: Range<Duration>) -> Result<History, Error> {
    let mut history = History::default();
    let mut has_events = false;
    for event in (recording.events)().take_while(|event| event.at < Some(measured.end)) {
        let Event { line, at, .. } = event;
        has_events = at >= Some(measured.start);
        if has_events {
            history.anticipate(&event, recording.is_workload).map_err(at_line(line))?;
        } else {
            history.fold(event, at >= Some(start)).map_err(at_line(line))?;
        }
    }
    if has_events {
        Ok(history)
    } else {
        Err(Error::input("the chosen part has no events")
            .hint(format!("the busiest part begins at `--from {}s`", busiest_minute(recording))))
    }
}

/// The second in which the events of the busiest minute begin. Joins don't count.
fn busiest_minute(recording: &Recording) -> u64 {
    let times = (recording.events)().filter(|event| !event.is_join()).filter_map(|event| event.at);
    // Pairs of a number of events and the second of the first one.
    let mut busiest = (0, 0);
    let mut current = (0_u64, 0);
    for second in times.map(|at| (at - recording.origin).as_secs()) {
        let is_same_minute = current.0 > 0 && second < current.1 + 60;
        current = if is_same_minute { (current.0 + 1, current.1) } else { (1, second) };
        if current.0 > busiest.0 {
            busiest = current;
        }
    }
    busiest.1
}

/// Adds the members that the cluster lacks, and moves their keys to it.
fn add_members(cluster: &mut TracedCluster, history: &mut History) -> Result<(), Error> {
    for (name, node) in history.members() {
        cluster.add_member(name).map_err(at_line(node.first_line))?;
        for (key, (line, value)) in mem::take(&mut node.keys) {
            let operation = Operation::Write(key, Some(value));
            cluster.apply(Event { line, at: None, node: name.clone(), operation }).map_err(at_line(line))?;
        }
    }
    Ok(())
}

/// Only a member can have initial keys, so a node that is in the middle of a restart crashes again at `from`.
fn ongoing_outages(history: &mut History, from: Duration) -> Vec<Event> {
    let restarting = history.members().into_iter().filter(|(_, node)| node.presence == Presence::Restarting);
    let crashes = restarting.map(|(name, node)| Event {
        line: node.first_line,
        at: Some(from),
        node: name.clone(),
        operation: Operation::Membership(MembershipChange::Crash),
    });
    crashes.collect()
}

/// Event logs often begin by listing the members as joins.
fn apply(cluster: &mut TracedCluster, event: Event, is_at_zero: bool) -> Result<Option<TraceWrite>, Error> {
    if is_at_zero && event.is_join() && cluster.is_up(&event.node) != Some(false) {
        cluster.add_member(&event.node).map(|()| None)
    } else {
        cluster.apply(event)
    }
}
