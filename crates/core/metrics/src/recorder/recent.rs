//! Counts the latest writes for the live view and the time series.

use crate::{
    Histogram,
    truth::{GroundTruth, WriteProgress},
};

/// Write statistics over a short interval. These assume that each write goes to the nodes that are up right
/// now, so they are approximate while nodes crash or restart.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct RecentWriteStats {
    /// The offered load: the number of writes that the load generator scheduled.
    pub offered: u64,
    /// Writes delivered, counted fractionally: a write that reached half of its receivers adds 0.5.
    pub delivered_writes: f64,
    /// Median convergence latency of the writes that converged in the interval, if any.
    pub convergence_p50_us: Option<u64>,
    /// The corresponding 99th percentile.
    pub convergence_p99_us: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct RecentWrites {
    offered: u64,
    delivered_writes: f64,
    convergence: Histogram,
}

impl RecentWrites {
    pub(super) const fn record_scheduled(&mut self) {
        self.offered += 1;
    }

    #[inline]
    pub(super) fn record_arrivals(&mut self, count: usize, progress: WriteProgress, truth: &GroundTruth) {
        let receivers = truth.generations.count_up().saturating_sub(1);
        // Skip arrivals beyond the expected receivers: restarted nodes get old writes again.
        let expected = progress.count.min(receivers).saturating_sub(progress.count.saturating_sub(count));
        if expected == 0 {
            return;
        }

        self.delivered_writes += expected as f64 / receivers as f64;
        if progress.count >= receivers
            && let Some(scheduled) = progress.scheduled_at
        {
            self.convergence.record(progress.last_at - scheduled);
        }
    }

    pub(super) fn take(&mut self) -> RecentWriteStats {
        let convergence = std::mem::take(&mut self.convergence);
        let has_times = convergence.count() > 0;
        RecentWriteStats {
            offered: std::mem::take(&mut self.offered),
            delivered_writes: std::mem::take(&mut self.delivered_writes),
            convergence_p50_us: has_times.then(|| convergence.quantile(0.5)),
            convergence_p99_us: has_times.then(|| convergence.quantile(0.99)),
        }
    }
}
