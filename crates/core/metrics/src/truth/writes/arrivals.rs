//! Compact storage for a write's deliveries.

use rumormill_protocol::{NodeId, Time};

use crate::{Delivery, TransitTimes};

/// Sentinel for deliveries whose sender the backend doesn't know.
const UNKNOWN_SENDER: NodeId = NodeId(u32::MAX);

/// The delivery of a write to a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    pub(crate) at: Time,
    /// `None` if the backend does not know how it came.
    pub(crate) delivery: Option<Delivery>,
}

/// The arrivals of one write. Each takes 16 B, or 32 B if the backend knows its transit times.
#[derive(Debug, Default)]
pub(super) struct WriteArrivals {
    hops: Vec<Hop>,
    /// Parallel to `hops`, but truncated after the last hop with transit times.
    transit_times: Vec<TransitTimes>,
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
    pub(super) fn extend(
        &mut self,
        arrivals: &[(NodeId, Time)],
        delivery: Option<Delivery>,
        expected: usize,
    ) {
        if let Some(delivery) = delivery.filter(|delivery| delivery.times != TransitTimes::default()) {
            self.transit_times.resize(self.hops.len(), TransitTimes::default());
            self.transit_times.extend(arrivals.iter().map(|_| delivery.times));
        }

        // Batches arrive so fast that growing step by step would be a large part of their cost.
        if arrivals.len() > 1 {
            self.hops.reserve_exact(expected.saturating_sub(self.hops.len()));
        }
        let from = delivery.map_or(UNKNOWN_SENDER, |delivery| delivery.from);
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
        let index = self.hops.iter().position(|hop| hop.to == node && hop.at <= until)?;
        let Hop { at, from, .. } = self.hops[index];
        let times = self.transit_times.get(index).copied().unwrap_or_default();
        Some(Arrival { at, delivery: (from != UNKNOWN_SENDER).then_some(Delivery { from, times }) })
    }
}
