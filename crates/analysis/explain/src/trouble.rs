//! Decides whether a repeated run has the same anomaly.

use std::time::Duration;

use rumormill_harness::{Change, TimedEvent};
use rumormill_metrics::{Anomaly, AnomalyKind, VariantResult};
use rumormill_protocol::{Dot, Event, NodeId, Time};

use crate::trace::{RecordedRun, StartKind, is_bad};

/// An anomaly, and the recorded run that has it.
#[derive(Clone, Copy)]
pub(crate) struct Trouble<'a> {
    anomaly: &'a Anomaly,
    seen: &'a RecordedRun,
    /// When the anomaly begins, in microseconds since the start of the measured phase.
    at_us: i64,
    /// How many earlier writes the writer makes at the same time.
    place: usize,
    reached: Reach,
}

/// The write of an anomaly in one run.
struct RepeatedWrite<'a> {
    made: Time,
    dot: Dot,
    arrivals: Vec<&'a TimedEvent>,
}

/// How far a write has spread.
#[derive(Clone, Copy, Default)]
struct Reach {
    /// The number of nodes that got it.
    nodes: usize,
    /// How long the last one waited for it.
    took: Option<Duration>,
}

impl<'a> Trouble<'a> {
    pub(crate) fn new(anomaly: &'a Anomaly, seen: &'a RecordedRun) -> Self {
        let number = anomaly.write.unwrap_or_default();
        let earlier = seen.puts_at(anomaly.node, anomaly.at_us).filter(|put| put.number < number);
        let place = earlier.count();
        let mut trouble = Self { anomaly, seen, at_us: anomaly.at_us, place, reached: Reach::default() };
        trouble.reached = trouble.reach(seen);
        trouble
    }

    /// How long the last node waited for the write.
    pub(crate) fn duration(&self) -> Duration {
        self.reached.took.unwrap_or_default()
    }

    /// The same anomaly in a run with these changes. A write can be made later.
    pub(crate) fn with_changes(&self, changes: &[Change]) -> Self {
        let later = changes.iter().find_map(|change| match change {
            Change::Write { later, .. } => *later,
            _ => None,
        });
        Self { at_us: self.at_us + later.map_or(0, |later| later.as_micros() as i64), ..*self }
    }

    /// Whether a run shows the opposite of the anomaly. That its result does not name the anomaly is not enough.
    pub(crate) fn is_prevented(&self, seen: &RecordedRun, metrics: &VariantResult) -> bool {
        let Anomaly { kind, node, first, nodes, .. } = *self.anomaly;
        let node = NodeId(node);
        let first = NodeId(first);
        let has = |kind, node: Option<NodeId>| {
            metrics
                .anomalies
                .iter()
                .any(|anomaly| anomaly.kind == kind && node.is_none_or(|node| anomaly.node == node.0))
        };
        // In a silent cluster, nothing else can go wrong.
        let is_prevented = match kind {
            AnomalyKind::Silence => true,
            AnomalyKind::RestartUnknown | AnomalyKind::JoinUnknown => {
                let mut starts =
                    seen.starts.iter().filter(|start| start.node == node && start.at > seen.measured);
                starts.any(|start| matches!(start.kind, StartKind::Joins(_))) && !has(kind, Some(node))
            }
            AnomalyKind::RestartMissing => {
                let is_known = !has(AnomalyKind::RestartUnknown, Some(node));
                is_known && halves(absence(seen, node), absence(self.seen, node))
            }
            AnomalyKind::CrashUnnoticed => {
                let last = seen.opinion(first, node, seen.end);
                let is_noticed = last.is_some_and(|last| is_bad(last.event));
                !seen.is_up(node, seen.end) && is_noticed && !has(kind, Some(node))
            }
            AnomalyKind::FalseDeath | AnomalyKind::DeathByFault | AnomalyKind::DeathByPartition => {
                seen.is_up(node, seen.end) && seen.false_deaths(node).next().is_none()
            }
            AnomalyKind::MissingWrite => {
                let arrivals = self.write(seen).map_or(Vec::new(), |write| write.arrivals);
                let has_arrived = arrivals.iter().any(|event| event.node == first);
                has_arrived && arrivals.len() >= self.reached.nodes + nodes as usize
            }
            AnomalyKind::LostWrite => {
                let write = self.write(seen).filter(|write| write.arrivals.len() >= self.reached.nodes);
                write.is_some_and(|write| seen.losses(write.dot).next().is_none())
            }
            AnomalyKind::SlowestWrite => {
                let Reach { nodes, took } = self.reach(seen);
                nodes >= self.reached.nodes && halves(took, self.reached.took)
            }
        };
        is_prevented && !has(AnomalyKind::Silence, None)
    }

    /// Whether a run with another seed has a similar anomaly. If there are several faults, the same ones must hit its nodes.
    pub(crate) fn is_similar(&self, seen: &RecordedRun, metrics: &VariantResult) -> bool {
        let &Anomaly { kind, node, first, write, .. } = self.anomaly;
        if matches!(kind, AnomalyKind::SlowestWrite | AnomalyKind::RestartMissing) {
            return !self.is_prevented(seen, metrics);
        }
        // With several faults, each can have its own consequences.
        let faults = if self.seen.faults.len() > 1 { &self.seen.faults[..] } else { &[] };
        let is_like = |left: u32, right: u32| {
            faults
                .iter()
                .all(|fault| fault.nodes.contains(&NodeId(left)) == fault.nodes.contains(&NodeId(right)))
        };
        metrics.anomalies.iter().any(|other| {
            let is_same_kind = other.kind == kind || other.kind.is_death() && kind.is_death();
            let mut pairs = [(other.node, other.first), (other.first, other.node)].into_iter();
            // In another run, a healthy node can declare the other one dead first.
            let are_alike = pairs.any(|(left, right)| is_like(left, node) && is_like(right, first));
            is_same_kind && are_alike && (write.is_none() || other.at_us == self.at_us)
        })
    }

    /// The number of nodes that get the write, and how long the last one waits for it.
    fn reach(&self, seen: &RecordedRun) -> Reach {
        let Some(RepeatedWrite { made, arrivals, .. }) = self.write(seen) else { return Reach::default() };
        Reach { nodes: arrivals.len(), took: arrivals.last().map(|last| last.at.since(made)) }
    }

    /// The write of the anomaly in a run. Its number can differ.
    fn write<'b>(&self, seen: &'b RecordedRun) -> Option<RepeatedWrite<'b>> {
        let put = seen.puts_at(self.anomaly.node, self.at_us).nth(self.place)?;
        seen.find_write(put.number).map(|(made, dot)| RepeatedWrite {
            made,
            dot,
            arrivals: seen.arrivals(dot),
        })
    }
}

/// Whether a time is less than half of the usual one.
fn halves(now: Option<Duration>, usual: Option<Duration>) -> bool {
    now.zip(usual).is_some_and(|(now, usual)| 2 * now < usual)
}

/// The time from the last start of a node until the last other node considers it alive.
fn absence(seen: &RecordedRun, node: NodeId) -> Option<Duration> {
    let started = seen.starts.iter().rfind(|start| start.node == node && seen.is_up(node, start.at))?;
    let back = seen.opinions(node).filter(|event| matches!(event.event, Event::Alive(_))).last()?;
    Some(back.at.since(started.at))
}
