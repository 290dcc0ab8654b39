//! Explains membership anomalies: false positives, undetected crashes, missed restarts and silence.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use rumormill_harness::{CapturedMessage, TimedEvent};
use rumormill_metrics::{Anomaly, AnomalyKind};
use rumormill_protocol::{Event, NodeId, Time};

use crate::{
    explanation::{Steps, status_change},
    trace::{
        LifecycleEvent, LifecycleKind, RecordedRun, departure_time, event_subject, is_gone,
        is_suspected_or_gone,
    },
};

/// The maximum number of hops over which a false positive is traced back.
const HOPS_MAX: usize = 6;
/// How much history to show before a cluster fell silent.
const SILENCE_LOOKBACK: Duration = Duration::from_secs(10);
/// The number of node pairs whose last message before a silence is shown.
const LAST_MESSAGES: usize = 6;
/// Nodes have lost contact if they exchange no messages for this long at the end of a run.
const NO_CONTACT: Duration = Duration::from_secs(30);
/// The maximum number of nodes listed as ignoring a restarted member.
const IGNORING_NODES_MAX: usize = 3;

/// A node has stopped sending if its silence exceeds its mean gap between messages by this factor.
const SILENCE_GAP_FACTOR: u32 = 20;

/// Explains how a live member came to be declared dead.
pub(crate) fn false_positive(steps: &mut Steps, recording: &RecordedRun, anomaly: &Anomaly) {
    let member = NodeId(anomaly.node);
    let first = NodeId(anomaly.first_observer);
    let Some(declaration) = recording.declaration(anomaly) else { return };

    let causes = causes(recording, member, declaration);
    for event in &causes {
        steps.add_status_change(recording, event);
    }

    // Show a node that repeats the suspicion as its own, because peers count that as a confirmation.
    let is_echo = |event: &&TimedEvent| {
        let from = event.delivery.map(|delivery| delivery.from);
        let is_between = causes[0].at < event.at && event.at < declaration.at && !causes.contains(event);
        is_between
            && event.event == Event::Suspected(member)
            && causes.iter().any(|cause| Some(cause.node) == from)
    };
    if let Some(echo) = recording.status_changes(member).find(is_echo) {
        steps.add_status_change(recording, echo);
    }

    narrate_gap(steps, recording, member, causes[0].at);
    // The first observer may only have heard the declaration from a peer.
    let earliest = causes.iter().copied().find(|cause| cause.event == declaration.event);
    narrate_followers(steps, recording, member, earliest.unwrap_or(declaration));
    if matches!(anomaly.kind, AnomalyKind::DeclaredDeadByPartition | AnomalyKind::Split) {
        narrate_other_side(steps, recording, member, first);
    }

    narrate_return(steps, recording, member, declaration.at);
    narrate_permanent_split(steps, recording, member, first);
}

/// Explains why nodes discovered a restarted or new member late or never.
pub(crate) fn restart(steps: &mut Steps, recording: &RecordedRun, anomaly: &Anomaly) {
    let member = NodeId(anomaly.node);
    let is_joined =
        |start: &&LifecycleEvent| start.node == member && matches!(start.kind, LifecycleKind::Joins(_));
    let Some(started) = recording.lifecycle_events.iter().rfind(is_joined) else { return };

    let stopped =
        recording.lifecycle_events.iter().rfind(|start| start.node == member && start.at < started.at);
    if let Some(stopped) = stopped {
        add_lifecycle_step(steps, recording, stopped);
        if let Some(missed) = recording
            .status_changes(member)
            .filter(|event| event.at >= stopped.at)
            .find(|event| is_gone(event.event))
        {
            steps.add_status_change(recording, missed);
            narrate_followers(steps, recording, member, missed);
        }
    }

    add_lifecycle_step(steps, recording, started);
    narrate_ignored_messages(steps, recording, anomaly, started.at);
    narrate_return(steps, recording, member, started.at);
}

/// Explains an undetected crash.
pub(crate) fn crash(steps: &mut Steps, recording: &RecordedRun, anomaly: &Anomaly) {
    let member = NodeId(anomaly.node);
    let unaware = NodeId(anomaly.first_observer);
    let Some(crashed) = recording.lifecycle_events.iter().rfind(|start| start.node == member) else { return };
    add_lifecycle_step(steps, recording, crashed);

    let is_detection =
        |event: &&TimedEvent| event.at >= crashed.at && matches!(event.event, Event::DeclaredDead(_));
    if let Some(detected) = recording.status_changes(member).find(is_detection) {
        steps.add_status_change(recording, detected);
        narrate_followers(steps, recording, member, detected);
    } else {
        steps.add(
            recording.end,
            unaware,
            format!("no node has declared {member} dead by the end of the run"),
        );
    }

    let text = match recording.packets_between(unaware, member, crashed.at).count() {
        0 => format!("{unaware} sends nothing to {member} after the crash"),
        count => format!("{unaware} sends {member} {count} messages after the crash, all unanswered"),
    };
    steps.add(crashed.at, unaware, text);
    narrate_slowdown(steps, recording, unaware);
}

/// Explains a cluster that fell silent, using the preceding status changes and the last messages.
pub(crate) fn silence(steps: &mut Steps, recording: &RecordedRun) {
    let Some(last) = recording.messages.last() else { return };
    let from = Time(last.sent.0.saturating_sub(SILENCE_LOOKBACK.as_nanos() as u64));
    for event in
        recording.events.iter().filter(|event| event.at >= from && event_subject(event.event).is_some())
    {
        steps.add_status_change(recording, event);
    }

    let mut pairs = BTreeSet::new();
    for message in recording.messages.iter().rev().take_while(|message| message.sent >= from) {
        let CapturedMessage { from, to, sent, arrives } = *message;
        if pairs.len() >= LAST_MESSAGES || !pairs.insert((from, to)) {
            continue;
        }

        let had_effect = |at: Time| recording.events.iter().any(|event| (event.at, event.node) == (at, to));
        match arrives {
            Some(at) if had_effect(at) => {}
            Some(at) => {
                steps.add_message(
                    at,
                    message,
                    format!("{to} receives a message from {from}, which has no effect"),
                );
            }
            None => {
                let reason =
                    if recording.is_up(to, sent) { String::new() } else { format!(", because {to} is down") };
                steps.add_message(sent, message, format!("{from}'s message to {to} is lost{reason}"));
            }
        }
    }

    steps.add(last.sent + Duration::from_secs(1), last.from, "no node sends anything from now on".to_owned());
}

/// Adds a node's starts and stops, and the status changes that others recorded for it.
pub(crate) fn add_lifecycle(steps: &mut Steps, recording: &RecordedRun, node: NodeId) {
    for start in recording.lifecycle_events.iter().filter(|start| start.node == node) {
        add_lifecycle_step(steps, recording, start);
    }
    for event in recording.status_changes(node).filter(|event| event.at >= recording.measurement_start) {
        steps.add(event.at, event.node, format!("{} {}", event.node, status_change(recording, event)));
    }
}

/// The nodes that took part in a false positive or a missing write.
pub(crate) fn involved(recording: &RecordedRun, anomaly: &Anomaly) -> BTreeSet<NodeId> {
    let member = NodeId(anomaly.node);
    let first = NodeId(anomaly.first_observer);
    let declaration = recording.false_positive(anomaly);
    let causes = declaration.map_or(Vec::new(), |declaration| causes(recording, member, declaration));
    causes.iter().map(|event| event.node).chain([member, first]).collect()
}

/// Traces a suspicion or `Dead` declaration back to its origin, and returns the events in chronological
/// order. An event triggered by a message is attributed to the sender's view, and a local one to the node's
/// previous suspicion.
pub(crate) fn causes<'a>(
    recording: &'a RecordedRun,
    member: NodeId,
    last: &'a TimedEvent,
) -> Vec<&'a TimedEvent> {
    let mut causes = vec![last];
    let mut current = last;
    while causes.len() < 2 * HOPS_MAX {
        let before = match &current.delivery {
            Some(delivery) if delivery.from != member => {
                recording.status_change(delivery.from, member, departure_time(current))
            }
            Some(_) => None,
            None => recording.status_change(current.node, member, Time(current.at.0.saturating_sub(1))),
        };

        let Some(before) = before.filter(|event| is_suspected_or_gone(event.event) && event.at <= current.at)
        else {
            break;
        };
        if causes.contains(&before) {
            break;
        }
        causes.push(before);
        current = before;
    }

    causes.reverse();
    causes
}

/// Adds a step for a node starting or stopping.
pub(crate) fn add_lifecycle_step(steps: &mut Steps, recording: &RecordedRun, start: &LifecycleEvent) {
    let node = start.node;
    let text = match &start.kind {
        LifecycleKind::Crashes => format!("{node} crashes"),
        LifecycleKind::Leaves => format!("{node} leaves"),
        LifecycleKind::Joins(seeds) => {
            let is_first =
                recording.lifecycle_events.iter().all(|before| before.node != node || before.at >= start.at);
            let again = if is_first { "" } else { " again" };
            let through = seeds.first().map_or(String::new(), |seed| format!(" and joins through {seed}"));
            format!("{node} starts{again}{through}")
        }
    };
    steps.add(start.at, node, text);
}

/// Adds a step if `node` had stopped sending by `until`.
fn narrate_gap(steps: &mut Steps, recording: &RecordedRun, node: NodeId, until: Time) {
    let all: Vec<Time> = recording
        .messages
        .iter()
        .filter(|transfer| transfer.from == node)
        .map(|transfer| transfer.sent)
        .collect();
    let sent = &all[..all.partition_point(|sent| *sent <= until)];
    let &[first, .., last] = sent else { return };

    let mean_gap = (last - first) / sent.len() as u32;
    let silent = until - last;
    if silent > SILENCE_GAP_FACTOR * mean_gap && silent > Duration::from_secs(1) {
        let duration = match all.len() > sent.len() {
            true => format!("for at least {:.1} s", silent.as_secs_f64()),
            false => "for the rest of the run".to_owned(),
        };
        steps.add(last, node, format!("{node} stops sending {duration}"));
    }
}

/// Adds a step if a node's message rate after a fault is less than half of what it was before.
fn narrate_slowdown(steps: &mut Steps, recording: &RecordedRun, node: NodeId) {
    let mut faults = recording.faults.iter().filter(|fault| fault.nodes.contains(&node));
    let Some((begins, ends)) =
        faults.rfind(|fault| fault.duration.is_some()).and_then(|fault| Some((fault.at, fault.end()?)))
    else {
        return;
    };
    let begins = recording.time_of(begins);
    let ends = recording.time_of(ends);

    let rate = |span: Range<Time>| {
        let sent = recording
            .messages
            .iter()
            .filter(|transfer| transfer.from == node && span.contains(&transfer.sent))
            .count();
        sent as f64 / (span.end - span.start).as_secs_f64()
    };
    let first = recording.messages.first().map_or(begins, |transfer| transfer.sent);
    let before = rate(first..begins);
    let after = rate(ends..recording.end);

    if 2.0 * after < before {
        let text = format!(
            "{node} sends {after:.1} messages per second from now on, down from {before:.1} before the fault"
        );
        steps.add(ends, node, text);
    }
}

/// Adds a step for the last node to make the same status change as `first`.
fn narrate_followers(steps: &mut Steps, recording: &RecordedRun, member: NodeId, first: &TimedEvent) {
    let mut nodes = BTreeSet::from([first.node]);
    let later =
        recording.status_changes(member).filter(|event| event.at >= first.at && event.event == first.event);
    let Some(last) = later.filter(|event| nodes.insert(event.node)).last() else { return };
    let others = nodes.len() - 1;
    let rest = if others > 1 { format!(" (the last of {others} other nodes)") } else { String::new() };
    steps.add(last.at, last.node, format!("{} {}{rest}", last.node, status_change(recording, last)));
}

/// Adds a step if `member` has in turn declared `first` dead.
fn narrate_other_side(steps: &mut Steps, recording: &RecordedRun, member: NodeId, first: NodeId) {
    let Some(declaration) = recording.false_positives(first).find(|event| event.node == member) else {
        return;
    };
    let is_mutual = recording.are_partitioned(first, member, declaration.at)
        && recording.nodes_considering_dead(member, declaration.at).contains(&first);
    let both = if is_mutual { ". Both sides of the partition consider each other dead" } else { "" };
    steps.add(declaration.at, member, format!("{member} declares {first} dead{both}"));
}

/// Explains why `first` still considers a live member dead at the end: either they have lost contact, or it
/// ignores the member's messages.
fn narrate_permanent_split(steps: &mut Steps, recording: &RecordedRun, member: NodeId, first: NodeId) {
    let observers = recording.nodes_considering_dead(member, recording.end);
    let is_permanent = observers.contains(&first) && recording.is_up(member, recording.end);
    if !is_permanent {
        return;
    }

    let Some(declaration) = recording.status_change(first, member, recording.end) else { return };
    steps.add_status_change(recording, declaration);

    // A message can heal the split only if it arrives after both the declaration and the end of the faults.
    let faults =
        recording.faults.iter().filter(|fault| [first, member].iter().any(|node| fault.nodes.contains(node)));
    let ends = faults
        .filter_map(|fault| Some(recording.time_of(fault.end()?)))
        .filter(|ends| *ends < recording.end)
        .max();
    let since = ends.map_or(declaration.at, |ends| ends.max(declaration.at));
    let arrivals = recording.packets_between(member, first, Time::ZERO).filter_map(|message| message.arrives);
    let arrived = arrivals.filter(|at| *at > since).count();

    if arrived == 0 {
        let text =
            format!("{first} never hears from {member} again and considers it dead for the rest of the run");
        steps.add(since, first, text);
    } else {
        let since = recording.offset_us(since) as f64 / 1e6;
        let text = format!(
            "{first} has received {arrived} messages from {member} since {since:.1} s but still \
             considers it dead"
        );
        steps.add(recording.end, first, text);
    }

    let crosses = |message: &&CapturedMessage| {
        message.from == member && observers.contains(&message.to)
            || message.to == member && observers.contains(&message.from)
    };
    let quiet = recording.messages.iter().rfind(crosses).map_or(since, |last| last.sent.max(since));
    if quiet + NO_CONTACT <= recording.end {
        let others = match observers.len() {
            1 => first.to_string(),
            nodes => format!("the {nodes} nodes that end up considering it dead"),
        };
        let text = format!(
            "{member} and {others} stop exchanging messages. Neither side retries, so the split never heals"
        );
        steps.add(quiet, member, text);
    }
}

/// Adds the nodes that heard from a restarted or new member without marking it alive.
fn narrate_ignored_messages(steps: &mut Steps, recording: &RecordedRun, anomaly: &Anomaly, since: Time) {
    let member = NodeId(anomaly.node);
    let first = NodeId(anomaly.first_observer);
    let mut reached = BTreeSet::new();
    let mut ignoring = BTreeSet::new();
    let mut messages = 0;

    for message in
        recording.messages.iter().filter(|transfer| transfer.from == member && transfer.sent >= since)
    {
        let Some(arrives) = message.arrives else { continue };
        let to = message.to;
        messages += 1;
        reached.insert(to);

        let status = match recording.status_change(to, member, recording.end) {
            // The status changes again later, so this message can't explain the final one.
            Some(last) if last.at >= arrives => continue,
            Some(last) if is_gone(last.event) => "keeps considering it dead",
            Some(last) if is_suspected_or_gone(last.event) => "keeps suspecting it",
            // Nodes report a restarted member as alive even if they never saw it go down.
            Some(last) if last.at >= since => continue,
            _ if anomaly.kind == AnomalyKind::JoinUnknown => "never adds it as a member",
            _ => "never notices its restart",
        };
        if ignoring.insert(to) && ignoring.len() <= IGNORING_NODES_MAX {
            let text = format!("{to} receives a message from {member} but {status}");
            steps.add_message(arrives, message, text);
        }
    }

    if messages == 0 {
        steps.add(since, member, format!("no message from {member} arrives for the rest of the run"));
    } else if anomaly.kind != AnomalyKind::RestartMissing && !reached.contains(&first) {
        steps.add(since, first, format!("{first} receives nothing from {member} for the rest of the run"));
    } else if ignoring.len() > IGNORING_NODES_MAX {
        let nodes = ignoring.len();
        let text = format!("{member} has sent {messages} messages, which {nodes} receivers ignored");
        steps.add(recording.end, member, text);
    }
}

/// Adds the first and last nodes to consider the member alive again.
fn narrate_return(steps: &mut Steps, recording: &RecordedRun, member: NodeId, since: Time) {
    // Skip observers that have restarted in between, because they rediscover every member anyway.
    let is_back = |event: &&TimedEvent| {
        let before = recording.status_change(event.node, member, Time(event.at.0.saturating_sub(1)));
        let was_suspected_or_gone = before.is_some_and(|before| {
            let mut lifecycle_events =
                recording.lifecycle_events.iter().filter(|start| start.node == event.node);
            is_suspected_or_gone(before.event)
                && !lifecycle_events.any(|start| (before.at..=event.at).contains(&start.at))
        });
        event.at > since && matches!(event.event, Event::Alive(_)) && was_suspected_or_gone
    };

    let mut back = recording.status_changes(member).filter(is_back);
    if let Some(first) = back.next() {
        steps.add_status_change(recording, first);
    }
    if let Some(last) = back.last() {
        steps.add(
            last.at,
            last.node,
            format!("{} {} (the last node to do so)", last.node, status_change(recording, last)),
        );
    }
}
