//! Adds injected faults to an explanation.

use rumormill_protocol::NodeId;
use rumormill_scenario::{Direction, FaultKind, FaultPhrases, PlannedFault};

use crate::{
    explanation::{Proof, Steps},
    proof::ProvenCause,
    trace::RecordedRun,
};

/// Adds the faults that are proven causes or, if there are none, those that affected the nodes involved
/// before the last step.
pub(crate) fn add(steps: &mut Steps, recording: &RecordedRun, causes: &[ProvenCause], counterfactual: &str) {
    let nodes = steps.nodes();
    let last_us = steps.all.iter().map(|step| step.at_us).max().unwrap_or_default();
    let proven = |wanted: usize| {
        causes.iter().find_map(|cause| match cause {
            ProvenCause::Fault(number, sufficient) if *number == wanted => Some(sufficient),
            _ => None,
        })
    };
    let is_proven = (0..recording.faults.len()).any(|number| proven(number).is_some());

    for (number, fault) in recording.faults.iter().enumerate() {
        let sufficient = proven(number);
        let begins = recording.time_of(fault.at);
        let is_relevant =
            steps.offset_us(begins) <= last_us && fault.nodes.iter().any(|node| nodes.contains(node));
        // Node starts and stops already have steps of their own.
        let is_narrated = fault.kind.stops_nodes() || fault.kind == FaultKind::JoinStorm;
        if sufficient.is_none() && (is_proven || !is_relevant || is_narrated) {
            continue;
        }

        // Name a node that the proof is about, preferably one that other steps mention.
        let targets = &fault.nodes;
        let is_in_explanation = |node: &&NodeId| nodes.contains(node);
        let sufficient = sufficient.map(Vec::as_slice);
        let spared = sufficient
            .and_then(|sufficient| sufficient.iter().find(is_in_explanation).or(sufficient.first()));
        let Some(&node) = spared.or(targets.iter().find(is_in_explanation)).or(targets.first()) else {
            continue;
        };

        let FaultSentences { begin, end } = sentences(fault, node, targets.len() - 1);
        steps.add(begins, node, begin).proof = sufficient.map(|sufficient| Proof {
            text: format!("{}, {counterfactual}", describe_change(node, sufficient.len(), targets.len())),
            fault: Some(number),
            spared: sufficient.iter().map(|node| node.0).collect(),
            ..Proof::default()
        });

        if let Some(ends) =
            fault.end().filter(|ends| !end.is_empty() && recording.time_of(*ends) <= recording.end)
        {
            steps.add(recording.time_of(ends), node, end);
        }
    }
}

/// Describes the change that prevents the anomaly. The fault affects `targets` nodes, of which `sufficient`
/// each prevent the anomaly when spared.
fn describe_change(node: NodeId, sufficient: usize, targets: usize) -> String {
    match sufficient {
        _ if targets == 1 || sufficient == 0 => "without this".to_owned(),
        _ if sufficient == targets => "if it spares one of them".to_owned(),
        1 => format!("if it spares {node}"),
        2 => format!("if it spares {node} or one other node"),
        _ => format!("if it spares {node} or one of {} others", sufficient - 1),
    }
}

/// The step descriptions for the start and end of a fault.
struct FaultSentences {
    begin: String,
    /// Empty if another step already covers the end.
    end: String,
}

/// Describes a fault that affects `node` and `others` further nodes.
fn sentences(fault: &PlannedFault, node: NodeId, others: usize) -> FaultSentences {
    if fault.kind == FaultKind::Partition
        && let Some(side) = &fault.first_side
    {
        return partition_between(fault, side);
    }

    let FaultPhrases { begins, ends, .. } = fault.kind.phrases();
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
        (_, Direction::Both) => sentence(node, others, begins.singular, begins.plural),
        _ => sentence(node, others, begins.singular, begins.plural) + ", in one direction",
    };

    FaultSentences {
        begin,
        end: ends.map_or_else(String::new, |verb| sentence(node, others, verb.singular, verb.plural)),
    }
}

/// Joins the nodes with the singular or plural form of a verb phrase.
fn sentence(node: NodeId, others: usize, singular: &str, plural: &str) -> String {
    match others {
        0 => format!("{node} {singular}"),
        1 => format!("{node} and another node {plural}"),
        _ => format!("{node} and {others} other nodes {plural}"),
    }
}

/// Describes a partition between `side` and the fault's remaining nodes.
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
        Direction::Both => format!("can no longer reach {receivers}"),
        _ => format!("cannot send to {receivers} (one-way partition)"),
    };
    FaultSentences {
        begin: sentence(sender, others, &begin, &begin),
        end: format!("{} {receivers} again", sentence(sender, others, "can reach", "can reach")),
    }
}
