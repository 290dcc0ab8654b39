//! The nodes that are expected to receive writes.

use std::{collections::BTreeMap, ops::Range};

use rumormill_protocol::{NodeId, Time};

/// One generation of a node, as a receiver of writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Receiver {
    pub(crate) node: NodeId,
    /// The time range in which it is up. The end is [`Self::NEVER`] if it is still up.
    pub(crate) up: Range<Time>,
    /// When it had caught up with earlier writes. `None` if it never did.
    pub(crate) caught_up: Option<Time>,
}

impl Receiver {
    /// The end of a generation that is still going on.
    pub(crate) const NEVER: Time = Time(u64::MAX);

    /// Whether a write with this scheduled time must reach this receiver.
    #[inline]
    pub(crate) fn must_receive(&self, scheduled: Time) -> bool {
        self.caught_up.is_some_and(|since| since <= scheduled) && scheduled < self.up.end
    }

    /// Whether the generation began with a join or a restart during the run.
    #[inline]
    pub(crate) fn is_new(&self) -> bool {
        self.up.start > Time::ZERO
    }

    #[inline]
    pub(crate) fn is_still_up(&self) -> bool {
        self.up.end == Self::NEVER && !self.up.is_empty()
    }
}

/// Every generation of every node. A node's first generation is indexed by its ID.
#[derive(Debug)]
pub(crate) struct Receivers {
    all: Vec<Receiver>,
    /// Indexes of the later generations of restarted nodes, in order.
    later_generations: BTreeMap<NodeId, Vec<usize>>,
}

impl Receivers {
    /// Takes the first generation of each node, in the order of node IDs, and the later generations in order.
    pub(crate) fn new(first: impl IntoIterator<Item = Receiver>, restarted: Vec<Receiver>) -> Self {
        let mut all: Vec<_> = first.into_iter().collect();
        let mut indices = BTreeMap::<_, Vec<_>>::new();
        for (receiver, index) in restarted.iter().zip(all.len()..) {
            indices.entry(receiver.node).or_default().push(index);
        }
        all.extend(restarted);
        Self { all, later_generations: indices }
    }

    pub(crate) fn all(&self) -> &[Receiver] {
        &self.all
    }

    /// The index of the generation in which a node was at this time.
    #[inline]
    pub(crate) fn index(&self, node: NodeId, at: Time) -> Option<usize> {
        if at < self.all.get(node.index())?.up.end {
            return Some(node.index());
        }
        self.later_generations.get(&node)?.iter().copied().find(|&index| at < self.all[index].up.end)
    }

    /// The generations of a node, in order.
    pub(crate) fn generations(&self, node: NodeId) -> impl DoubleEndedIterator<Item = &Receiver> {
        let later = self.later_generations.get(&node).into_iter().flatten();
        self.all.get(node.index()).into_iter().chain(later.map(|&index| &self.all[index]))
    }

    /// Whether a node is up for the whole run.
    pub(crate) fn is_always_up(&self, node: NodeId) -> bool {
        self.all[node.index()].up == (Time::ZERO..Receiver::NEVER)
    }
}
