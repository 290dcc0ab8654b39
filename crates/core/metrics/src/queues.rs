//! Gossip queue metrics.

mod collector;

use rumormill_protocol::Unit::{Count, Precise};
use serde::{Deserialize, Serialize};

use crate::{
    Better::Lower,
    Level::Full,
    MeasurementKind, MetricGroup, MetricValue, Section, Statistic,
    Statistic::{Max, Mean},
    field::{Readable, field},
    metric_spec::MetricDefaults,
};

pub(crate) use collector::QueuesCollector;

/// Gossip queue depths, sampled once per second during the measured phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueDepths {
    /// Membership updates.
    pub members: QueueDepth,
    /// Announcements of joins and leaves.
    pub intents: QueueDepth,
    /// Writes.
    pub writes: QueueDepth,
    /// Messages dropped from full queues, summed over all nodes.
    pub dropped: u64,
    /// Queue depth warnings logged, summed over all nodes.
    pub warnings: u64,
}

/// The length of one queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueDepth {
    /// Mean number of messages over all nodes and times.
    pub mean: f64,
    /// Largest number of messages at any node.
    pub max: u64,
}

const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::Queues, MeasurementKind::Times);

/// This group's metrics, in display order.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Gossip queues")
        .with(DEFAULTS.named("queue-members", "Queued membership updates, mean")
            .one(field!(queues?.members).at(Mean), Precise, Lower, Full))
        .with(DEFAULTS.named("queue-members-max", "Queued membership updates, max")
            .one(field!(queues?.members).at(Max), Count, Lower, Full))
        .with(DEFAULTS.named("queue-intents", "Queued joins and leaves, mean")
            .one(field!(queues?.intents).at(Mean), Precise, Lower, Full))
        .with(DEFAULTS.named("queue-intents-max", "Queued joins and leaves, max")
            .one(field!(queues?.intents).at(Max), Count, Lower, Full))
        .with(DEFAULTS.named("queue-writes", "Queued writes, mean")
            .one(field!(queues?.writes).at(Mean), Precise, Lower, Full))
        .with(DEFAULTS.named("queue-writes-max", "Queued writes, max")
            .one(field!(queues?.writes).at(Max), Count, Lower, Full))
        .with(DEFAULTS.named("queue-dropped", "Messages dropped from full queues")
            .one(field!(queues?.dropped), Count, Lower, Full))
        .with(DEFAULTS.named("queue-warnings", "Queue depth warnings, all nodes")
            .one(field!(queues?.warnings), Count, Lower, Full))
}

impl Readable for QueueDepth {
    fn read(&self, statistic: Option<Statistic>) -> Option<MetricValue> {
        match statistic? {
            Mean => self.mean.read(None),
            Max => self.max.read(None),
            _ => None,
        }
    }
}
