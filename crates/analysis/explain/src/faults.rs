//! The faults of a story.

use rumormill_protocol::NodeId;
use rumormill_scenario::{Direction, FaultKind, FaultWords, PlannedFault};

use crate::{
    explanation::{Proof, Steps},
    proof::ProvenCause,
    trace::RecordedRun,
};

/// Adds the faults that are causes. If there are none, adds those that hit nodes of the story before its end.
pub(crate) fn add(steps: &mut Steps, recording: &RecordedRun, causes: &[ProvenCause], otherwise: &str) {
    let nodes = steps.nodes();
    let last_us = steps.all.iter().map(|step| step.at_us).max().unwrap_or_default();
    let proven = |wanted: usize| {
        causes.iter().find_map(|cause| match cause {
            ProvenCause::Fault(number, enough) if *number == wanted => Some(enough),
            _ => None,
        })
    };
    let is_proven = (0..recording.faults.len()).any(|number| proven(number).is_some());
    for (number, fault) in recording.faults.iter().enumerate() {
        let enough = proven(number);
        let begins = recording.time_of(fault.at);
        let is_near =
            steps.offset_us(begins) <= last_us && fault.nodes.iter().any(|node| nodes.contains(node));
        // The story itself tells when its nodes start and stop.
        let is_told = fault.kind.stops_nodes() || fault.kind == FaultKind::JoinStorm;
        if enough.is_none() && (is_proven || !is_near || is_told) {
            continue;
        }
        let hit = &fault.nodes;
        let is_in_explanation = |node: &&NodeId| nodes.contains(node);
        let enough = enough.map(Vec::as_slice);
        let spared = enough.and_then(|enough| enough.iter().find(is_in_explanation).or(enough.first()));
        let Some(&node) = spared.or(hit.iter().find(is_in_explanation)).or(hit.first()) else { continue };
        let FaultSentences { begin, end } = sentences(fault, node, hit.len() - 1);
        steps.add(begins, node, begin).proof = enough.map(|enough| Proof {
            text: format!("{}, {otherwise}", describe_change(node, enough.len(), hit.len())),
            fault: Some(number),
            spared: enough.iter().map(|node| node.0).collect(),
            ..Proof::default()
        });
        if let Some(ends) =
            fault.end().filter(|ends| !end.is_empty() && recording.time_of(*ends) <= recording.end)
        {
            steps.add(recording.time_of(ends), node, end);
        }
    }
}

/// Describes the change that prevents the anomaly. The fault hits `hit` nodes, and sparing any one of `enough` nodes
/// is sufficient.
fn describe_change(node: NodeId, enough: usize, hit: usize) -> String {
    match enough {
        _ if hit == 1 || enough == 0 => "without this".to_owned(),
        _ if enough == hit => "if it spares one of them".to_owned(),
        1 => format!("if it spares {node}"),
        2 => format!("if it spares {node} or another one"),
        _ => format!("if it spares {node} or one of {} others", enough - 1),
    }
}

/// The steps of a fault in a story.
struct FaultSentences {
    begin: String,
    /// Empty if the story tells the end anyway.
    end: String,
}

/// The begin and the end of a fault that hits a node and others.
fn sentences(fault: &PlannedFault, node: NodeId, others: usize) -> FaultSentences {
    if fault.kind == FaultKind::Partition
        && let Some(side) = &fault.apart
    {
        return partition_between(fault, side);
    }
    let FaultWords { begins, ends, .. } = fault.kind.words();
    let begin = match (fault.kind, fault.settings.direction) {
        (FaultKind::Partition, Direction::Out) => sentence(
            node,
            others,
            "cannot send to the others, but still receives",
            "cannot send to the others, but still receive",
        ),
        (FaultKind::Partition, Direction::In) => sentence(
            node,
            others,
            "cannot receive from the others, but still sends",
            "cannot receive from the others, but still send",
        ),
        (_, Direction::Both) => sentence(node, others, begins.one, begins.many),
        _ => sentence(node, others, begins.one, begins.many) + ", in one direction",
    };
    FaultSentences {
        begin,
        end: ends.map_or_else(String::new, |verb| sentence(node, others, verb.one, verb.many)),
    }
}

/// A node and this number of others, with the fitting form of a verb.
fn sentence(node: NodeId, others: usize, singular: &str, plural: &str) -> String {
    match others {
        0 => format!("{node} {singular}"),
        1 => format!("{node} and another node {plural}"),
        _ => format!("{node} and {others} other nodes {plural}"),
    }
}

/// The begin and the end of a partition between `side` and the other nodes of the fault.
fn partition_between(fault: &PlannedFault, side: &[NodeId]) -> FaultSentences {
    let (inside, outside): (Vec<NodeId>, Vec<NodeId>) =
        fault.nodes.iter().partition(|node| side.contains(node));
    let (senders, receivers) = match fault.settings.direction {
        Direction::In => (outside, inside),
        Direction::Both if outside.len() < inside.len() => (outside, inside),
        _ => (inside, outside),
    };
    let sender = *senders.first().expect("each side of a partition has a node");
    let receivers = match receivers[..] {
        [only] => only.to_string(),
        _ => format!("{} others", receivers.len()),
    };
    let others = senders.len() - 1;
    let begin = match fault.settings.direction {
        Direction::Both => format!("cannot reach {receivers} any more"),
        _ => format!("cannot send to {receivers}. The other direction works"),
    };
    FaultSentences {
        begin: sentence(sender, others, &begin, &begin),
        end: format!("{} {receivers} again", sentence(sender, others, "reaches", "reach")),
    }
}
