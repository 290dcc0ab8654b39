//! How long the measured phase, the faults, a gossip round and the start of the writes take.

use std::time::Duration;

use rumormill_protocol::{
    parse_duration,
    settings::{DAY, SYNC_INTERVAL},
    subject::WarmUps,
};

use crate::{Phases, Scenario, TraceNode};

/// How long to keep measuring after the last fault. Detection and catch-up usually take less than half of this.
pub(crate) const RECOVERY: Duration = Duration::from_secs(30);

/// Even a fast protocol relies on retransmission and repair timers of about a second.
const MIN_ROUND: Duration = Duration::from_secs(1);

/// At this loss rate, most round trips fail.
const HEAVY_LOSS: f64 = 0.3;

/// The default protocol's longest cycle is its broadcast tree rebuild, after both 30 s and 64 writes. These
/// minimums are slightly higher so that the window covers the whole rebuild. At 10 writes/s, three such runs
/// yield enough samples for a p99.
const MIN_DURATION: Duration = Duration::from_secs(35);

const MIN_WRITES: f64 = 70.0;

/// Caps how far a low write rate can extend the phase.
const MAX_WAIT_FOR_WRITES_SECONDS: f64 = 100.0;

const MAX_DURATION: Duration = Duration::from_secs(300);

impl Scenario {
    /// The length of `phases.measure = "auto"`, which covers a whole protocol cycle, whatever the cluster size, as well as
    /// all faults and the recovery from them. It doesn't depend on the sync strategy, so that all rows of a comparison share it.
    pub(crate) fn auto_window(&self) -> Duration {
        let mut window = MIN_DURATION;

        let rate = self.workload.writes_per_second;
        if rate > 0.0 {
            window = window
                .max(Duration::from_secs_f64((MIN_WRITES / rate).min(MAX_WAIT_FOR_WRITES_SECONDS).ceil()));
        }

        let sync_interval =
            self.node.values.get(SYNC_INTERVAL).and_then(|value| parse_duration(value.as_str()?).ok());
        window = window.max(sync_interval.unwrap_or_default());

        let recovered_at = self.whole_bursts(self.recovered_at());
        self.whole_bursts(window).min(MAX_DURATION).max(recovered_at).min(Duration::from_millis(DAY))
    }

    fn whole_bursts(&self, window: Duration) -> Duration {
        let interval = self.workload.burst_interval;
        if interval.is_zero() { window } else { interval.mul_f64(window.div_duration_f64(interval).ceil()) }
    }

    /// How long a measured phase must be to cover all faults and a recovery, or zero without faults. The events of
    /// a trace count too, unless it has writes, which would run out.
    pub fn recovered_at(&self) -> Duration {
        let fault_log = self.workload.trace.as_ref().filter(|trace| trace.outline.writes == 0);
        let traced = fault_log.and_then(|trace| {
            let last = trace.outline.nodes.iter().filter_map(TraceNode::last_change_at).max()?;
            Some(last.saturating_sub(trace.warm_up))
        });

        let Some(end) = self.faults_end_at().max(traced) else { return Duration::ZERO };
        Duration::from_secs_f64((end + RECOVERY).as_secs_f64().ceil()).min(Duration::from_millis(DAY))
    }

    /// When the last `[[fault]]` is over, from the start of the measured phase.
    pub(crate) fn faults_end_at(&self) -> Option<Duration> {
        let ends =
            self.faults.iter().map(|fault| fault.at + fault.over + fault.ends_after().unwrap_or_default());
        Some(ends.max()?.saturating_sub(self.phases.fault_lead_time))
    }

    /// The time from the start of the writes until traffic and stale reads are steady.
    pub fn time_until_steady(&self) -> Duration {
        let rate = self.workload.writes_per_second;
        let has_writes =
            self.peak_writes_per_second() * self.phases.measure.as_secs_f64() >= 0.5 && rate > 0.0;
        let estimates = self.subjects().flat_map(|subject| {
            let WarmUps { connections, writes, .. } = &subject.warm_up;
            connections.iter().chain(writes.iter().filter(move |_| has_writes))
        });
        estimates.map(|estimate| estimate.warm_up(self.cluster.nodes, rate)).max().unwrap_or_default()
    }

    /// Whether the warm-up is the default one, and lasts so long because nodes have connections to open.
    pub fn warms_up_connections(&self) -> bool {
        let mut estimates = self.subjects().filter_map(|subject| subject.warm_up.connections.as_ref());
        estimates.any(|estimate| {
            let needed = estimate.warm_up(self.cluster.nodes, self.workload.writes_per_second);
            needed > Phases::default().warm_up && needed.min(Phases::MAX_AUTO_WARM_UP) == self.phases.warm_up
        })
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
