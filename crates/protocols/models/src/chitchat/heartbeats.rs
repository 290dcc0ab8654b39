use rumormill_protocol::Time;

use super::ChitchatConfig;

/// The intervals between a member's heartbeats, from which a node computes phi.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Heartbeats {
    /// The arrival of the last heartbeat.
    last: Option<Time>,
    /// Number of intervals, at most `sampling_window_size`.
    count: usize,
    /// The sum of these intervals, in seconds.
    sum: f64,
}

/// The weight of `initial_interval` in the mean.
const INITIAL_WEIGHT: f64 = 5.0;

impl Heartbeats {
    /// The heartbeats of a member that has just become known to be alive.
    pub(super) fn begin(now: Time, config: &ChitchatConfig) -> Self {
        Self { last: Some(now), count: 1, sum: config.gossip_interval.as_secs_f64() }
    }

    pub(super) fn record_arrival(&mut self, now: Time, config: &ChitchatConfig) {
        let interval = self.last.replace(now).map(|last| now - last);
        let Some(interval) = interval.filter(|interval| *interval <= config.max_interval) else { return };
        if self.count < config.sampling_window_size {
            self.count += 1;
        } else {
            // The library removes the oldest interval. All intervals of all pairs of nodes would need too much memory.
            self.sum -= self.sum / self.count as f64;
        }
        self.sum += interval.as_secs_f64();
    }

    /// Forgets the intervals, but not the last heartbeat.
    pub(super) fn forget(&mut self) {
        self.count = 0;
        self.sum = 0.0;
    }

    /// The time since the last heartbeat, divided by the mean interval. `None` before the first interval.
    pub(super) fn phi(&self, now: Time, config: &ChitchatConfig) -> Option<f64> {
        let silence = now - self.last.filter(|_| self.count > 0)?;
        let sum = self.sum + INITIAL_WEIGHT * config.initial_interval.as_secs_f64();
        Some(silence.as_secs_f64() * (self.count as f64 + INITIAL_WEIGHT) / sum)
    }
}
