//! Many deliveries of one write, which are much cheaper to move and record than separate events.

use rumormill_protocol::{Dot, Event, NodeId, NodeSet, Time};
use rumormill_scenario::Case;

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
    pub fn is_allowed(case: &Case) -> bool {
        case.workload.hot_keys == 0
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

/// Groups deliveries by write. Recording them in chronological order instead would jump between all writes in
/// flight, and miss the cache each time.
#[derive(Debug)]
pub struct DeliveryBatcher {
    /// The nodes whose events must stay in order.
    excluded: NodeSet,
    /// Each writer's batches, sorted by counter.
    by_writer: Vec<Vec<DeliveryBatch>>,
}

impl DeliveryBatcher {
    pub(crate) fn new(writers: usize, excluded: NodeSet) -> Self {
        Self { excluded, by_writer: vec![Vec::new(); writers] }
    }

    /// Adds an event to its batch. Returns `false` if it has to be recorded on its own.
    #[inline]
    pub fn add(&mut self, TimedEvent { at, node, event }: TimedEvent) -> bool {
        let Event::Applied(dot) = event else { return false };
        let Some(batches) = self.by_writer.get_mut(dot.writer.index()) else { return false };
        if self.excluded.contains(node) {
            return false;
        }

        match batches.binary_search_by_key(&dot.counter, |batch| batch.dot.counter) {
            Ok(index) => batches[index].arrivals.push((node, at)),
            Err(index) => {
                batches.insert(index, DeliveryBatch { dot, has_earlier: true, arrivals: vec![(node, at)] });
            }
        }
        true
    }

    /// Returns the batches, ordered by write.
    pub fn finish(self) -> Vec<DeliveryBatch> {
        let mut batches: Vec<_> = self.by_writer.into_iter().flatten().collect();
        for batch in &mut batches {
            batch.arrivals.sort_by_key(|&(node, at)| (at, node));
        }
        batches
    }
}
