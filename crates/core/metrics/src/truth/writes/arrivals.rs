//! Compact storage for a write's deliveries.

use rumormill_protocol::{NodeId, Time};

/// Sentinel for deliveries whose sender the backend doesn't know.
const UNKNOWN_SENDER: NodeId = NodeId(u32::MAX);

/// The delivery of a write to a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    pub(crate) at: Time,
    /// `None` if the backend does not know how it came.
    pub(crate) sender: Option<NodeId>,
}

/// The arrivals of one write. Each takes 16 B.
#[derive(Debug, Default)]
pub(super) struct WriteArrivals {
    hops: Vec<Hop>,
}

#[derive(Clone, Copy, Debug)]
struct Hop {
    at: Time,
    from: NodeId,
    to: NodeId,
}

impl WriteArrivals {
    /// Adds arrivals, of which `expected` are likely in total.
    #[inline]
    pub(super) fn extend(&mut self, arrivals: &[(NodeId, Time)], sender: Option<NodeId>, expected: usize) {
        // Batches arrive so fast that growing step by step would be a large part of their cost.
        if arrivals.len() > 1 {
            self.hops.reserve_exact(expected.saturating_sub(self.hops.len()));
        }
        let from = sender.unwrap_or(UNKNOWN_SENDER);
        self.hops.extend(arrivals.iter().map(|&(to, at)| Hop { at, from, to }));
    }

    pub(super) const fn len(&self) -> usize {
        self.hops.len()
    }

    /// The node and the time of each arrival.
    pub(super) fn times(&self) -> impl Iterator<Item = (NodeId, Time)> {
        self.hops.iter().map(|hop| (hop.to, hop.at))
    }

    /// The first arrival at a node that is not later than `until`.
    pub(super) fn find(&self, node: NodeId, until: Time) -> Option<Arrival> {
        let &Hop { at, from, .. } = self.hops.iter().find(|hop| hop.to == node && hop.at <= until)?;
        Some(Arrival { at, sender: (from != UNKNOWN_SENDER).then_some(from) })
    }
}
