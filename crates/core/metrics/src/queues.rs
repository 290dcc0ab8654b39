//! Metrics about messages that wait for gossip: their block of `result.json` and their rows of the catalogue.

mod collector;

use rumormill_protocol::Unit::{Count, Precise};
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::Lower,
    Family,
    Level::Full,
    MetricValue, Section, Statistic,
    Statistic::{Max, Mean},
    field::{Readable, field},
    metric_spec::MetricGroup,
};

pub(crate) use collector::QueuesCollector;

/// The queues in which messages wait for gossip, read once per second in the measured phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueDepths {
    /// Messages about the state of members.
    pub members: QueueDepth,
    /// Announcements of joins and leaves.
    pub intents: QueueDepth,
    /// Writes.
    pub writes: QueueDepth,
    /// Messages that all nodes dropped, because a queue was too long.
    pub dropped: u64,
    /// Log lines of all nodes that warn of a long queue.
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

const ROW: MetricGroup = MetricGroup::new(Family::Queues, Basis::Times);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Messages that wait for gossip")
        .with(ROW.named("queue-members", "Waiting messages about members, mean")
            .one(field!(queues?.members).at(Mean), Precise, Lower, Full))
        .with(ROW.named("queue-members-max", "Waiting messages about members, max")
            .one(field!(queues?.members).at(Max), Count, Lower, Full))
        .with(ROW.named("queue-intents", "Waiting joins and leaves, mean")
            .one(field!(queues?.intents).at(Mean), Precise, Lower, Full))
        .with(ROW.named("queue-intents-max", "Waiting joins and leaves, max")
            .one(field!(queues?.intents).at(Max), Count, Lower, Full))
        .with(ROW.named("queue-writes", "Waiting writes, mean")
            .one(field!(queues?.writes).at(Mean), Precise, Lower, Full))
        .with(ROW.named("queue-writes-max", "Waiting writes, max")
            .one(field!(queues?.writes).at(Max), Count, Lower, Full))
        .with(ROW.named("queue-dropped", "Messages dropped from long queues")
            .one(field!(queues?.dropped), Count, Lower, Full))
        .with(ROW.named("queue-warnings", "Log lines about long queues, all nodes")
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
