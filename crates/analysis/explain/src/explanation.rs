//! The words of a story.

use std::fmt;

use rumormill_harness::{TimedEvent, Transfer};
use rumormill_protocol::{Event, NodeId, Time};
use serde::Serialize;

use crate::{
    FalsePositiveScope,
    trace::{RecordedRun, departure_time, event_subject, is_suspected_or_gone},
};

/// Maximum number of steps. A longer story loses steps of its middle.
const STEPS_MAX: usize = 18;

/// The steps of an incident, in the order of time.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Explanation {
    /// The incident, in a few words.
    pub headline: String,
    /// How it happened.
    pub steps: Vec<Step>,
    /// The number of steps that were left out of the middle.
    pub omitted: usize,
    /// The number of steps before them.
    #[serde(skip)]
    gap: usize,
    /// Sentences about all causes, such as the share of chance.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// One step of a story.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Step {
    /// The time since the start of the measured phase, in microseconds.
    pub at_us: i64,
    /// The number of the node that acts.
    pub node: u32,
    /// The action of the node. The sentence begins with the node, and has no full stop.
    pub text: String,
    /// The message that the step is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<Arrow>,
    /// Present if the incident does not happen without this step. Other simulations have shown it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proof: Option<Proof>,
}

/// The proof that a step is a cause: the run was repeated with one change, and the incident did not happen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Proof {
    /// The change and its consequence, such as `without this, nobody declares n49 dead`.
    pub text: String,
    /// The number of the fault that was left out. Faults are counted from 0, in the order of time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<usize>,
    /// If the fault hits several nodes: those that it had to spare. One of them was enough.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub spared: Vec<u32>,
    /// The messages that arrived instead of being lost, or were lost instead of arriving. One of them was enough.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub messages: Vec<Arrow>,
    /// For how long all messages between these nodes did so, in microseconds. Missing if only single messages did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration_us: Option<u64>,
    /// The number of the `[[write]]` that was left out or made later, counted from 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write: Option<usize>,
    /// How much later it was made, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub later_us: Option<u64>,
    /// The false positives that the change prevents. Missing if it prevents all false positives of the member, or if the
    /// story is about something else.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<FalsePositiveScope>,
}

/// A message from one node to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Arrow {
    /// The sender.
    pub from: u32,
    /// The receiver.
    pub to: u32,
    /// When it left, in microseconds since the start of the measured phase.
    pub sent_us: i64,
    /// Whether it was lost on its way.
    pub is_lost: bool,
}

impl Explanation {
    /// Sorts the steps, and leaves some out if there are too many. Causes and the steps of `nodes` stay.
    pub(crate) fn new(headline: String, mut steps: Vec<Step>, nodes: &[u32], notes: Vec<String>) -> Self {
        steps.sort_by_key(|step| step.at_us);
        let is_spare = |step: &Step| step.proof.is_none() && !nodes.contains(&step.node);
        let spare = steps.iter().filter(|step| is_spare(step)).count();
        let omitted = steps.len().saturating_sub(STEPS_MAX).min(spare);
        // Of the steps that can be left out, the first and the last ones say most.
        let first = (spare - omitted) / 2;
        let dropped: Vec<usize> =
            (0..steps.len()).filter(|index| is_spare(&steps[*index])).skip(first).take(omitted).collect();
        for &index in dropped.iter().rev() {
            steps.remove(index);
        }
        let gap = dropped.first().copied().unwrap_or_default();
        Self { headline, steps, omitted, gap, notes }
    }

    /// The nodes that act or exchange messages, in the order of their first step.
    pub fn nodes(&self) -> Vec<u32> {
        nodes(&self.steps)
    }
}

fn nodes(steps: &[Step]) -> Vec<u32> {
    let mut nodes = Vec::new();
    for step in steps {
        let ends = step.message.map(|message| [message.from, message.to]);
        for node in ends.into_iter().flatten().chain([step.node]) {
            if !nodes.contains(&node) {
                nodes.push(node);
            }
        }
    }
    nodes
}

impl fmt::Display for Explanation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.steps.is_empty() {
            return writeln!(out, "{}: nothing happened in the measured phase.", self.headline);
        }
        writeln!(out, "{}. This happened:\n", self.headline)?;
        for (number, step) in self.steps.iter().enumerate() {
            if self.omitted > 0 && number == self.gap {
                writeln!(out, "{:>12}  {} steps are left out", "…", self.omitted)?;
            }
            writeln!(out, "{:>10.3} s  {}", step.at_us as f64 / 1e6, step.text)?;
            if let Some(proof) = &step.proof {
                writeln!(out, "{:>12}  {}", "→", proof.text)?;
            }
        }
        if !self.notes.is_empty() {
            writeln!(out, "\n{}", self.notes.join(" "))?;
        }
        Ok(())
    }
}

/// Collects steps. Times of the run become times since the start of the measured phase.
pub(crate) struct Steps {
    measured: Time,
    pub(crate) all: Vec<Step>,
}

impl Steps {
    pub(crate) const fn new(measured: Time) -> Self {
        Self { measured, all: Vec::new() }
    }

    /// Adds a step, unless it is known. Returns it.
    pub(crate) fn add(&mut self, at: Time, node: NodeId, text: String) -> &mut Step {
        self.push(Step { at_us: self.offset_us(at), node: node.0, text, message: None, proof: None })
    }

    /// Adds a step that a message causes.
    pub(crate) fn add_message(&mut self, at: Time, message: &Transfer, text: String) -> &mut Step {
        let arrow = self.arrow(message);
        let node = if arrow.is_lost { arrow.from } else { arrow.to };
        self.push(Step { at_us: self.offset_us(at), node, text, message: Some(arrow), proof: None })
    }

    /// Adds an event, with the message that caused it. `what` completes the sentence.
    pub(crate) fn add_event(&mut self, event: &TimedEvent, what: &str) -> &mut Step {
        let node = event.node;
        let Some(delivery) = &event.delivery else {
            return self.add(event.at, node, format!("{node} {what}"));
        };
        let from = delivery.from;
        let message = Transfer { from, to: node, sent: departure_time(event), arrives: Some(event.at) };
        self.add_message(event.at, &message, format!("{node} receives a message of {from}, and {what}"))
    }

    /// Adds a new opinion of a member.
    pub(crate) fn add_status_change(&mut self, recording: &RecordedRun, event: &TimedEvent) -> &mut Step {
        self.add_event(event, &status_change(recording, event))
    }

    pub(crate) fn arrow(&self, message: &Transfer) -> Arrow {
        let Transfer { from, to, sent, arrives } = *message;
        Arrow { from: from.0, to: to.0, sent_us: self.offset_us(sent), is_lost: arrives.is_none() }
    }

    /// The time since the start of the measured phase, in microseconds.
    pub(crate) const fn offset_us(&self, at: Time) -> i64 {
        (at.0 as i64 - self.measured.0 as i64) / 1_000
    }

    /// The nodes that act or exchange messages.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        nodes(&self.all).into_iter().map(NodeId).collect()
    }

    fn push(&mut self, step: Step) -> &mut Step {
        let known = self.all.iter().position(|known| (known.at_us, &known.text) == (step.at_us, &step.text));
        let index = known.unwrap_or_else(|| {
            self.all.push(step);
            self.all.len() - 1
        });
        &mut self.all[index]
    }
}

/// A node's new opinion of a member, as the end of a sentence.
pub(crate) fn status_change(recording: &RecordedRun, event: &TimedEvent) -> String {
    let member = event_subject(event.event).unwrap_or(event.node);
    let too = if recording.has_precedent(event) { " too" } else { "" };
    let before = Time(event.at.0.saturating_sub(1));
    let was_bad = recording
        .status_change(event.node, member, before)
        .is_some_and(|before| is_suspected_or_gone(before.event));
    match event.event {
        Event::Suspected(_) => format!("suspects {member}{too}"),
        Event::DeclaredDead(_) => format!("declares {member} dead{too}"),
        Event::Left(_) => format!("learns that {member} has left"),
        _ => format!("considers {member} alive{}", if was_bad { " again" } else { "" }),
    }
}
