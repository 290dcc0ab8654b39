//! Many deliveries of one write, which are much cheaper to move and record than separate events.

use rumormill_protocol::{Dot, Event, NodeId, Time};
use rumormill_scenario::Scenario;

use crate::TimedEvent;

/// Deliveries of one write to several nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryBatch {
    /// The write.
    pub dot: Dot,
    /// Whether the nodes reported [`Event::Applied`] rather than [`Event::Received`].
    pub has_earlier: bool,
    /// When each node got the write, in chronological order.
    pub arrivals: Vec<(NodeId, Time)>,
}

impl DeliveryBatch {
    /// Whether a scenario's deliveries may be batched. Conflicts on shared keys depend on the exact order of
    /// a node's deliveries and writes, which batches don't preserve.
    pub const fn is_allowed(scenario: &Scenario) -> bool {
        scenario.workload.hot_keys == 0
    }

    /// The deliveries as separate events.
    pub fn events(&self) -> impl Iterator<Item = TimedEvent> {
        let event = if self.has_earlier { Event::Applied(self.dot) } else { Event::Received(self.dot) };
        self.arrivals.iter().map(move |&(node, at)| TimedEvent { at, node, event })
    }

    /// Removes and returns the deliveries before `end`, splitting the batches that span it.
    pub fn take_before(batches: &mut Vec<Self>, end: Time) -> Vec<Self> {
        let is_over = |batch: &mut Self| batch.arrivals.last().is_none_or(|&(_, at)| at < end);
        let mut taken: Vec<_> = batches.extract_if(.., is_over).collect();
        for batch in batches {
            let count = batch.arrivals.partition_point(|&(_, at)| at < end);
            if count > 0 {
                taken.push(Self { arrivals: batch.arrivals.drain(..count).collect(), ..*batch });
            }
        }
        taken
    }
}
