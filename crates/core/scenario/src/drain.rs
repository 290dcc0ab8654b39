//! Time limits for the drain, which extends the cool-down while writes are still propagating.

use std::time::Duration;

use crate::{Phases, Scenario};

/// Even a fast protocol relies on retransmission and repair timers of about a second.
const MIN_ROUND: Duration = Duration::from_secs(1);

const MAX_DRAIN_ROUNDS: u32 = 300;
const MAX_DRAIN: Duration = Duration::from_secs(60 * 60);

/// At this loss rate, most round trips fail.
const HEAVY_LOSS: f64 = 0.3;

impl Scenario {
    /// How long a run may continue past `phases.cool_down`.
    pub fn drain_duration_max(&self) -> Duration {
        if self.phases.cool_down < Phases::MIN_FULL_COOL_DOWN {
            return Duration::ZERO;
        }
        (self.round_duration() * MAX_DRAIN_ROUNDS).min(MAX_DRAIN)
    }

    /// A generous estimate of one gossip round: the longest protocol interval of any node, a round trip, and
    /// the transfer time on the slowest link.
    pub fn round_duration(&self) -> Duration {
        self.longest_interval() + 2 * self.delay_max() + self.transfer_duration()
    }

    fn longest_interval(&self) -> Duration {
        let mut interval = MIN_ROUND;
        for subject in self.subjects() {
            interval = interval.max(subject.period).max(subject.gossip.round_interval());
        }
        interval
    }

    /// Whether the network alone can keep live nodes apart, by making their handshakes and probes time out.
    pub fn has_poor_links(&self) -> bool {
        !self.transfer_duration().is_zero()
            || 2 * self.delay_max() >= MIN_ROUND
            || self.network.loss >= HEAVY_LOSS
    }

    /// How long the slowest link needs for the whole cluster's state, plus one copy of a write per node.
    fn transfer_duration(&self) -> Duration {
        let mut rates = vec![self.network.rate, self.network.downlink_rate];
        rates.extend(self.groups.iter().flat_map(|group| [group.uplink_rate, group.downlink_rate]).flatten());
        rates.extend(self.network_paths().map(|path| path.rate));
        let Some(bits_per_second) = rates.iter().filter_map(|rate| rate.bits_per_second).min() else {
            return Duration::ZERO;
        };

        let write_bytes = self.largest_burst_bytes().max(self.workload.write_bytes);
        let state_bytes = self.cluster.keys_per_node * self.cluster.value_bytes + self.cluster.constant_bytes;
        let bits = 8.0 * self.cluster.nodes as f64 * (state_bytes + write_bytes) as f64;
        Duration::from_secs_f64(bits / bits_per_second as f64)
    }
}
