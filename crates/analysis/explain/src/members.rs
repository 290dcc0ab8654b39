//! Stories about the opinions that nodes have of a member.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use rumormill_harness::{TimedEvent, Transfer};
use rumormill_metrics::{Anomaly, AnomalyKind};
use rumormill_protocol::{Event, NodeId, Time};

use crate::{
    explanation::{Steps, status_change},
    trace::{
        LifecycleEvent, LifecycleKind, RecordedRun, departure_time, event_subject, is_gone,
        is_suspected_or_gone,
    },
};

/// Maximum number of messages over which a story follows a death.
const HOPS_MAX: usize = 6;
/// The time before a silence that its story covers.
const SILENCE_LOOKBACK: Duration = Duration::from_secs(10);
/// The number of pairs of nodes whose last message before a silence its story names.
const LAST_MESSAGES: usize = 6;
/// Two nodes that send each other nothing for this time before the end have no contact.
const NO_CONTACT: Duration = Duration::from_secs(30);
/// The story names at most this many nodes that ignored the messages of a restarted member.
const IGNORING_NODES_MAX: usize = 3;

/// A node has stopped sending if its silence exceeds its mean gap between messages by this factor.
const SILENCE_GAP_FACTOR: u32 = 20;

/// A live member is declared dead.
pub(crate) fn false_positive(steps: &mut Steps, recording: &RecordedRun, anomaly: &Anomaly) {
    let member = NodeId(anomaly.node);
    let first = NodeId(anomaly.first);
    let Some(death) = recording.death(anomaly) else { return };
    let causes = causes(recording, member, death);
    for event in &causes {
        steps.add_status_change(recording, event);
    }
    // If a node repeats a suspicion in its own name, others count this as evidence.
    let is_echo = |event: &&TimedEvent| {
        let from = event.delivery.map(|delivery| delivery.from);
        let is_between = causes[0].at < event.at && event.at < death.at && !causes.contains(event);
        is_between
            && event.event == Event::Suspected(member)
            && causes.iter().any(|cause| Some(cause.node) == from)
    };
    if let Some(echo) = recording.status_changes(member).find(is_echo) {
        steps.add_status_change(recording, echo);
    }
    narrate_gap(steps, recording, member, causes[0].at);
    // The node of the anomaly can have learned of the death from another one.
    let earliest = causes.iter().copied().find(|cause| cause.event == death.event);
    narrate_followers(steps, recording, member, earliest.unwrap_or(death));
    if matches!(anomaly.kind, AnomalyKind::DeclaredDeadByPartition | AnomalyKind::Split) {
        narrate_other_side(steps, recording, member, first);
    }
    narrate_return(steps, recording, member, death.at);
    narrate_lasting(steps, recording, member, first);
}

/// Live nodes miss a restarted or a new member, until the end or for long.
pub(crate) fn restart(steps: &mut Steps, recording: &RecordedRun, anomaly: &Anomaly) {
    let member = NodeId(anomaly.node);
    let is_joined =
        |start: &&LifecycleEvent| start.node == member && matches!(start.kind, LifecycleKind::Joins(_));
    let Some(started) = recording.starts.iter().rfind(is_joined) else { return };
    let stopped = recording.starts.iter().rfind(|start| start.node == member && start.at < started.at);
    if let Some(stopped) = stopped {
        narrate_start(steps, recording, stopped);
        if let Some(missed) = recording
            .status_changes(member)
            .filter(|event| event.at >= stopped.at)
            .find(|event| is_gone(event.event))
        {
            steps.add_status_change(recording, missed);
            narrate_followers(steps, recording, member, missed);
        }
    }
    narrate_start(steps, recording, started);
    narrate_ignored_messages(steps, recording, anomaly, started.at);
    narrate_return(steps, recording, member, started.at);
}

/// Live nodes do not notice that a member has crashed.
pub(crate) fn crash(steps: &mut Steps, recording: &RecordedRun, anomaly: &Anomaly) {
    let member = NodeId(anomaly.node);
    let unaware = NodeId(anomaly.first);
    let Some(crashed) = recording.starts.iter().rfind(|start| start.node == member) else { return };
    narrate_start(steps, recording, crashed);
    let is_death =
        |event: &&TimedEvent| event.at >= crashed.at && matches!(event.event, Event::DeclaredDead(_));
    if let Some(noticed) = recording.status_changes(member).find(is_death) {
        steps.add_status_change(recording, noticed);
        narrate_followers(steps, recording, member, noticed);
    } else {
        steps.add(recording.end, unaware, format!("no node has declared {member} dead until the end"));
    }
    let text = match recording.packets_between(unaware, member, crashed.at).count() {
        0 => format!("{unaware} sends nothing to {member} after the crash"),
        count => format!("{unaware} sends {member} {count} messages after the crash, which nobody answers"),
    };
    steps.add(crashed.at, unaware, text);
    narrate_slowdown(steps, recording, unaware);
}

/// No node sends anything any more. Tells what the nodes believed before, and their last messages.
pub(crate) fn silence(steps: &mut Steps, recording: &RecordedRun) {
    let Some(last) = recording.transfers.last() else { return };
    let from = Time(last.sent.0.saturating_sub(SILENCE_LOOKBACK.as_nanos() as u64));
    for event in
        recording.events.iter().filter(|event| event.at >= from && event_subject(event.event).is_some())
    {
        steps.add_status_change(recording, event);
    }
    let mut pairs = BTreeSet::new();
    for message in recording.transfers.iter().rev().take_while(|message| message.sent >= from) {
        let Transfer { from, to, sent, arrives } = *message;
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
                    format!("{to} receives a message of {from}, without any effect"),
                );
            }
            None => {
                let reason =
                    if recording.is_up(to, sent) { String::new() } else { format!(", because {to} is down") };
                steps.add_message(sent, message, format!("{from}'s message to {to} is lost{reason}"));
            }
        }
    }
    steps.add(
        last.sent + Duration::from_secs(1),
        last.from,
        "From now on, no node sends anything".to_owned(),
    );
}

/// The starts and stops of a node, and what others believed about it.
pub(crate) fn add_lifecycle(steps: &mut Steps, recording: &RecordedRun, node: NodeId) {
    for start in recording.starts.iter().filter(|start| start.node == node) {
        narrate_start(steps, recording, start);
    }
    for event in recording.status_changes(node).filter(|event| event.at >= recording.measured) {
        steps.add(event.at, event.node, format!("{} {}", event.node, status_change(recording, event)));
    }
}

/// The nodes that took part in a false positive or a missing write.
pub(crate) fn involved(recording: &RecordedRun, anomaly: &Anomaly) -> BTreeSet<NodeId> {
    let member = NodeId(anomaly.node);
    let first = NodeId(anomaly.first);
    let death = recording.false_positive(anomaly);
    let causes = death.map_or(Vec::new(), |death| causes(recording, member, death));
    causes.iter().map(|event| event.node).chain([member, first]).collect()
}

/// The chain of events that led to a suspicion or a death, earliest first. The cause of a message is the opinion of
/// its sender. The cause of a local declaration is the suspicion before it.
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

/// Tells that a node starts or stops.
pub(crate) fn narrate_start(steps: &mut Steps, recording: &RecordedRun, start: &LifecycleEvent) {
    let node = start.node;
    let text = match &start.kind {
        LifecycleKind::Crashes => format!("{node} crashes"),
        LifecycleKind::Leaves => format!("{node} leaves"),
        LifecycleKind::Joins(seeds) => {
            let is_first = recording.starts.iter().all(|before| before.node != node || before.at >= start.at);
            let again = if is_first { "" } else { " again" };
            let through = seeds.first().map_or(String::new(), |seed| format!(" and joins through {seed}"));
            format!("{node} starts{again}{through}")
        }
    };
    steps.add(start.at, node, text);
}

/// Tells if a node had stopped sending before a time.
fn narrate_gap(steps: &mut Steps, recording: &RecordedRun, node: NodeId, until: Time) {
    let all: Vec<Time> = recording
        .transfers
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
            false => "until the end".to_owned(),
        };
        steps.add(last, node, format!("{node} sends its last message. It then sends nothing {duration}"));
    }
}

/// Tells if a node sends less than half as much after a fault as before it.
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
            .transfers
            .iter()
            .filter(|transfer| transfer.from == node && span.contains(&transfer.sent))
            .count();
        sent as f64 / (span.end - span.start).as_secs_f64()
    };
    let first = recording.transfers.first().map_or(begins, |transfer| transfer.sent);
    let before = rate(first..begins);
    let after = rate(ends..recording.end);
    if 2.0 * after < before {
        let text = format!(
            "{node} sends {after:.1} messages per second from now on. Before the fault it sent {before:.1}"
        );
        steps.add(ends, node, text);
    }
}

/// Tells which of the other nodes then had the same opinion last.
fn narrate_followers(steps: &mut Steps, recording: &RecordedRun, member: NodeId, first: &TimedEvent) {
    let mut nodes = BTreeSet::from([first.node]);
    let later =
        recording.status_changes(member).filter(|event| event.at >= first.at && event.event == first.event);
    let Some(last) = later.filter(|event| nodes.insert(event.node)).last() else { return };
    let others = nodes.len() - 1;
    let rest = if others > 1 { format!(", as the last of {others} others") } else { String::new() };
    steps.add(last.at, last.node, format!("{} {}{rest}", last.node, status_change(recording, last)));
}

/// Tells if the member has declared a node of the other side dead as well.
fn narrate_other_side(steps: &mut Steps, recording: &RecordedRun, member: NodeId, first: NodeId) {
    let Some(death) = recording.false_positives(first).find(|event| event.node == member) else { return };
    let is_mutual = recording.separates(first, member, death.at)
        && recording.nodes_considering_dead(member, death.at).contains(&first);
    let both = if is_mutual { ". Both sides of the partition consider each other dead" } else { "" };
    steps.add(death.at, member, format!("{member} declares {first} dead{both}"));
}

/// Tells why a node considers a live member dead until the end: both have no contact, or it ignores the messages of the member.
fn narrate_lasting(steps: &mut Steps, recording: &RecordedRun, member: NodeId, first: NodeId) {
    let holders = recording.nodes_considering_dead(member, recording.end);
    let is_lasting = holders.contains(&first) && recording.is_up(member, recording.end);
    if !is_lasting {
        return;
    }
    let Some(death) = recording.status_change(first, member, recording.end) else { return };
    steps.add_status_change(recording, death);
    let hit =
        recording.faults.iter().filter(|fault| [first, member].iter().any(|node| fault.nodes.contains(node)));
    let ends = hit
        .filter_map(|fault| Some(recording.time_of(fault.end()?)))
        .filter(|ends| *ends < recording.end)
        .max();
    let since = ends.map_or(death.at, |ends| ends.max(death.at));
    let arrivals = recording.packets_between(member, first, Time::ZERO).filter_map(|message| message.arrives);
    let arrived = arrivals.filter(|at| *at > since).count();
    if arrived == 0 {
        let text =
            format!("{first} gets no message of {member} from now on, and considers it dead until the end");
        steps.add(since, first, text);
    } else {
        let since = recording.offset_us(since) as f64 / 1e6;
        let text = format!(
            "{first} has got {arrived} messages of {member} since {since:.1} s, and still considers it dead"
        );
        steps.add(recording.end, first, text);
    }
    let crosses = |message: &&Transfer| {
        message.from == member && holders.contains(&message.to)
            || message.to == member && holders.contains(&message.from)
    };
    let quiet = recording.transfers.iter().rfind(crosses).map_or(since, |last| last.sent.max(since));
    if quiet + NO_CONTACT <= recording.end {
        let others = match holders.len() {
            1 => first.to_string(),
            nodes => format!("the {nodes} nodes that end up considering it dead"),
        };
        let text = format!(
            "{member} and {others} send each other nothing from now on. Neither side tries again, so the split does not heal"
        );
        steps.add(quiet, member, text);
    }
}

/// Tells which nodes received messages of a restarted or new member, and did not consider it alive.
fn narrate_ignored_messages(steps: &mut Steps, recording: &RecordedRun, anomaly: &Anomaly, since: Time) {
    let member = NodeId(anomaly.node);
    let first = NodeId(anomaly.first);
    let mut reached = BTreeSet::new();
    let mut deaf = BTreeSet::new();
    let mut messages = 0;
    for message in
        recording.transfers.iter().filter(|transfer| transfer.from == member && transfer.sent >= since)
    {
        let Some(arrives) = message.arrives else { continue };
        let to = message.to;
        messages += 1;
        reached.insert(to);
        let belief = match recording.status_change(to, member, recording.end) {
            // The opinion changes later, so this message says nothing about the last one.
            Some(last) if last.at >= arrives => continue,
            Some(last) if is_gone(last.event) => "still considers it dead",
            Some(last) if is_suspected_or_gone(last.event) => "still suspects it",
            // A node reports that a member is alive again, also if it has not missed it.
            Some(last) if last.at >= since => continue,
            _ if anomaly.kind == AnomalyKind::JoinUnknown => "does not know it",
            _ => "does not notice its restart",
        };
        if deaf.insert(to) && deaf.len() <= IGNORING_NODES_MAX {
            let text = format!("{to} receives a message of {member}, and {belief} until the end");
            steps.add_message(arrives, message, text);
        }
    }
    if messages == 0 {
        steps.add(since, member, format!("no message of {member} arrives until the end"));
    } else if anomaly.kind != AnomalyKind::RestartMissing && !reached.contains(&first) {
        steps.add(since, first, format!("{first} gets no message of {member} until the end"));
    } else if deaf.len() > IGNORING_NODES_MAX {
        let nodes = deaf.len();
        let text =
            format!("{member} has sent {messages} messages. {nodes} nodes received some without any effect");
        steps.add(recording.end, member, text);
    }
}

/// Tells when nodes consider the member alive again.
fn narrate_return(steps: &mut Steps, recording: &RecordedRun, member: NodeId, since: Time) {
    // A node that restarts itself learns of all others.
    let is_back = |event: &&TimedEvent| {
        let before = recording.status_change(event.node, member, Time(event.at.0.saturating_sub(1)));
        let was_bad = before.is_some_and(|before| {
            let mut starts = recording.starts.iter().filter(|start| start.node == event.node);
            is_suspected_or_gone(before.event)
                && !starts.any(|start| (before.at..=event.at).contains(&start.at))
        });
        event.at > since && matches!(event.event, Event::Alive(_)) && was_bad
    };
    let mut back = recording.status_changes(member).filter(is_back);
    if let Some(first) = back.next() {
        steps.add_status_change(recording, first);
    }
    if let Some(last) = back.last() {
        steps.add(
            last.at,
            last.node,
            format!("{} {}, as the last node", last.node, status_change(recording, last)),
        );
    }
}
