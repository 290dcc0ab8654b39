//! Turns proven causes into explanation steps and notes.

use std::collections::BTreeSet;

use rumormill_harness::CapturedMessage;
use rumormill_metrics::{Anomaly, AnomalyKind};
use rumormill_protocol::NodeId;

use crate::{
    FalsePositiveScope,
    explanation::{Proof, Steps},
    faults,
    proof::{Causes, ProvenCause},
    trace::{Put, RecordedRun},
};

/// The maximum number of nodes that a step lists by name.
const NAMED_MAX: usize = 3;

/// Adds an anomaly's proven causes. If no fault is among them, the faults that affected the nodes involved
/// are added for context.
pub(crate) fn add(steps: &mut Steps, recording: &RecordedRun, causes: &Causes, anomaly: &Anomaly) {
    let scope = FalsePositiveScope::new(anomaly, recording);
    let counterfactual = describe_counterfactual(anomaly, scope);

    for cause in &causes.all {
        let mut proof = Proof::default();
        let (step, change) = match cause {
            // Faults are added last, because the other steps determine which ones are relevant.
            ProvenCause::Fault(..) => continue,
            ProvenCause::Lost(messages) => {
                proof.messages = messages.iter().map(|message| steps.traced_message(message)).collect();
                let change = if messages.len() > 1 { "if one of them arrives" } else { "if it arrives" };
                (
                    steps.add_message(messages[0].sent, &messages[0], describe_losses(messages)),
                    change.to_owned(),
                )
            }
            ProvenCause::Partitioned(span, [node, peer]) => {
                let message = CapturedMessage { from: *node, to: *peer, sent: span.start, arrives: None };
                let reply = CapturedMessage { from: *peer, to: *node, ..message };
                proof.messages =
                    [message, reply].iter().map(|message| steps.traced_message(message)).collect();
                proof.duration_us = Some((span.end - span.start).as_micros() as u64);
                let text = format!("messages between {node} and {peer} are lost");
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
                        format!("if messages from {from} to {to} are lost for {} s", duration.as_secs())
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

        proof.text = format!("{change}, {counterfactual}");
        step.proof = Some(proof);
    }

    faults::add(steps, recording, &causes.all, &counterfactual);
    for proof in steps.all.iter_mut().filter_map(|step| step.proof.as_mut()) {
        proof.scope = (!scope.covers_all()).then_some(scope);
    }
}

/// Describes how reproducible the anomaly is, and why the search for causes may be incomplete.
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
        notes.push(format!("The anomaly is intermittent: {}.", rates.join(", and ")));
    }
    if causes.seeds.hits < causes.seeds.runs {
        notes.push(format!("The count for other seeds includes every run in which {}.", describe_kind(kind)));
    }

    if causes.is_nondeterministic {
        notes.push("The library is nondeterministic, so causes cannot be tested.".to_owned());
    } else if causes.is_out_of_time {
        notes.push("Time ran out before all possible causes were tested.".to_owned());
    } else if causes.all.is_empty() && causes.similar.runs > 0 {
        notes.push("No cause could be proven.".to_owned());
    }
    notes
}

fn add_put<'a>(steps: &'a mut Steps, put: &Put) -> &'a mut crate::Step {
    steps.add(put.at, put.node, format!("{} issues write {}", put.node, put.number))
}

/// Describes a set of lost messages by their senders and receivers.
fn describe_losses(messages: &[CapturedMessage]) -> String {
    if let [CapturedMessage { from, to, .. }] = messages {
        return format!("{from}'s message to {to} is lost");
    }

    let list = |end: fn(&CapturedMessage) -> NodeId| {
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

/// Describes a kind of anomaly without naming any node.
const fn describe_kind(kind: AnomalyKind) -> &'static str {
    match kind {
        AnomalyKind::Silence => "all nodes fall silent",
        AnomalyKind::RestartUnknown => "a node never learns of a restart",
        AnomalyKind::JoinUnknown => "a node never learns of a new node",
        AnomalyKind::Split => "a live node is still considered dead at the end",
        AnomalyKind::FalsePositive | AnomalyKind::DeclaredDeadByFault => {
            "a live, reachable node is declared dead"
        }
        AnomalyKind::DeclaredDeadByPartition => "a live node is declared dead",
        AnomalyKind::MissingWrite => "a write never reaches some node",
        AnomalyKind::LostWrite => "a write disappears",
        AnomalyKind::UndetectedCrash => "a node fails to detect a crash",
        AnomalyKind::RestartMissing | AnomalyKind::SlowestWrite => "it takes at least half as long",
    }
}

/// Describes what happens instead of the anomaly once a cause is removed.
fn describe_counterfactual(anomaly: &Anomaly, scope: FalsePositiveScope) -> String {
    let Anomaly { kind, node, first_observer: first, nodes, write, .. } = anomaly;
    let write = write.unwrap_or_default();

    match kind {
        AnomalyKind::Silence => "the nodes keep sending".to_owned(),
        AnomalyKind::RestartUnknown => format!("all nodes know that n{node} has restarted"),
        AnomalyKind::JoinUnknown => format!("all nodes discover n{node}"),
        AnomalyKind::RestartMissing => format!("all nodes rediscover n{node} in less than half the time"),
        AnomalyKind::Split => format!("no node considers n{node} dead at the end"),
        AnomalyKind::UndetectedCrash => format!("all nodes detect n{node}'s crash"),
        AnomalyKind::MissingWrite if *nodes == 1 => format!("n{first} receives write {write}"),
        AnomalyKind::MissingWrite => format!("all nodes receive write {write}"),
        AnomalyKind::LostWrite => format!("no node loses write {write}"),
        AnomalyKind::SlowestWrite => format!("write {write} takes less than half as long"),
        AnomalyKind::FalsePositive
        | AnomalyKind::DeclaredDeadByFault
        | AnomalyKind::DeclaredDeadByPartition => scope.describe_absence(NodeId(*node)),
    }
}
