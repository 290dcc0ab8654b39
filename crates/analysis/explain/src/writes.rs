//! Explains undelivered, lost and slow writes.

use std::collections::BTreeSet;

use rumormill_harness::{CapturedMessage, TimedEvent, TransitTimes};
use rumormill_metrics::Anomaly;
use rumormill_protocol::{Dot, Event, NodeId, Time, units};

use crate::{
    explanation::Steps,
    members,
    trace::{RecordedRun, departure_time, is_gone, is_suspected_or_gone},
};

/// The maximum number of nodes listed as dropping the write.
const DROPPED_MAX: usize = 3;

/// Paths are fixed if at least this many tenths of the writer's other deliveries take the same hops.
const FIXED_PATH_TENTHS: usize = 9;

/// Shorter message delays aren't mentioned.
const WAIT_US_MIN: u32 = 1_000;

/// Explains why a write never reached a node.
pub(crate) fn explain_missing_write(steps: &mut Steps, recording: &RecordedRun, anomaly: &Anomaly) {
    let number = anomaly.write.unwrap_or_default();
    let Some((issued_at, write)) = recording.find_write(number) else { return };
    let writer = write.writer;
    let receiver = NodeId(anomaly.first_observer);
    steps.add(issued_at, writer, format!("{writer} issues write {number}"));

    let arrivals = recording.arrivals(write);
    match &arrivals[..] {
        [] => {
            steps.add(recording.end, writer, format!("no other node receives write {number}"));
        }
        [first, .., last] => {
            narrate_arrival(steps, first, number);
            let node = last.node;
            let nodes = arrivals.len();
            steps.add(last.at, node, format!("{node} receives write {number} (the last of {nodes} nodes)"));
        }
        [only] => narrate_arrival(steps, only, number),
    }

    if let Some(stop) =
        recording.lifecycle_events.iter().find(|start| start.node == writer && start.at >= issued_at)
    {
        members::add_lifecycle_step(steps, recording, stop);
    }
    narrate_unknown_member(steps, recording, issued_at, writer, receiver);
    narrate_contact(steps, recording, issued_at, write, receiver);
    if has_fixed_paths(recording, write, &arrivals) {
        narrate_branches(steps, writer, &arrivals, number);
    }
}

/// Explains how a node lost a write that it had already received.
pub(crate) fn explain_lost_write(steps: &mut Steps, recording: &RecordedRun, anomaly: &Anomaly) {
    let number = anomaly.write.unwrap_or_default();
    let Some((issued_at, write)) = recording.find_write(number) else { return };
    let writer = write.writer;
    let first = NodeId(anomaly.first_observer);
    steps.add(issued_at, writer, format!("{writer} issues write {number}"));
    if let Some(arrival) = recording.arrivals(write).into_iter().find(|event| event.node == first) {
        narrate_arrival(steps, arrival, number);
    }

    let losses: Vec<_> = recording.losses(write).collect();
    let Some(loss) = losses.iter().find(|event| event.node == first) else { return };
    if let Some(last) =
        recording.status_change(first, writer, loss.at).filter(|last| is_suspected_or_gone(last.event))
    {
        for event in members::causes(recording, writer, last) {
            steps.add_status_change(recording, event);
        }
    }

    steps.add_event(loss, &format!("loses write {number}"));
    if let Some(last) = losses.last().filter(|last| last.node != first) {
        let nodes = losses.iter().map(|event| event.node).collect::<BTreeSet<_>>().len();
        steps.add_event(last, &format!("loses it too (the last of {nodes} nodes)"));
    }

    let has = |event: &&TimedEvent| {
        event.node == first
            && event.at > loss.at
            && matches!(event.event, Event::Applied(dot) | Event::Received(dot) if dot == write)
    };
    match recording.events.iter().find(has) {
        Some(event) => steps.add_event(event, &format!("has write {number} again")),
        None => steps.add(recording.end, first, format!("{first} is still missing write {number}")),
    };
}

/// Adds steps if the writer suspected the receiver, considered it dead, or hadn't discovered it yet.
fn narrate_unknown_member(
    steps: &mut Steps,
    recording: &RecordedRun,
    issued_at: Time,
    writer: NodeId,
    receiver: NodeId,
) {
    let has_joined =
        recording.lifecycle_events.iter().any(|start| start.node == receiver && start.at <= issued_at);
    let text = match recording.status_change(writer, receiver, issued_at) {
        Some(last) if is_suspected_or_gone(last.event) => {
            for event in members::causes(recording, receiver, last) {
                steps.add_status_change(recording, event);
            }
            match is_gone(last.event) {
                true => format!("{writer} still considers {receiver} dead or departed"),
                false => format!("{writer} still suspects {receiver}"),
            }
        }
        None if has_joined && recording.status_changes(receiver).any(|event| event.node == writer) => {
            format!("{writer} has not discovered {receiver} yet")
        }
        _ => return,
    };
    steps.add(issued_at, writer, text);
}

/// Describes the traffic from the nodes that have the write to the one that is missing it.
fn narrate_contact(
    steps: &mut Steps,
    recording: &RecordedRun,
    issued_at: Time,
    write: Dot,
    receiver: NodeId,
) {
    let dropped = recording.events.iter().filter(|event| event.event == Event::Dropped(write));
    for event in dropped.take(DROPPED_MAX) {
        steps.add(event.at, event.node, format!("{} drops the write because its queue is full", event.node));
    }

    let mut ignored = recording.events.iter().filter(|event| event.event == Event::Ignored(write));
    if let Some(event) = ignored.find(|event| event.node == receiver) {
        steps.add_event(event, "ignores the write because it predates the node's join");
        return;
    }

    let holders = recording.arrivals(write).into_iter().map(|event| (event.node, event.at));
    let mut messages = 0;
    let mut arrived = 0;
    for (node, since) in holders.chain([(write.writer, issued_at)]) {
        for message in recording.packets_between(node, receiver, since) {
            messages += 1;
            if message.arrives.is_some() {
                arrived += 1;
            }
        }
    }

    let text = match (messages, arrived) {
        (0, _) => format!("no node that has the write sends anything to {receiver}"),
        (_, 0) => format!("all {messages} messages to {receiver} from nodes that have the write are lost"),
        _ => format!(
            "{receiver} receives {arrived} messages from nodes that have the write, but none delivers it"
        ),
    };
    steps.add(recording.end, receiver, text);
}

/// Whether the writer's other writes took the same paths, as they do in a broadcast tree.
fn has_fixed_paths(recording: &RecordedRun, write: Dot, arrivals: &[&TimedEvent]) -> bool {
    let hop = |event: &TimedEvent| Some((event.node, event.delivery?.from));
    let hops: BTreeSet<_> = arrivals.iter().filter_map(|event| hop(event)).collect();
    let others = recording.events.iter().filter(|event| {
        matches!(
            event.event,
            Event::Applied(dot) | Event::Received(dot) if dot.writer == write.writer && dot != write
        )
    });

    let mut same = 0;
    let mut all = 0;
    for hop in others.filter_map(hop) {
        all += 1;
        if hops.contains(&hop) {
            same += 1;
        }
    }
    all > 0 && 10 * same >= FIXED_PATH_TENTHS * all
}

/// Names the first node that forwarded the write to fewer nodes than other nodes at the same depth of the
/// tree.
fn narrate_branches(steps: &mut Steps, writer: NodeId, arrivals: &[&TimedEvent], number: u64) {
    let mut level = vec![writer];
    while !level.is_empty() {
        let children_of = |node: NodeId| {
            let forwarded = arrivals
                .iter()
                .filter(move |event| event.delivery.is_some_and(|delivery| delivery.from == node));
            forwarded.map(|event| event.node).collect::<Vec<_>>()
        };
        let branches: Vec<(NodeId, Vec<NodeId>)> =
            level.iter().map(|&node| (node, children_of(node))).collect();

        let children_max = branches.iter().map(|(_, children)| children.len()).max().unwrap_or_default();
        let fewer = branches.iter().find(|(_, children)| children.len() < children_max);
        if let Some((node, children)) = fewer {
            let Some(arrival) = arrivals.iter().find(|event| event.node == *node) else { return };
            let text = format!(
                "{node} forwards write {number} to {} of the nodes that are missing it, while others at \
                 the same depth reach {children_max}",
                children.len()
            );
            steps.add(arrival.at, *node, text);
            return;
        }

        level = branches.into_iter().flat_map(|(_, children)| children).collect();
    }
}

/// Traces a write's path back from its last receiver.
pub(crate) fn slowest(steps: &mut Steps, recording: &RecordedRun, number: u64) {
    let Some((issued_at, write)) = recording.find_write(number) else { return };
    let arrivals = recording.arrivals(write);
    steps.add(issued_at, write.writer, format!("{} issues write {number}", write.writer));

    let mut next = arrivals.last();
    let mut nodes = BTreeSet::from([write.writer]);
    while let Some(arrival) = next.filter(|arrival| nodes.insert(arrival.node)) {
        narrate_arrival(steps, arrival, number);
        let from = arrival.delivery.map(|delivery| delivery.from);
        next = arrivals.iter().find(|arrival| Some(arrival.node) == from);
    }
}

/// Adds a write's arrival at a node, including any significant delay in transit.
fn narrate_arrival(steps: &mut Steps, arrival: &TimedEvent, number: u64) {
    let node = arrival.node;
    let Some(delivery) = arrival.delivery else {
        steps.add(arrival.at, node, format!("{node} has write {number}"));
        return;
    };

    let from = delivery.from;
    let TransitTimes { queueing_us, retransmission_us, .. } = delivery.times;
    let waits = [(retransmission_us, "retransmissions"), (queueing_us, "queueing")];
    let longest = waits.into_iter().max().filter(|(us, _)| *us >= WAIT_US_MIN);
    let wait = longest
        .map_or(String::new(), |(us, what)| format!(", delayed {} by {what}", units::duration_us(us.into())));

    let message =
        CapturedMessage { from, to: node, sent: departure_time(arrival), arrives: Some(arrival.at) };
    steps.add_message(arrival.at, &message, format!("{node} receives write {number} from {from}{wait}"));
}
