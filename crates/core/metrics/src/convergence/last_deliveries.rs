use std::time::Duration;

use rumormill_protocol::{NodeId, Time};

use super::LastTimes;
use crate::{Delivery, TransitTimes, truth::Reach};

/// The way of a write from its writer to a node.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Route {
    /// A write that comes from its writer has one hop.
    pub(super) hops: u32,
    /// Sums over the hops.
    times: LastTimes,
}

impl Route {
    /// The way of a write to a node that got it at this time. `None` if a hop is unknown.
    pub(super) fn trace_back(reach: &Reach<'_>, mut node: NodeId, mut at: Time) -> Option<Self> {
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
        let TransitTimes { distance_us, links_us, losses_us } = times;
        self.hops += 1;
        self.times.distance_us += u64::from(distance_us);
        self.times.links_us += u64::from(links_us);
        self.times.losses_us += u64::from(losses_us);
    }
}

/// The last deliveries of all writes.
#[derive(Clone, Debug, Default)]
pub(super) struct LastDeliveries {
    count: u64,
    hops: u64,
    /// Sums over all writes.
    times: LastTimes,
}

impl LastDeliveries {
    /// Adds the delivery to the last node. It took `time` after the write.
    pub(super) fn add(&mut self, time: Duration, route: &Route) {
        self.count += 1;
        self.hops += u64::from(route.hops);
        let LastTimes { distance_us, links_us, losses_us, .. } = route.times;
        let known_us = distance_us + links_us + losses_us;
        self.times.distance_us += distance_us;
        self.times.links_us += links_us;
        self.times.losses_us += losses_us;
        self.times.nodes_us += (time.as_micros() as u64).saturating_sub(known_us);
    }

    /// The mean number of hops. `None` without deliveries.
    pub(super) fn hops(&self) -> Option<f64> {
        (self.count > 0).then(|| self.hops as f64 / self.count as f64)
    }

    /// The mean times. `None` if the backend does not know them.
    pub(super) fn times(&self) -> Option<LastTimes> {
        let sums = self.times;
        (sums.distance_us > 0).then(|| LastTimes {
            distance_us: sums.distance_us / self.count,
            links_us: sums.links_us / self.count,
            losses_us: sums.losses_us / self.count,
            nodes_us: sums.nodes_us / self.count,
        })
    }
}
