//! Traffic counters for the measured phase.
//!
//! [`Meter`] takes readings while the phase runs, and [`Traffic`] holds the resulting deltas.

pub(crate) mod links;
pub(crate) mod message_types;
mod meter;

use std::time::Duration;

use rumormill_net::TrafficCounters;
use rumormill_protocol::{Counter, MessageCategory, NodeId};
use rumormill_results::{
    ConvergenceWindow, FleetResult, Histogram, NodeTraffic, Peak, TransportCounts, Trend,
};
use rumormill_scenario::{Case, FaultKind};

use crate::{
    CounterSnapshot, TimedSnapshot,
    time::micros,
    truth::{GroundTruth, ZoneMap},
};

pub(crate) use meter::Meter;

/// The measured phase is divided into this many equal parts, each ending with a counter snapshot. Comparing
/// them reveals drift and the effect of faults.
pub const SNAPSHOT_INTERVALS: usize = 10;

/// The traffic of the measured phase.
pub(crate) struct Traffic<'a> {
    pub(crate) case: &'a Case,
    /// Snapshots at the start, in the middle and at the end of the phase.
    /// The middle is missing if the run was interrupted before.
    pub(crate) before: TimedSnapshot,
    pub(crate) midpoint: Option<CounterSnapshot>,
    pub(crate) after: TimedSnapshot,
    /// The traffic of each node.
    pub(crate) counters_by_node: Vec<TrafficCounters>,
    /// How long each node was up, in seconds.
    pub(crate) live_seconds: Vec<f64>,
    /// The traffic in each part of the phase, if the run finished it.
    pub(crate) parts: Vec<IntervalCounts>,
    /// Applied writes, counted once per node.
    pub(crate) applied_writes: u64,
    /// The bytes that one node sent in one second. Empty if the run was interrupted before the phase.
    pub(crate) sent_per_second: Histogram,
    /// The largest of those samples over time.
    pub(crate) peaks: Vec<Peak>,
}

/// The counts of one part of the measured phase, for all nodes together. All parts have the same length.
#[derive(Clone, Debug, Default)]
pub(crate) struct IntervalCounts {
    /// Traffic that was sent.
    pub(crate) traffic_counters: TrafficCounters,
    /// How long the nodes were up, in seconds over all nodes.
    pub(crate) node_seconds: f64,
    /// Applied writes, counted once per node. The bytes for writes depend on this number.
    pub(crate) applied_writes: u64,
}

/// Control messages, which help to disseminate writes but don't carry them.
pub(crate) const CONTROL: [MessageCategory; 3] =
    [MessageCategory::Announce, MessageCategory::Pull, MessageCategory::Digest];

/// If joins and leaves are meant to change the cluster's size by more than this, its traffic changes too.
const RESIZED_FRACTION: f64 = 0.1;

/// A cluster without any messages for this time is silent.
const MIN_SILENCE: Duration = Duration::from_secs(10);

impl<'a> Traffic<'a> {
    /// The traffic between two snapshots, without readings in between.
    pub(crate) fn between(
        case: &'a Case,
        truth: &GroundTruth,
        before: TimedSnapshot,
        after: TimedSnapshot,
    ) -> Self {
        Self {
            case,
            counters_by_node: after.snapshot.counters_by_node_since(&before.snapshot),
            live_seconds: truth.generations.seconds(&(before.at..after.at)),
            parts: Vec::new(),
            applied_writes: 0,
            sent_per_second: Histogram::default(),
            peaks: Vec::new(),
            before,
            midpoint: None,
            after,
        }
    }

    pub(crate) fn seconds(&self) -> f64 {
        (self.after.at - self.before.at).as_secs_f64()
    }

    /// Whether a node sent a message with this category at any time of the run.
    pub(crate) fn has_category(&self, category: MessageCategory) -> bool {
        self.after.snapshot.nodes.iter().any(|node| node.traffic_counters.messages[category.index()] > 0)
    }

    /// The messages with this category in the measured phase.
    pub(crate) fn messages(&self, category: MessageCategory) -> u64 {
        self.counters_by_node.iter().map(|traffic_counters| traffic_counters.messages[category.index()]).sum()
    }

    /// The fraction of scheduled syncs that nodes sent in the measured phase. `None` if none was scheduled.
    pub(crate) fn completed_sync_fraction(&self) -> Option<f64> {
        let total = |counter| self.counters_by_node.iter().map(|node| node.counter(counter)).sum::<u64>();
        let sent = total(Counter::SyncsSent);
        let scheduled = sent + total(Counter::SyncsSkipped);
        (scheduled > 0).then(|| sent as f64 / scheduled as f64)
    }

    /// The sum of all nodes' counters.
    pub(crate) fn total(&self) -> TrafficCounters {
        self.counters_by_node.iter().sum()
    }

    /// Messages that were never sent, because a queue was full or the connection failed.
    pub(crate) fn messages_dropped(&self) -> u64 {
        let dropped = |timed: &TimedSnapshot| {
            timed.snapshot.nodes.iter().map(|node| node.messages_dropped).sum::<u64>()
        };
        dropped(&self.after).saturating_sub(dropped(&self.before))
    }

    pub(crate) fn transport(&self) -> TransportCounts {
        let total = self.total();
        TransportCounts {
            submitted_wire_bytes: total.kernel_bytes(self.case.network.ip),
            packets_sent: total.packets,
            kernel_drops: self.after.snapshot.kernel_drops.saturating_sub(self.before.snapshot.kernel_drops),
            dials: total.dials,
            handshakes_failed: total.handshakes_failed,
            slow_peer_disconnects: total.slow_peer_disconnects,
            offloaded_packets: total.offloaded_packets,
            foreign_packets: total.foreign_packets,
            packets_received: total.packets_received,
            cpu_drops: total.cpu_drops,
            uplink_drops: total.uplink_drops,
            downlink_drops: total.downlink_drops,
            send_errors: total.send_errors,
            stray_packets: total.stray_packets,
            malformed_messages: total.malformed_messages,
            ..TransportCounts::default()
        }
    }

    /// Copies of a write beyond the first, per node that applied it.
    /// If a message can carry several writes, the receivers count the copies, and otherwise the senders.
    pub(crate) fn duplicates(&self, traffic_counters: &TrafficCounters, applied: u64) -> Option<f64> {
        let is_single = self.case.subject().gossip.sends_single_writes;
        let copies = if is_single {
            traffic_counters.messages[MessageCategory::Delta.index()]
        } else {
            traffic_counters.counter(Counter::WritesReceived)
        };
        let is_counted = applied > 0 && (is_single || copies > 0);
        is_counted.then(|| (copies as f64 / applied as f64 - 1.0).max(0.0))
    }

    /// Fills in each window's per-write message counts from the part of the phase that contains it.
    pub(crate) fn add_messages(&self, over_time: &mut [ConvergenceWindow]) {
        let length_us = micros(self.case.phases.measure) / SNAPSHOT_INTERVALS as u64;
        for (index, part) in (0..).zip(&self.parts) {
            let tenth = index * length_us..(index + 1) * length_us;
            let is_in_tenth = |writes: &ConvergenceWindow| tenth.contains(&writes.from_us);
            let writes: u64 = over_time.iter().filter(|at| is_in_tenth(at)).map(|at| at.writes).sum();
            let control: u64 =
                CONTROL.iter().map(|category| part.traffic_counters.messages[category.index()]).sum();
            let duplicates = self.duplicates(&part.traffic_counters, part.applied_writes);

            for at in over_time.iter_mut().filter(|at| is_in_tenth(at)) {
                at.control_messages_per_write = Some(control as f64 / writes as f64);
                at.duplicates_per_write = duplicates;
            }
        }
    }

    /// The traffic in each part of the phase, unless the scenario varies it on purpose.
    pub(crate) fn trend(&self) -> Option<Trend> {
        let case = self.case;
        let is_scheduled = !case.faults.is_empty() || !case.stages.is_empty() || !case.writes.is_empty();
        let net_joins = (case.workload.joins_per_second - case.workload.leaves_per_second) * self.seconds();
        let is_resized = net_joins.abs() > RESIZED_FRACTION * case.cluster.nodes as f64;
        let is_complete = self.parts.len() == SNAPSHOT_INTERVALS;
        if is_scheduled || is_resized || case.workload.trace.is_some() || !is_complete {
            return None;
        }

        let per_node = |count: &dyn Fn(&IntervalCounts) -> u64| {
            let rate = |part: &IntervalCounts| count(part) as f64 / part.node_seconds;
            self.parts.iter().map(|part| if part.node_seconds > 0.0 { rate(part) } else { 0.0 }).collect()
        };
        let memory = case.subject().state.key_expiry.after_leave.unwrap_or_default();
        Some(Trend {
            bandwidth: per_node(&|part| part.traffic_counters.wire_bytes(case.network.ip)),
            deliveries: per_node(&|part| part.applied_writes),
            warm_up_bandwidth: Vec::new(),
            churn_memory_seconds: changes_traffic(case).then_some(memory.as_secs_f64()),
        })
    }

    /// The time in the measured phase after which no node sent anything. `None` if that was less than 10 s
    /// before its end.
    pub(crate) fn silent_since(&self) -> Option<Duration> {
        let length = (self.after.at - self.before.at) / self.parts.len().max(1) as u32;
        let silent = self.parts.iter().rev().take_while(|part| part.traffic_counters.packets == 0).count();
        let begins = length * (self.parts.len() - silent) as u32;
        (length * silent as u32 >= MIN_SILENCE && silent < self.parts.len()).then_some(begins)
    }

    /// Each node's traffic, indexed by ID.
    pub(crate) fn by_node(&self) -> Vec<NodeTraffic> {
        let zones = ZoneMap::from_case(self.case);
        let mut nodes = Vec::with_capacity(self.counters_by_node.len());
        for ((id, traffic_counters), &up_seconds) in
            (0..).map(NodeId).zip(&self.counters_by_node).zip(&self.live_seconds)
        {
            nodes.push(NodeTraffic {
                zone: zones.name(id).map(str::to_owned),
                up_seconds,
                sent_wire_bytes: traffic_counters.wire_bytes(self.case.network.ip),
                received_wire_bytes: traffic_counters.wire_bytes_received,
                delta_messages: traffic_counters.messages[MessageCategory::Delta.index()],
            });
        }
        nodes
    }

    /// Fills in the traffic of each agent's nodes.
    pub(crate) fn add_to_agents(&self, mut fleet: FleetResult) -> FleetResult {
        let ip = self.case.network.ip;
        for agent in &mut fleet.agents {
            let nodes = agent.first_node as usize..(agent.first_node + agent.nodes) as usize;
            let agent_counters = self.counters_by_node.get(nodes).unwrap_or_default();
            agent.wire_bytes =
                agent_counters.iter().map(|traffic_counters| traffic_counters.wire_bytes(ip)).sum();
            agent.submitted_wire_bytes =
                agent_counters.iter().map(|traffic_counters| traffic_counters.kernel_bytes(ip)).sum();
        }
        fleet
    }
}

/// Whether joins, leaves or faults can change the traffic during the measured phase. Crashes do not count.
pub(crate) fn changes_traffic(case: &Case) -> bool {
    let has_churn = !case.plan().joins.is_empty() || !case.plan().leaves.is_empty();
    has_churn || case.plan().faults.iter().any(|fault| !matches!(fault.kind, FaultKind::Crash))
}
