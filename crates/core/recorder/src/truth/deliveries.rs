//! Tracks the pace of deliveries, to tell a slow cluster from a stuck one.

use std::time::Duration;

use rumormill_protocol::Time;

/// Push gossip misses a straggler with a probability of about 1/e per round, so a healthy cluster practically
/// never goes this many rounds without a delivery.
const MAX_IDLE_ROUNDS: u32 = 20;

/// Leaves room for a retransmission timeout, even if no delivery has needed one yet.
const MIN_TIME_TO_SPREAD: Duration = Duration::from_secs(2);
const MAX_TIME_TO_SPREAD: Duration = Duration::from_secs(10);

/// When writes last arrived, and how long they have taken.
#[derive(Debug, Default)]
pub(crate) struct DeliveryPace {
    /// The estimated duration of a gossip round.
    pub(crate) round: Duration,
    /// Whether the network has bandwidth limits, heavy loss or a very high latency.
    pub(crate) has_poor_links: bool,
    /// The time of the last delivery.
    pub(crate) last_at: Time,
    /// When a fault last ended or a node last started. Waiting for that says nothing about the protocol's
    /// speed, so latencies count from here.
    pub(crate) unblocked_at: Time,
    latency_max: Duration,
}

impl DeliveryPace {
    /// Records a delivery. `scheduled_at` is `None` for writes that aren't tracked, such as initial ones.
    #[inline]
    pub(crate) fn record(&mut self, at: Time, scheduled_at: Option<Time>) {
        self.last_at = self.last_at.max(at);
        if let Some(scheduled_at) = scheduled_at {
            self.latency_max = self.latency_max.max(at.since(scheduled_at.max(self.unblocked_at)));
        }
    }

    /// How long a node must stay up after a write to have had its chance to pass it on or to get it.
    pub(crate) fn time_to_spread(&self) -> Duration {
        if self.latency_max.is_zero() {
            return MAX_TIME_TO_SPREAD;
        }
        (2 * self.latency_max).clamp(MIN_TIME_TO_SPREAD, MAX_TIME_TO_SPREAD)
    }

    /// The longest gap between deliveries that slowness can explain. The observed latency covers what the
    /// scenario doesn't reveal, such as backlogs or a library's intervals.
    pub(crate) fn gap_max(&self) -> Duration {
        (self.round * MAX_IDLE_ROUNDS).max(2 * self.latency_max)
    }
}
