//! Counts the latest writes for the live view and the time series.

use rumormill_protocol::Time;

use crate::{
    Histogram,
    truth::{GroundTruth, WriteProgress},
};

/// The writes of a short time. With faults, the values are estimates.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Recent {
    /// Writes that the generator handed to nodes.
    pub offered: u64,
    /// Deliveries, each divided by the number of receivers of its write.
    pub delivered_writes: f64,
    /// The median time until all nodes had a write, over the writes that arrived at their last node. `None` if no write did.
    pub convergence_p50_us: Option<u64>,
    /// The 99th percentile of the same times.
    pub convergence_p99_us: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct RecentWrites {
    offered: u64,
    delivered_writes: f64,
    convergence: Histogram,
}

impl RecentWrites {
    pub(super) const fn record_offer(&mut self) {
        self.offered += 1;
    }

    /// A write arrived at a node.
    #[inline]
    pub(super) fn record_arrival(&mut self, at: Time, progress: WriteProgress, truth: &GroundTruth) {
        let receivers = truth.generations.count_up().saturating_sub(1);
        // Skip arrivals beyond the expected receivers: restarted nodes get old writes again.
        if progress.count == 0 || progress.count > receivers {
            return;
        }
        self.delivered_writes += 1.0 / receivers as f64;
        if progress.count == receivers
            && let Some(intended) = progress.intended_at
        {
            self.convergence.record(at - intended);
        }
    }

    pub(super) fn take(&mut self) -> Recent {
        let convergence = std::mem::take(&mut self.convergence);
        let has_times = convergence.count() > 0;
        Recent {
            offered: std::mem::take(&mut self.offered),
            delivered_writes: std::mem::take(&mut self.delivered_writes),
            convergence_p50_us: has_times.then(|| convergence.quantile(0.5)),
            convergence_p99_us: has_times.then(|| convergence.quantile(0.99)),
        }
    }
}
