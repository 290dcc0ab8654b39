//! The [`Explanation`] type, its text rendering, and a builder for its steps.

use std::fmt;

use rumormill_harness::{CapturedMessage, TimedEvent};
use rumormill_protocol::{Event, NodeId, Time};
use serde::Serialize;

use crate::{
    FalsePositiveScope,
    trace::{RecordedRun, departure_time, event_subject, is_suspected_or_gone},
};

/// Longer explanations are shortened by omitting steps from the middle.
const STEPS_MAX: usize = 18;

/// A chronological account of an incident.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Explanation {
    /// A short description of the incident.
    pub headline: String,
    /// The events that led to the incident, in chronological order.
    pub steps: Vec<Step>,
    /// The number of steps omitted from the middle.
    pub omitted: usize,
    /// The index in `steps` where the omission begins.
    #[serde(skip)]
    gap: usize,
    /// General remarks, such as how reproducible the anomaly is.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// One event in an [`Explanation`].
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Step {
    /// The time since the start of the measured phase, in microseconds.
    pub at_us: i64,
    /// The ID of the acting node.
    pub node: u32,
    /// What happened, as a sentence without a final period.
    pub text: String,
    /// The message that the step is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<TracedMessage>,
    /// Present if reruns showed that the incident doesn't happen without this step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proof: Option<Proof>,
}

/// Evidence that a step is a cause: a rerun with one change in which the incident did not happen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Proof {
    /// The change and its consequence, such as `without this, no node declares n49 dead`.
    pub text: String,
    /// The index of the omitted fault, in chronological order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<usize>,
    /// For a fault with several targets, the nodes of which sparing any one was enough.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub spared: Vec<u32>,
    /// The messages that were delivered instead of lost, or vice versa. Changing any one was enough.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub messages: Vec<TracedMessage>,
    /// How long all messages between these nodes were changed, in microseconds. Absent if only individual
    /// messages were.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration_us: Option<u64>,
    /// The index of the `[[write]]` that was omitted or delayed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write: Option<usize>,
    /// The write's delay, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub later_us: Option<u64>,
    /// The false positives that the change prevents. Absent if it prevents all of those about the member, or
    /// if the anomaly is of another kind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<FalsePositiveScope>,
}

/// A message from one node to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct TracedMessage {
    /// The sender.
    pub from: u32,
    /// The receiver.
    pub to: u32,
    /// The send time, in microseconds since the start of the measured phase.
    pub sent_us: i64,
    /// Whether the message was lost.
    pub is_lost: bool,
}

impl Explanation {
    /// Sorts the steps and omits some if there are too many. Proven causes and the steps of `nodes` are
    /// always retained.
    pub(crate) fn new(headline: String, mut steps: Vec<Step>, nodes: &[u32], notes: Vec<String>) -> Self {
        steps.sort_by_key(|step| step.at_us);
        let is_optional = |step: &Step| step.proof.is_none() && !nodes.contains(&step.node);
        let optional = steps.iter().filter(|step| is_optional(step)).count();
        let omitted = steps.len().saturating_sub(STEPS_MAX).min(optional);

        // The first and last steps are the most informative, so omit from the middle.
        let first = (optional - omitted) / 2;
        let dropped: Vec<usize> =
            (0..steps.len()).filter(|index| is_optional(&steps[*index])).skip(first).take(omitted).collect();
        for &index in dropped.iter().rev() {
            steps.remove(index);
        }

        let gap = dropped.first().copied().unwrap_or_default();
        Self { headline, steps, omitted, gap, notes }
    }

    /// The nodes involved, in order of first appearance.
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

        writeln!(out, "{}:\n", self.headline)?;
        for (number, step) in self.steps.iter().enumerate() {
            if self.omitted > 0 && number == self.gap {
                writeln!(out, "{:>12}  {} steps omitted", "…", self.omitted)?;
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

/// Collects steps, converting run times to offsets from the start of the measured phase.
pub(crate) struct Steps {
    measurement_start: Time,
    pub(crate) all: Vec<Step>,
}

impl Steps {
    pub(crate) const fn new(measurement_start: Time) -> Self {
        Self { measurement_start, all: Vec::new() }
    }

    /// Adds a step, or returns the existing one with the same time and text.
    pub(crate) fn add(&mut self, at: Time, node: NodeId, text: String) -> &mut Step {
        self.push(Step { at_us: self.offset_us(at), node: node.0, text, message: None, proof: None })
    }

    /// Adds a step for a delivered or lost message.
    pub(crate) fn add_message(&mut self, at: Time, message: &CapturedMessage, text: String) -> &mut Step {
        let arrow = self.traced_message(message);
        let node = if arrow.is_lost { arrow.from } else { arrow.to };
        self.push(Step { at_us: self.offset_us(at), node, text, message: Some(arrow), proof: None })
    }

    /// Adds an event along with the message that caused it. `what` is a verb phrase with the node as its
    /// subject.
    pub(crate) fn add_event(&mut self, event: &TimedEvent, what: &str) -> &mut Step {
        let node = event.node;
        let Some(delivery) = &event.delivery else {
            return self.add(event.at, node, format!("{node} {what}"));
        };
        let from = delivery.from;
        let message =
            CapturedMessage { from, to: node, sent: departure_time(event), arrives: Some(event.at) };
        self.add_message(event.at, &message, format!("{node} receives a message from {from} and {what}"))
    }

    /// Adds a change in a node's membership view.
    pub(crate) fn add_status_change(&mut self, recording: &RecordedRun, event: &TimedEvent) -> &mut Step {
        self.add_event(event, &status_change(recording, event))
    }

    pub(crate) fn traced_message(&self, message: &CapturedMessage) -> TracedMessage {
        let CapturedMessage { from, to, sent, arrives } = *message;
        TracedMessage { from: from.0, to: to.0, sent_us: self.offset_us(sent), is_lost: arrives.is_none() }
    }

    /// The time since the start of the measured phase, in microseconds.
    pub(crate) const fn offset_us(&self, at: Time) -> i64 {
        (at.0 as i64 - self.measurement_start.0 as i64) / 1_000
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

/// Describes a status change as a verb phrase, such as `suspects n3`.
pub(crate) fn status_change(recording: &RecordedRun, event: &TimedEvent) -> String {
    let member = event_subject(event.event).unwrap_or(event.node);
    let too = if recording.was_seen_elsewhere_first(event) { " too" } else { "" };
    let before = Time(event.at.0.saturating_sub(1));
    let was_suspected_or_gone = recording
        .status_change(event.node, member, before)
        .is_some_and(|before| is_suspected_or_gone(before.event));

    match event.event {
        Event::Suspected(_) => format!("suspects {member}{too}"),
        Event::DeclaredDead(_) => format!("declares {member} dead{too}"),
        Event::Left(_) => format!("learns that {member} has left"),
        _ => format!("considers {member} alive{}", if was_suspected_or_gone { " again" } else { "" }),
    }
}
