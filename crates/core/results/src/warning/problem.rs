//! Problems that can affect a measurement.
//!
//! Most are found by the recorder. Their messages are in the `text` module.

mod details;
mod text;

use std::time::Duration;

use rumormill_protocol::RejectReason;

use crate::{CpuQuota, LostPackets, QueueDepth, VerdictStatus};

pub use details::*;

/// A bandwidth or a ratio that repeated values may have changed by this fraction gets no ratio.
pub(crate) const SEVERE_ERROR: f64 = 0.5;

/// A problem reported in a verdict. `Display` prints what happened and what to do about it. Fractions range
/// from 0 to 1.
///
/// Variants that call for the same action share a [code](Self::code), which scripts rely on. Reports show one
/// message per code, so all of a code's messages must recommend that action. The codes are listed in
/// `docs/reference/verdicts.md`.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(test, derive(strum::IntoStaticStr, strum::VariantNames))]
#[expect(missing_docs, reason = "the comment of each variant explains its fields")]
pub enum Problem {
    // Missing data.
    /// The user interrupted the run.
    Interrupted,
    /// The command ended before this run started.
    MissingVariant,
    /// The cluster failed to start or stopped early.
    RunFailed,
    /// The measured phase was empty, or no packets were sent during it.
    NothingMeasured,
    /// Only `booted` nodes knew all members when the measured phase began.
    IncompleteBoot { booted: u64, nodes: u64 },
    /// Only `spread` of a library's or program's `total` initial values reached all nodes.
    IncompleteState { spread: u64, total: u64 },
    /// Nodes exited unexpectedly.
    LostNodes { lost: u64, nodes: u64 },
    /// A node's process exited unexpectedly. `exit` is its exit code or signal, and `log` is the tail of its
    /// log.
    ProgramEnded { node: String, exit: String, log: String },
    /// The scenario has writes, but none fell into the measured phase.
    NoWriteScheduled,
    /// None of the `due` writes was issued.
    NoWriteIssued { due: u64, rejection: Option<RejectReason> },

    // The scenario and the nodes.
    /// Nodes rejected some of the `due` writes. `rejection` is the most frequent reason.
    RejectedWrites { rejected: u64, due: u64, rejection: RejectReason },
    /// The scenario uses features that the program does not support or does not log.
    Unsupported { features: Vec<&'static str> },
    /// The user set these keys, but the run ignores them.
    SettingsWithoutEffect { settings: Vec<String> },
    /// Busy links let a periodic strategy complete only this fraction of its scheduled rounds.
    SyncBehind { fraction: f64 },
    /// More deliveries were outstanding at the end of the `measured` phase than at its start, by this fraction of
    /// its own. They `needed` this much more time.
    DeliveriesAfterPhase { fraction: f64, measured: Duration, needed: Duration },
    /// The opposite, as a fraction of the deliveries that took place in the phase.
    DeliveriesFromWarmUp { fraction: f64 },
    /// The warm-up was too short for write traffic to reach a steady state.
    ShortWarmUp { warm_up: Duration, needed: Duration },
    /// The traffic still changed by this fraction between two windows when the warm-up began.
    UnsteadyTraffic { change: f64 },
    /// The measured phase is shorter than the interval between full syncs.
    RareFullSyncs { interval: Duration },
    /// The state or the bandwidth grew or shrank during the measured phase.
    Drift(Drift),
    /// A node stores more than twice its live data, and `mostly` names the largest part of the rest.
    DeadData { stored_bytes: u64, live_bytes: u64, mostly: &'static str },
    /// The `--values` file has so few distinct values that it distorts the bandwidth. `error` is the
    /// fraction that may be missing.
    RepeatedValues { distinct: u64, needed: u64, error: f64 },
    /// The dictionary is so large compared with its training data that it holds a noticeable part of it.
    SmallTrainingSet { training_bytes: u64, needed_bytes: u64 },
    /// Some of the `due` deletes became writes, because there was no key left to delete.
    TooFewKeys { replaced: u64, due: u64 },
    /// The nodes can't store the configured values, so they were given alphanumeric text instead.
    ReplacedValues,
    /// The recipe doesn't specify when its program reaches a steady state.
    RecipeWithoutSteadyAfter,
    /// The recipe changes these defaults of its program.
    RecipeChangesDefaults { changes: Vec<String> },
    /// The library can produce different metrics from the same seed.
    NondeterministicLibrary,
    /// Live nodes miss the probe timeout. `needs_handshake` limits this to probes that first have to open a
    /// connection.
    ShortProbeTimeout { round_trip_us: u64, timeout_us: u64, needs_handshake: bool },
    /// A fault began while an adaptive failure detector was still warming up. `is_assumed` is set if we don't
    /// know whether the program's detector is adaptive.
    ColdDetector { age_us: u64, needed_us: u64, is_assumed: bool },
    /// A fault stopped all `seeds` seed nodes together, and others replaced them.
    ReplacedSeeds { seeds: u64 },
    /// Events had not reached all nodes when the run ended.
    NotConverged(MissingEvents),
    /// The crash round was skipped, because the cluster had not recovered from its faults.
    NoCrashRound,
    /// This many nodes hold other data than the rest, or received a value with a wrong checksum.
    Diverged { nodes: u64 },

    // Agreement.
    /// The nodes had no leader in the whole measured phase.
    NoLeader(NoLeaderReason),
    /// The nodes had more than one leader for this time.
    TwoLeaders { time_us: u64, cause: SplitBrainCauses },
    /// Nodes decided different values for this many slots.
    ConflictingDecisions { slots: u64, cause: SplitBrainCauses },

    // Links, queues and connections.
    /// Packets were dropped at the sender's rate limit.
    UplinkDrops { packets: u64 },
    /// Packets were dropped at the receiver's rate limit.
    DownlinkDrops { packets: u64 },
    /// Packets were dropped because simulated CPUs were overloaded.
    CpuDrops { packets: u64 },
    /// Simulated nodes need no CPU time, but the busiest one would need this fraction of a real core.
    CpuNotModeled { packets_per_second: f64, core_fraction: f64 },
    /// The scenario may depend on congestion control, but was simulated at message fidelity.
    NoCongestionControl,
    /// Simulated nodes sent datagrams larger than UDP allows.
    OversizedDatagrams { datagrams: u64 },
    /// Membership updates crowded writes out of gossip packets.
    WritesBehindMembers { members: QueueDepth },
    /// Nodes would log `warnings` lines about long queues. `depth_max` is the longest queue of a node, in
    /// messages.
    LongQueues { warnings: u64, depth_max: u64, dropped: u64 },
    /// Connections were closed because their send queues overflowed. `is_by_fault` is set if a fault kept
    /// peers from receiving.
    SendQueueOverflow { connections: u64, is_by_fault: bool },
    /// Handshakes make up this fraction of the bytes because nodes connect for the first time.
    FirstContacts { fraction: f64 },
    /// Handshakes make up this fraction of the bytes because nodes try to reach crashed nodes.
    DialsToDeadNodes { fraction: f64, dials: u64, failed: u64 },
    /// Handshakes make up this fraction of the traffic because nodes keep reconnecting.
    RepeatedHandshakes { fraction: f64 },

    // The machine running real nodes.
    /// Scheduler lag was high. `changes_bytes` is set if it was high enough to lower the bandwidth, since
    /// late nodes coalesce more messages per packet.
    Lag { severity: Severity, p99_us: u64, changes_bytes: bool, remedy: Remedy },
    /// Scheduling may have added up to `delay_us` to end-to-end latency, which is a large part of some
    /// measured latency.
    DelayedTimes { severity: Severity, delay_us: u64, lag_p99_us: u64, remedy: Remedy },
    /// A process stalled after the warm-up began. Only a fleet has a `host`.
    Stall { stall: LongestStall, host: Option<String> },
    /// A process stalled before the warm-up.
    BootStall(LongestStall),
    /// Many short stalls changed a percentile.
    ShortStalls(StallEffect),
    /// Steps of a load test failed because of the machine. `reason` describes the last one.
    DisturbedSteps { steps: u64, repeated: u64, reason: String },
    /// The operating system doesn't report CPU usage.
    UnknownLoad,
    /// The cores were busy for this fraction of the time.
    BusyCores { severity: Severity, fraction: f64, remedy: Remedy },
    /// Other programs used this fraction of the CPU.
    OtherPrograms { fraction: f64 },
    /// The kernel throttled the container.
    Throttled { severity: Severity, quota: CpuQuota },
    /// The machine read pages back from swap. About `fitting_nodes` fit into its memory.
    Swap { pages: u64, fitting_nodes: Option<u64> },
    /// Processes waited for memory for this fraction of the time.
    MemoryWaits { severity: Severity, fraction: f64, fitting_nodes: Option<u64> },
    /// The machine had little memory to spare.
    LittleMemory { free_bytes: u64, used_bytes: u64 },
    /// The kernel dropped some of the `sent` packets because socket buffers were full.
    KernelDrops { severity: Severity, dropped: u64, sent: u64, fitting_nodes: Option<u64> },
    /// The operating system refused to send packets.
    RefusedPackets { packets: u64 },
    /// Nodes received packets from outside the cluster.
    ForeignPackets { packets: u64 },
    /// The kernel's byte count differs from the nodes' own.
    ByteCountMismatch { node_bytes: u64, kernel_bytes: u64 },

    // The hosts of a fleet.
    /// Writes or faults reached the nodes of a host late.
    LateActions { severity: Severity, host: String, late_us: u64 },
    /// The real network lost packets to or from one host, or between all.
    NetworkLoss { severity: Severity, host: Option<(Direction, String)>, packets: LostPackets },
    /// The coordinator lost contact with an agent, which last reported `at_us` into the run.
    LostHost { host: String, at_us: u64, why: String },
    /// Some latencies are smaller than the clock uncertainty between hosts.
    ClockUncertainty { uncertainty_us: u64 },
    /// An agent was given only some of its host's cores.
    SharedHost { host: String, cores: u32, host_cores: u32 },
    /// The coordinator took `busy_fraction` seconds to record each second of the measured phase.
    SlowCoordinator { busy_fraction: f64 },
    /// Attributes `problem` to the worst-affected host, keeping its code and severity. `others` lists the
    /// hosts with the same status.
    OnHost { host: String, others: Vec<String>, problem: Box<Problem> },
}

/// The effect of a problem on the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// Worth knowing about, but the metrics are valid.
    Warning,
    /// The metrics are valid, but cover less than was planned.
    Stopped,
    /// The machine was overloaded, which distorted latencies only.
    Delayed,
    /// The machine was overloaded, which distorted both latencies and bandwidth.
    Saturated,
    /// Data is missing.
    Invalid,
}

impl Severity {
    /// The status of a verdict with such a problem.
    pub const fn status(self) -> VerdictStatus {
        match self {
            Self::Warning => VerdictStatus::Valid,
            Self::Stopped => VerdictStatus::Stopped,
            Self::Delayed | Self::Saturated => VerdictStatus::Saturated,
            Self::Invalid => VerdictStatus::Invalid,
        }
    }
}

impl Problem {
    /// The name of the problem in `result.json`, such as `cpu-overload`.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Interrupted | Self::MissingVariant => "interrupted",
            Self::RunFailed => "run-failed",
            Self::NothingMeasured | Self::NoWriteScheduled => "nothing-measured",
            Self::IncompleteBoot { .. }
            | Self::ShortWarmUp { .. }
            | Self::ColdDetector { .. }
            | Self::FirstContacts { .. } => "short-warm-up",
            Self::IncompleteState { .. } => "incomplete-state",
            Self::UnsteadyTraffic { .. } | Self::RareFullSyncs { .. } => "unsteady-traffic",
            Self::LostNodes { .. } | Self::ProgramEnded { .. } => "node-exited",
            Self::NoWriteIssued { .. } | Self::RejectedWrites { .. } => "rejected-writes",
            Self::Unsupported { .. } => "unsupported",
            Self::SettingsWithoutEffect { .. } => "settings-without-effect",
            Self::SyncBehind { .. } => "sync-behind",
            Self::DeliveriesAfterPhase { .. } => "late-deliveries",
            Self::DeliveriesFromWarmUp { .. } => "warm-up-deliveries",
            Self::Drift(_) => "drift",
            Self::DeadData { .. } => "dead-data",
            Self::RepeatedValues { .. } => "repeated-values",
            Self::SmallTrainingSet { .. } => "small-training-set",
            Self::TooFewKeys { .. } => "too-few-keys",
            Self::ReplacedValues => "replaced-values",
            Self::RecipeWithoutSteadyAfter => "recipe-without-steady-after",
            Self::RecipeChangesDefaults { .. } => "recipe-changes-defaults",
            Self::NondeterministicLibrary => "nondeterministic-library",
            Self::ShortProbeTimeout { .. } => "short-probe-timeout",
            Self::ReplacedSeeds { .. } => "replaced-seeds",
            Self::NotConverged(_) => "not-converged",
            Self::NoCrashRound => "no-crash-round",
            Self::Diverged { .. } => "diverged",
            Self::NoLeader(_) => "no-leader",
            Self::TwoLeaders { .. } => "two-leaders",
            Self::ConflictingDecisions { .. } => "conflicting-decisions",
            Self::UplinkDrops { .. } | Self::DownlinkDrops { .. } => "link-drops",
            Self::CpuDrops { .. } => "cpu-drops",
            Self::CpuNotModeled { .. } => "cpu-not-modeled",
            Self::NoCongestionControl => "no-congestion-control",
            Self::OversizedDatagrams { .. } => "oversized-datagrams",
            Self::WritesBehindMembers { .. } | Self::LongQueues { .. } => "gossip-backlog",
            Self::SendQueueOverflow { .. } => "send-queue-overflow",
            Self::DialsToDeadNodes { .. } | Self::RepeatedHandshakes { .. } => "handshake-overhead",
            Self::DelayedTimes { severity: Severity::Warning, .. } => "scheduling-delay",
            Self::Lag { .. } | Self::DelayedTimes { .. } | Self::BusyCores { .. } => "cpu-overload",
            Self::Stall { .. } | Self::BootStall(_) | Self::ShortStalls(_) => "stall",
            Self::DisturbedSteps { .. } | Self::OtherPrograms { .. } => "background-load",
            Self::UnknownLoad => "unknown-load",
            Self::Throttled { .. } => "throttled",
            Self::Swap { .. } | Self::MemoryWaits { .. } | Self::LittleMemory { .. } => "low-memory",
            Self::KernelDrops { .. } | Self::RefusedPackets { .. } => "kernel-drops",
            Self::ForeignPackets { .. } => "foreign-packets",
            Self::ByteCountMismatch { .. } => "byte-count-mismatch",
            Self::LateActions { .. } => "late-actions",
            Self::NetworkLoss { .. } => "network-loss",
            Self::LostHost { .. } => "lost-host",
            Self::ClockUncertainty { .. } => "clock-uncertainty",
            Self::SharedHost { .. } => "shared-host",
            Self::SlowCoordinator { .. } => "slow-coordinator",
            Self::OnHost { problem, .. } => problem.code(),
        }
    }

    /// The effect on the verdict.
    pub fn severity(&self) -> Severity {
        match self {
            Self::Interrupted | Self::MissingVariant => Severity::Stopped,
            Self::RunFailed
            | Self::NothingMeasured
            | Self::IncompleteBoot { .. }
            | Self::NoCrashRound
            | Self::IncompleteState { .. }
            | Self::LostNodes { .. }
            | Self::LostHost { .. }
            | Self::ProgramEnded { .. }
            | Self::NoWriteScheduled
            | Self::NoWriteIssued { .. } => Severity::Invalid,
            Self::Stall { .. } => Severity::Saturated,
            Self::Swap { .. } => Severity::Delayed,
            Self::Lag { severity, .. }
            | Self::DelayedTimes { severity, .. }
            | Self::BusyCores { severity, .. }
            | Self::Throttled { severity, .. }
            | Self::MemoryWaits { severity, .. }
            | Self::KernelDrops { severity, .. }
            | Self::LateActions { severity, .. }
            | Self::NetworkLoss { severity, .. } => *severity,
            Self::OnHost { problem, .. } => problem.severity(),
            _ => Severity::Warning,
        }
    }

    /// Whether the run ended before everything was measured.
    pub(crate) const fn is_unfinished(&self) -> bool {
        matches!(self, Self::Interrupted | Self::LostHost { .. } | Self::MissingVariant | Self::RunFailed)
    }
}

#[cfg(test)]
mod tests;
