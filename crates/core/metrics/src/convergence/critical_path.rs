//! Breaks down the latency of each write's slowest delivery.

use std::time::Duration;

use rumormill_protocol::{NodeId, Time};

use super::CriticalPath;
use crate::{Delivery, TransitTimes, truth::WriteCoverage};

/// The path that a write took from its writer to a node.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Route {
    /// A direct delivery is one hop.
    pub(super) hops: u32,
    /// Sums over the hops.
    times: CriticalPath,
}

impl Route {
    /// Traces a delivery back to the writer. Returns `None` if any hop is unknown.
    pub(super) fn trace_back(reach: &WriteCoverage<'_>, mut node: NodeId, mut at: Time) -> Option<Self> {
        let mut route = Self::default();
        for _ in 0..=reach.count_arrivals() {
            if node == reach.dot.writer {
                return Some(route);
            }

            let arrival = reach.arrival(node, at)?;
            let Delivery { from, times } = arrival.delivery?;
            route.add_hop(times);
            node = from;
            at = arrival.at;
        }
        None
    }

    fn add_hop(&mut self, times: TransitTimes) {
        let TransitTimes { propagation_us, queueing_us, retransmission_us } = times;
        self.hops += 1;
        self.times.propagation_us += u64::from(propagation_us);
        self.times.queueing_us += u64::from(queueing_us);
        self.times.retransmission_us += u64::from(retransmission_us);
    }
}

/// The last deliveries of all writes.
#[derive(Clone, Debug, Default)]
pub(super) struct LastDeliveries {
    count: u64,
    hops: u64,
    /// Sums over all writes.
    times: CriticalPath,
}

impl LastDeliveries {
    /// Adds a write's last delivery, which had a latency of `time`.
    pub(super) fn add(&mut self, time: Duration, route: &Route) {
        self.count += 1;
        self.hops += u64::from(route.hops);

        let CriticalPath { propagation_us, queueing_us, retransmission_us, .. } = route.times;
        let network_us = propagation_us + queueing_us + retransmission_us;
        self.times.propagation_us += propagation_us;
        self.times.queueing_us += queueing_us;
        self.times.retransmission_us += retransmission_us;
        self.times.processing_us += (time.as_micros() as u64).saturating_sub(network_us);
    }

    /// The mean number of hops. `None` without deliveries.
    pub(super) fn hops(&self) -> Option<f64> {
        (self.count > 0).then(|| self.hops as f64 / self.count as f64)
    }

    /// The mean times. `None` if the backend does not know them.
    pub(super) fn times(&self) -> Option<CriticalPath> {
        let sums = self.times;
        (sums.propagation_us > 0).then(|| CriticalPath {
            propagation_us: sums.propagation_us / self.count,
            queueing_us: sums.queueing_us / self.count,
            retransmission_us: sums.retransmission_us / self.count,
            processing_us: sums.processing_us / self.count,
        })
    }
}
