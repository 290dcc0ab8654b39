//! The words for causes.

use std::collections::BTreeSet;

use rumormill_harness::Transfer;
use rumormill_metrics::{Anomaly, AnomalyKind};
use rumormill_protocol::NodeId;

use crate::{
    FalsePositiveScope,
    explanation::{Proof, Steps},
    faults,
    proof::{Causes, ProvenCause},
    trace::{Put, RecordedRun},
};

/// The largest number of nodes that a step lists by name.
const NAMED_MAX: usize = 3;

/// Adds the proven causes of an anomaly. Without a proven fault, adds those that hit nodes of the story.
pub(crate) fn add(steps: &mut Steps, recording: &RecordedRun, causes: &Causes, anomaly: &Anomaly) {
    let scope = FalsePositiveScope::new(anomaly, recording);
    let otherwise = describe_opposite(anomaly, scope);
    for cause in &causes.all {
        let mut proof = Proof::default();
        let (step, change) = match cause {
            // Faults are added later, because the other steps decide which faults the story shows.
            ProvenCause::Fault(..) => continue,
            ProvenCause::Lost(messages) => {
                proof.messages = messages.iter().map(|message| steps.arrow(message)).collect();
                let change = if messages.len() > 1 { "if one of them arrives" } else { "if it arrives" };
                (
                    steps.add_message(messages[0].sent, &messages[0], describe_losses(messages)),
                    change.to_owned(),
                )
            }
            ProvenCause::Partitioned(span, [node, peer]) => {
                let message = Transfer { from: *node, to: *peer, sent: span.start, arrives: None };
                let answer = Transfer { from: *peer, to: *node, ..message };
                proof.messages = [message, answer].iter().map(|message| steps.arrow(message)).collect();
                proof.duration_us = Some((span.end - span.start).as_micros() as u64);
                let text = format!("{node} and {peer} lose their messages to each other");
                (steps.add(span.start, *node, text), "if these arrive".to_owned())
            }
            ProvenCause::Update(event, duration) => {
                let step = steps.add_status_change(recording, event);
                proof.messages.extend(step.message);
                let change = match event.delivery {
                    Some(delivery) if !duration.is_zero() => {
                        proof.duration_us = Some(duration.as_micros() as u64);
                        let from = delivery.from;
                        let to = event.node;
                        format!("if the messages of {from} to {to} are lost for {} s", duration.as_secs())
                    }
                    _ => "if this message is lost".to_owned(),
                };
                (step, change)
            }
            ProvenCause::Write(number, put) => {
                proof.write = Some(*number);
                (add_put(steps, put), "without this".to_owned())
            }
            ProvenCause::WriteTime(number, put, later) => {
                proof.write = Some(*number);
                proof.later_us = Some(later.as_micros() as u64);
                (add_put(steps, put), format!("if it does so {} s later", later.as_secs()))
            }
        };
        proof.text = format!("{change}, {otherwise}");
        step.proof = Some(proof);
    }
    faults::add(steps, recording, &causes.all, &otherwise);
    for proof in steps.all.iter_mut().filter_map(|step| step.proof.as_mut()) {
        proof.scope = (!scope.is_whole()).then_some(scope);
    }
}

/// The results of the tests about all causes, as sentences.
pub(crate) fn notes(causes: &Causes, kind: AnomalyKind) -> Vec<String> {
    let mut notes = Vec::new();
    let runs = [(causes.similar, "one other message lost"), (causes.seeds, "another seed")];
    let rates: Vec<String> = runs
        .iter()
        .filter(|(frequency, _)| frequency.hits < frequency.runs)
        .map(|(frequency, with)| {
            format!("with {with}, it happens in {} of {} runs", frequency.hits, frequency.runs)
        })
        .collect();
    if !rates.is_empty() {
        notes.push(format!("Chance plays a part: {}.", rates.join(", and ")));
    }
    if causes.seeds.hits < causes.seeds.runs {
        notes.push(format!("The rate of the seeds counts each run in which {}.", describe_kind(kind)));
    }
    if causes.is_nondeterministic {
        notes.push("The library runs differently each time, so no cause can be tested.".to_owned());
    } else if causes.is_out_of_time {
        notes.push("The time was too short to test all possible causes.".to_owned());
    } else if causes.all.is_empty() && causes.similar.runs > 0 {
        notes.push("No cause is proven.".to_owned());
    }
    notes
}

fn add_put<'a>(steps: &'a mut Steps, put: &Put) -> &'a mut crate::Step {
    steps.add(put.at, put.node, format!("{} makes write {}", put.node, put.number))
}

/// Lost messages as a sentence.
fn describe_losses(messages: &[Transfer]) -> String {
    if let [Transfer { from, to, .. }] = messages {
        return format!("{from}'s message to {to} is lost");
    }
    let list = |end: fn(&Transfer) -> NodeId| {
        let nodes: BTreeSet<NodeId> = messages.iter().map(end).collect();
        let mut names: Vec<String> = nodes.iter().take(NAMED_MAX).map(ToString::to_string).collect();
        match nodes.len().saturating_sub(NAMED_MAX) {
            0 => {}
            1 => names.push("another node".to_owned()),
            others => names.push(format!("{others} others")),
        }
        match names.split_last() {
            Some((last, [])) => last.clone(),
            Some((last, others)) => format!("{} and {last}", others.join(", ")),
            None => String::new(),
        }
    };
    let senders = list(|transfer| transfer.from);
    let receivers = list(|transfer| transfer.to);
    format!("{} messages from {senders} to {receivers} are lost", messages.len())
}

/// Trouble of this kind, at any node.
const fn describe_kind(kind: AnomalyKind) -> &'static str {
    match kind {
        AnomalyKind::Silence => "all nodes fall silent",
        AnomalyKind::RestartUnknown => "a node never learns of a restart",
        AnomalyKind::JoinUnknown => "a node never learns of a new node",
        AnomalyKind::Split => "a live node stays dead for others",
        AnomalyKind::FalsePositive | AnomalyKind::DeclaredDeadByFault => {
            "a node in reach declares a live node dead"
        }
        AnomalyKind::DeclaredDeadByPartition => "a live node is declared dead",
        AnomalyKind::MissingWrite => "a write never reaches some node",
        AnomalyKind::LostWrite => "a write disappears",
        AnomalyKind::UndetectedCrash => "a node overlooks a crash",
        AnomalyKind::RestartMissing | AnomalyKind::SlowestWrite => "it takes at least half as long",
    }
}

/// The opposite of the anomaly. It happens if a cause is removed.
fn describe_opposite(anomaly: &Anomaly, scope: FalsePositiveScope) -> String {
    let Anomaly { kind, node, first, nodes, write, .. } = anomaly;
    let write = write.unwrap_or_default();
    match kind {
        AnomalyKind::Silence => "the nodes go on sending".to_owned(),
        AnomalyKind::RestartUnknown => format!("all nodes know that n{node} has restarted"),
        AnomalyKind::JoinUnknown => format!("all nodes know n{node}"),
        AnomalyKind::RestartMissing => format!("all nodes know n{node} in less than half of the time"),
        AnomalyKind::Split => format!("no node considers n{node} dead at the end"),
        AnomalyKind::UndetectedCrash => format!("all nodes notice the crash of n{node}"),
        AnomalyKind::MissingWrite if *nodes == 1 => format!("n{first} gets write {write}"),
        AnomalyKind::MissingWrite => format!("all nodes get write {write}"),
        AnomalyKind::LostWrite => format!("no node loses write {write}"),
        AnomalyKind::SlowestWrite => format!("write {write} takes less than half as long"),
        AnomalyKind::FalsePositive
        | AnomalyKind::DeclaredDeadByFault
        | AnomalyKind::DeclaredDeadByPartition => scope.describe_absence(NodeId(*node)),
    }
}
