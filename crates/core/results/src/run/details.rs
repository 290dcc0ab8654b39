//! The parts of a run that aren't metrics. They feed warnings, charts and `hunt`, and have no value for a row.

use std::collections::BTreeMap;

use derive_more::Display;
use rumormill_scenario::FaultKind;
use serde::{Deserialize, Serialize};

use crate::{
    Anomaly, Evidence, FleetResult, Metrics, OutageOutcome, OutcomeCounts, QueueDepths, TransportCounts,
    WriteOutcome, text::list,
};

/// The breakdowns and counters that explain a run's metrics. They cover the measured phase unless stated
/// otherwise.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Details {
    /// The faults that began, in order of time.
    pub faults: Vec<FaultReport>,
    /// What became of the scheduled writes.
    pub writes: OutcomeCounts<WriteOutcome>,
    /// What came of the crashes, restarts and leaves, including those of the crash round.
    pub outages: OutcomeCounts<OutageOutcome>,
    /// The stages that began.
    pub stages: Vec<StageResult>,
    /// The zones by name.
    pub zones: BTreeMap<String, ZoneResult>,
    /// Anomalies, worst first. Beyond the first ten, only one of each remaining kind is listed.
    pub anomalies: Vec<Anomaly>,
    /// The nodes and moments behind the peaks and errors.
    #[serde(skip_serializing_if = "Evidence::is_empty")]
    pub evidence: Evidence,
    /// The agents, if the nodes ran in several processes.
    pub fleet: Option<FleetResult>,
    /// The load of the machine.
    pub usage: MachineUsage,
    /// Connections and packets.
    pub transport: TransportCounts,
    /// The member lists at the end.
    pub membership: MembershipResult,
    /// The depths of the gossip queues, if the protocol has any.
    pub queues: Option<QueueDepths>,
    /// The node behind each utilization metric, by the metric's name.
    pub busiest_nodes: BTreeMap<String, u32>,

    /// The sync strategy, if the protocol offers a choice.
    pub strategy: Option<StrategyInfo>,
    /// The duration of the warm-up.
    pub warm_up_seconds: f64,
    /// Whether the nodes joined through seeds, instead of starting with the member list.
    pub has_joined: bool,
    /// The TCP congestion control algorithm of external programs.
    pub congestion_control: Option<String>,
    /// What made real nodes cheaper than separate processes.
    pub optimizations: Vec<Optimization>,
    /// The hash of all packets, if they were simulated.
    pub packet_hash: Option<String>,

    /// Why the replicas weren't compared at the end.
    pub not_checked: Option<NotChecked>,
    /// Why `kernel-total` is missing.
    pub kernel_not_checked: Option<String>,
    /// Absent if faults, stages or a trace vary the traffic on purpose.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trend: Option<crate::Trend>,
    /// Whether catch-up is missing because the nodes don't report versions.
    pub is_catch_up_unreported: bool,
    /// The fraction of the true bandwidth that may be missing because values repeat, or 0 below 10%.
    pub repeated_values_error: f64,

    /// The combined uptime of the nodes, which is the divisor of `bandwidth-mean`.
    pub sending_node_seconds: f64,
    /// Nodes that knew all members and had their connections at the end of the boot.
    pub booted_nodes: u64,
    /// Nodes that joined after the boot.
    pub joined_nodes: u64,
    /// Nodes that left.
    pub departed_nodes: u64,
    /// Live nodes that had not caught up when the run ended.
    pub nodes_still_behind: u64,
    /// Live nodes that did not follow a leader at the end, if they elect one.
    pub nodes_without_leader: u64,
    /// Writes to a shared key, in any phase, whose restarted writer hadn't recovered its previous write to that key.
    pub blind_overwrites: u64,
    /// Slots that can't be decided, because at least half of the nodes lost their votes.
    pub slots_without_majority: u64,
    /// The time in which false positives were counted, summed over the live nodes.
    pub observed_node_seconds: u64,
    /// The longest time for which a live node was considered dead. Healthy nodes take precedence.
    pub longest_false_positive_seconds: f64,
    /// Applied writes, counted once per node.
    pub writes_applied: u64,
    /// Writes issued more than 100 ms behind schedule (1 s for programs), other than because of a fault.
    pub late_writes: u64,
    /// The fraction of expected deliveries that had arrived or been superseded when the run ended.
    pub arrived_fraction: f64,
    /// The part of `disappeared` where no fault affected the writer or the receiver.
    pub disappeared_between_healthy: u64,
}

/// A sync strategy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StrategyInfo {
    /// Its name.
    pub name: String,
    /// One sentence on what nodes send.
    pub description: String,
    /// The sync interval, unless writes are sent immediately.
    pub interval_seconds: Option<f64>,
}

/// One stage of the measured phase.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StageResult {
    /// The start, relative to that of the measured phase.
    pub start_seconds: f64,
    /// The duration.
    pub seconds: f64,
    /// Whether the rate falls after this stage, and did not fall before it.
    pub is_spike: bool,
    /// Its throughput, convergence and bandwidth. A spike has a `backlog-recovery` if all writes arrived.
    #[serde(flatten)]
    pub metrics: Metrics,
}

/// What the nodes of one zone observed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ZoneResult {
    /// The initial number of nodes.
    pub nodes: u64,
    /// `delivery`, `convergence` and `detection-per-observer` within the zone.
    #[serde(flatten)]
    pub metrics: Metrics,
    /// The bytes that its nodes sent to each zone.
    pub sent_bytes: BTreeMap<String, u64>,
    /// The median delivery latency of each zone's writes.
    pub delivery_seconds: BTreeMap<String, f64>,
    /// Its false positives about each zone's members, counted once per observer.
    pub false_positives: BTreeMap<String, u64>,
}

/// Why the state of the nodes was not checked.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum NotChecked {
    /// The protocol stores no keys, or a live node didn't report them.
    #[display("the nodes don't report their keys and values")]
    NotReported,
    /// A library delivered values without checksums, or delivered none.
    #[display("the library didn't report checksums of received values")]
    NoChecksums,
    /// A partition, pause or block lasted until the end.
    #[display("a partition or pause lasted until the end")]
    FaultActive,
    /// Writes were missing, but may still have been in flight when the run ended.
    #[display("writes may still have been in flight")]
    WritesMissing,
}

/// The live nodes' final membership views, counted in (observer, member) pairs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MembershipResult {
    /// Nodes that were up at the end.
    pub observers: u64,
    /// Members whose state was compared.
    pub members: u64,
    /// Live members that the observer considers alive.
    pub alive_entries: u64,
    /// Live members that the observer suspects.
    pub suspect_entries: u64,
    /// Live members that the observer considers dead or gone.
    pub false_positive_entries: u64,
    /// Live members that the observer does not know.
    pub unknown_entries: u64,
    /// Dead or gone members that the observer considers alive or only suspects.
    pub undetected_dead_entries: u64,
    /// Restarted members that the observer knows only from before their restart.
    pub stale_generation_entries: u64,
}

/// A scenario fault, and how long its effects lasted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FaultReport {
    /// Kind of the fault, as in the scenario.
    #[cfg_attr(test, schemars(with = "String"))]
    pub kind: FaultKind,
    /// Number of affected nodes.
    pub nodes: u64,
    /// Start, relative to the beginning of the measured phase. Negative if the fault began before it.
    pub at_us: i64,
    /// End, relative to the beginning of the measured phase. Absent if the fault does not end.
    pub until_us: Option<i64>,
    /// How long it lasted at each node. Absent if it does not end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_us: Option<u64>,
    /// For a partition: the number of its nodes that others declared dead before its end.
    pub declared_dead: u64,
    /// For a partition: time from its start until all separated pairs of nodes considered each other
    /// dead. Absent if that was not reached, or if the partition separates only two groups of several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detected_us: Option<u64>,
    /// Time from the end of the fault until no live node considered another live node dead. 0 if none did
    /// after the end. Absent if one still did when the run ended, or if the fault does not end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub false_positives_cleared_us: Option<u64>,
    /// Time from the end of the fault until no live node suspected another live node or considered it dead.
    /// Absent if that was not reached, or if the fault does not end.
    ///
    /// For a `join_storm`, the time runs from its beginning until the new nodes and the earlier nodes knew
    /// each other.
    pub healed_us: Option<u64>,
    /// Time from the end of the fault until all nodes had the writes that they should have received before
    /// its end, and those that returned had caught up. Absent if that was not reached, or if the fault does not end.
    pub converged_us: Option<u64>,
}

impl FaultReport {
    /// Whether the fault ended.
    pub const fn has_ended(&self) -> bool {
        self.until_us.is_some()
    }

    /// The time from its end until both views and data were back to normal. A join storm only has the former.
    pub fn back_to_normal_us(&self) -> Option<u64> {
        let converged_us = if self.has_ended() { self.converged_us? } else { 0 };
        Some(self.healed_us?.max(converged_us))
    }
}

/// An optimization that makes real nodes use less CPU or memory than they would on separate hosts. None of
/// them changes what is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Optimization {
    /// Nodes in the same process share one copy of identical state.
    SharedStores,
    /// Each certificate's CA signature is verified once per process. Every handshake still authenticates both
    /// peers.
    SharedCertificateChecks,
    /// Consecutive packets to the same peer are sent as one GSO batch.
    SegmentationOffload,
}

impl Optimization {
    /// Describes `optimizations` in one sentence, or returns `None` if there are none.
    pub fn sentence(optimizations: &[Self]) -> Option<String> {
        let names: Vec<_> = optimizations.iter().map(|optimization| optimization.name().to_owned()).collect();
        (!names.is_empty())
            .then(|| format!("These nodes are cheaper than separate processes, because of {}.", list(&names)))
    }

    const fn name(self) -> &'static str {
        match self {
            Self::SharedStores => "shared stores",
            Self::SharedCertificateChecks => "shared certificate checks",
            Self::SegmentationOffload => "segmentation offload",
        }
    }
}

/// Process and machine load during the measured phase. CPU fractions range from 0 to 1 and are relative to
/// all cores available to the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct MachineUsage {
    /// Duration on the wall clock.
    pub wall_seconds: f64,
    /// CPU time of this run, user and system, over all its threads.
    pub cpu_seconds: f64,
    /// CPU time used by real nodes or a library, excluding the coordinator and waits at the stepped clock's barrier.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes_cpu_seconds: Option<f64>,
    /// Total resident memory of the programs or the library at the end of the phase.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes_rss_bytes: Option<u64>,
    /// CPU use of all processes on these cores. Absent if it cannot be read.
    pub machine_busy_fraction: Option<f64>,
    /// CPU use of other processes on these cores.
    pub other_cpu_fraction: Option<f64>,
    /// Pages that the machine read back from swap.
    pub swapped_in_pages: Option<u64>,
    /// How often the harness or a program had to wait for a page to be read from swap or from a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub major_faults: Option<u64>,
    /// Fraction of time in which at least one process of the machine waited for memory. Absent if it cannot
    /// be read.
    pub memory_stalled_fraction: Option<f64>,
    /// Memory that this process could still allocate, at the beginning or end of the phase, whichever was
    /// less. Absent if it cannot be read.
    pub memory_available_bytes: Option<u64>,
    /// Peak memory of the whole harness in the phase, including any runs in parallel. Absent if unknown.
    pub peak_rss_bytes: Option<u64>,
    /// The container's CPU limit. Absent if there is none, and in virtual time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_quota: Option<CpuQuota>,
}

impl MachineUsage {
    /// How long an SSD takes to read a page from swap.
    const SWAP_IN_SECONDS: f64 = 100e-6;
    /// The most of the machine's memory pressure that one major fault accounts for.
    const FAULT_SECONDS: f64 = 1e-3;

    /// Estimates the fraction of time in which this run's processes waited for memory. The machine's swapping and
    /// pressure only count as far as their own faults can explain them.
    pub fn memory_wait_fraction(&self) -> f64 {
        let faults = self.major_faults.unwrap_or(0);
        let seconds = self.wall_seconds.max(f64::MIN_POSITIVE);
        let by_swap = faults.min(self.swapped_in_pages.unwrap_or(0)) as f64 * Self::SWAP_IN_SECONDS / seconds;
        let by_pressure =
            self.memory_stalled_fraction.unwrap_or(0.0).min(faults as f64 * Self::FAULT_SECONDS / seconds);
        by_swap.max(by_pressure).min(1.0)
    }
}

/// A cgroup CPU limit. Once it is used up, the kernel throttles all threads in the group until the end of the
/// period, typically 100 ms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CpuQuota {
    /// The limit in cores, such as 0.5.
    pub cores: f64,
    /// Fraction of the periods in which the group was throttled, from 0 to 1.
    pub throttled_fraction: f64,
    /// Time for which the group was throttled, summed over all cores.
    pub throttled_seconds: f64,
}
