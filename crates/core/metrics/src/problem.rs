//! The problems of a measurement, as values. `validate` finds most of them, and `text` has the words of all.

mod details;
mod text;

use std::{collections::BTreeSet, time::Duration};

use rumormill_protocol::RejectReason;

pub use details::{Awaited, Direction, Leaderless, LongestStall, MissingEvents, Remedy, Split, StallEffect};

use crate::{CpuQuota, Drift, IntervalAdjustment, LostPackets, QueueDepth, VerdictStatus};

/// A reason or a warning of a verdict. Its `Display` states the problem, and then the remedy. Shares range from 0 to 1.
///
/// Variants that call for the same action share a [code](Self::code), which scripts rely on. `docs/reference/verdicts.md` lists all codes.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(test, derive(strum::IntoStaticStr, strum::VariantNames))]
#[expect(missing_docs, reason = "the comment of each variant explains its fields")]
pub enum Problem {
    // Missing data.
    /// The user interrupted the run.
    Interrupted,
    /// The command ended before this run started.
    MissingVariant,
    /// The cluster of this variant could not start or continue.
    RunFailed,
    /// The measured phase took no time, or nodes sent no packet in it.
    NothingMeasured,
    /// Only `booted` nodes knew all members when the measured phase began.
    IncompleteBoot { booted: u64, nodes: u64 },
    /// Nodes ended without a fault of the scenario.
    LostNodes { lost: u64, nodes: u64 },
    /// The program of a node ended without a fault of the scenario.
    /// `exit` is its exit code or signal, and `log` has its last lines.
    ProgramEnded { node: String, exit: String, log: String },
    /// The scenario has writes, but none fell into the measured phase.
    NoWriteScheduled,
    /// No node made any of the `due` writes.
    NoWriteMade { due: u64, rejection: Option<RejectReason> },

    // The scenario and the nodes.
    /// Nodes refused some of the `due` writes. `rejection` is the most frequent reason.
    RejectedWrites { rejected: u64, due: u64, rejection: RejectReason },
    /// The scenario uses features that the program does not support or does not log.
    Unsupported { features: Vec<&'static str> },
    /// The user set these keys, but the run ignores them.
    SettingsWithoutEffect { settings: Vec<String> },
    /// The machine could not carry the requested interval of full state.
    SyncIntervalRaised(IntervalAdjustment),
    /// Busy links let a periodic strategy complete only this share of its scheduled rounds.
    SyncBehind { fraction: f64 },
    /// The traffic of writes needs a longer warm-up to become steady.
    ShortWarmUp { warm_up: Duration, needed: Duration },
    /// The traffic still changed by this share between two windows when the warm-up began.
    UnsteadyTraffic { change: f64 },
    /// The state or the bandwidth grew or shrank during the measured phase.
    Drift(Drift),
    /// Of the `values` in one state, this number equalled another one.
    RepeatedValues { repeats: u64, values: u64 },
    /// Nodes cannot take the values, and got letters instead.
    ReplacedValues,
    /// The recipe does not say when the traffic of its program is steady.
    RecipeWithoutSteadyAfter,
    /// The recipe changes these defaults of its program.
    RecipeChangesDefaults { changes: Vec<String> },
    /// The same seed can give other metrics with this library.
    NondeterministicLibrary,
    /// Live nodes miss the probe timeout. `needs_handshake` limits this to probes that first have to open a connection.
    ShortProbeTimeout { round_trip_us: u64, timeout_us: u64, needs_handshake: bool },
    /// A fault came while the failure detector was still learning.
    /// `is_assumed` means that nobody knows whether this program's detector learns.
    YoungDetector { age_us: u64, needed_us: u64, is_assumed: bool },
    /// A fault stopped all `seeds` seed nodes together, and others replaced them.
    ReplacedSeeds { seeds: u64 },
    /// Events had not reached all nodes when the run ended.
    NotConverged(MissingEvents),

    // Agreement.
    /// The nodes had no leader in the whole measured phase.
    NoLeader(Leaderless),
    /// The nodes had more than one leader for this time.
    TwoLeaders { time_us: u64, cause: Split },
    /// Nodes acted on different values for this number of slots.
    ConflictingDecisions { slots: u64, cause: Split },

    // Links, queues and connections.
    /// Packets exceeded the rate of their sender.
    UplinkDrops { packets: u64 },
    /// Packets exceeded the rate of their receiver.
    DownlinkDrops { packets: u64 },
    /// Too much work waited for simulated CPUs.
    CpuDrops { packets: u64 },
    /// Simulated nodes need no CPU time, but the busiest one would need this share of a real core.
    CpuNotModeled { packets_per_second: f64, core_fraction: f64 },
    /// The simulation has no congestion control, which would limit a connection to about `limit_bytes_per_second`.
    NoCongestionControl { limit_bytes_per_second: f64, sent_bytes_per_second: f64 },
    /// Simulated nodes sent datagrams above the limit of UDP.
    OversizedDatagrams { datagrams: u64 },
    /// Messages about members filled the packets, so writes waited.
    WritesBehindMembers { members: QueueDepth },
    /// Nodes would log `warnings` lines about long queues. `depth_max` is the longest queue of a node, in messages.
    LongQueues { warnings: u64, depth_max: u64, dropped: u64 },
    /// Connections were closed, because too much data waited for the peer.
    /// `is_by_fault` means that a fault kept nodes from receiving.
    SendQueueOverflow { connections: u64, is_by_fault: bool },
    /// Handshakes make up this share of the bytes, because nodes connect for the first time.
    FirstContacts { fraction: f64 },
    /// Handshakes make up this share of the bytes, because nodes try to reach crashed nodes.
    DialsToDeadNodes { fraction: f64, dials: u64, failed: u64 },
    /// Handshakes make up this share of the bytes, because nodes open connections again and again.
    RepeatedHandshakes { fraction: f64 },

    // The machine of real nodes.
    /// Nodes woke up late. `changes_bytes` means that late nodes share enough packets to lower the bytes.
    Lag { severity: Severity, p99_us: u64, changes_bytes: bool, remedy: Remedy },
    /// The machine can have added `delay_us` to the way of a message through the cluster.
    /// That is a large part of a measured time.
    DelayedTimes { delay_us: u64, lag_p99_us: u64, remedy: Remedy },
    /// A process stood still after the warm-up began. Only a fleet has a `host`.
    Stall { stall: LongestStall, host: Option<String> },
    /// A process stood still before the warm-up.
    BootStall(LongestStall),
    /// Many short stalls changed a percentile.
    ShortStalls(StallEffect),
    /// Steps of a load test failed because of the machine. `reason` describes the last one.
    DisturbedSteps { steps: u64, repeated: u64, reason: String },
    /// The operating system does not report the usage of the machine.
    UnknownLoad,
    /// The cores were busy for this share of the time.
    BusyCores { severity: Severity, fraction: f64, remedy: Remedy },
    /// Other programs used this share of the CPU.
    OtherPrograms { fraction: f64 },
    /// The kernel throttled the container.
    Throttled { severity: Severity, quota: CpuQuota },
    /// The machine read pages back from swap. About `fitting_nodes` fit into its memory.
    Swap { pages: u64, fitting_nodes: Option<u64> },
    /// Processes waited for memory for this share of the time.
    MemoryWaits { severity: Severity, fraction: f64, fitting_nodes: Option<u64> },
    /// Little memory was free beside that of the run.
    LittleMemory { free_bytes: u64, used_bytes: u64 },
    /// The kernel dropped some of the `sent` packets, because socket buffers were full.
    KernelDrops { severity: Severity, dropped: u64, sent: u64, fitting_nodes: Option<u64> },
    /// The operating system refused to send packets.
    RefusedPackets { packets: u64 },
    /// Nodes received packets that no node had sent.
    ForeignPackets { packets: u64 },
    /// The kernel counted other bytes than the nodes.
    ByteCountMismatch { node_bytes: u64, kernel_bytes: u64 },

    // The hosts of a fleet.
    /// Writes or faults reached the nodes of a host late.
    LateActions { severity: Severity, host: String, late_us: u64 },
    /// The real network lost test packets to or from one host, or between all.
    NetworkLoss { severity: Severity, host: Option<(Direction, String)>, packets: LostPackets },
    /// The coordinator gave up an agent, whose last report came at this time of the run.
    LostHost { host: String, at_us: u64, why: String },
    /// Some times are shorter than the error of the clocks.
    ClockUncertainty { severity: Severity, uncertainty_us: u64 },
    /// The coordinator needed this multiple of the measured phase to record it.
    SlowCoordinator { busy_fraction: f64 },
    /// A problem of a machine, on the worst host of a fleet. `others` are as bad. It has the code of `problem`.
    OnHost { host: String, others: Vec<String>, problem: Box<Problem> },
}

/// The effect of a problem on the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// The reader should know the problem, but the metrics are valid.
    Warning,
    /// The machine was overloaded. That changed only times.
    Delayed,
    /// The machine was overloaded. That changed times and bytes.
    Saturated,
    /// Data is missing.
    Invalid,
}

impl Severity {
    /// The status of a verdict with such a problem.
    pub const fn status(self) -> VerdictStatus {
        match self {
            Self::Warning => VerdictStatus::Valid,
            Self::Delayed | Self::Saturated => VerdictStatus::Saturated,
            Self::Invalid => VerdictStatus::Invalid,
        }
    }
}

impl Problem {
    /// The codes that several variants share.
    const SHARED_CODES: &[&str] = &[
        "interrupted",
        "nothing-measured",
        "short-warm-up",
        "node-exited",
        "rejected-writes",
        "link-drops",
        "gossip-backlog",
        "handshake-overhead",
        "cpu-overload",
        "stall",
        "background-load",
        "low-memory",
        "kernel-drops",
    ];

    /// Whether two saved `(code, message)` pairs report the same problem, possibly with different figures.
    ///
    /// Results don't record the variant, so problems that share a code are told apart by their wording.
    pub fn is_same((code, text): (&str, &str), (other_code, other_text): (&str, &str)) -> bool {
        code == other_code && (!Self::SHARED_CODES.contains(&code) || wording(text) == wording(other_text))
    }

    /// The name of the problem in `result.json`, such as `cpu-overload`.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Interrupted | Self::MissingVariant => "interrupted",
            Self::RunFailed => "run-failed",
            Self::NothingMeasured | Self::NoWriteScheduled => "nothing-measured",
            Self::IncompleteBoot { .. }
            | Self::ShortWarmUp { .. }
            | Self::UnsteadyTraffic { .. }
            | Self::YoungDetector { .. }
            | Self::FirstContacts { .. } => "short-warm-up",
            Self::LostNodes { .. } | Self::ProgramEnded { .. } => "node-exited",
            Self::NoWriteMade { .. } | Self::RejectedWrites { .. } => "rejected-writes",
            Self::Unsupported { .. } => "unsupported",
            Self::SettingsWithoutEffect { .. } => "settings-without-effect",
            Self::SyncIntervalRaised(_) => "sync-interval-raised",
            Self::SyncBehind { .. } => "sync-behind",
            Self::Drift(_) => "drift",
            Self::RepeatedValues { .. } => "repeated-values",
            Self::ReplacedValues => "replaced-values",
            Self::RecipeWithoutSteadyAfter => "recipe-without-steady-after",
            Self::RecipeChangesDefaults { .. } => "recipe-changes-defaults",
            Self::NondeterministicLibrary => "nondeterministic-library",
            Self::ShortProbeTimeout { .. } => "short-probe-timeout",
            Self::ReplacedSeeds { .. } => "replaced-seeds",
            Self::NotConverged(_) => "not-converged",
            Self::NoLeader(_) => "no-leader",
            Self::TwoLeaders { .. } => "two-leaders",
            Self::ConflictingDecisions { .. } => "conflicting-decisions",
            Self::UplinkDrops { .. } | Self::DownlinkDrops { .. } => "link-drops",
            Self::CpuDrops { .. } => "cpu-drops",
            Self::CpuNotModeled { .. } => "cpu-not-modeled",
            Self::NoCongestionControl { .. } => "no-congestion-control",
            Self::OversizedDatagrams { .. } => "oversized-datagrams",
            Self::WritesBehindMembers { .. } | Self::LongQueues { .. } => "gossip-backlog",
            Self::SendQueueOverflow { .. } => "send-queue-overflow",
            Self::DialsToDeadNodes { .. } | Self::RepeatedHandshakes { .. } => "handshake-overhead",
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
            Self::SlowCoordinator { .. } => "slow-coordinator",
            Self::OnHost { problem, .. } => problem.code(),
        }
    }

    /// The effect on the verdict.
    pub fn severity(&self) -> Severity {
        match self {
            Self::Interrupted
            | Self::MissingVariant
            | Self::RunFailed
            | Self::NothingMeasured
            | Self::IncompleteBoot { .. }
            | Self::LostNodes { .. }
            | Self::LostHost { .. }
            | Self::ProgramEnded { .. }
            | Self::NoWriteScheduled
            | Self::NoWriteMade { .. } => Severity::Invalid,
            Self::Stall { .. } => Severity::Saturated,
            Self::Swap { .. } | Self::DelayedTimes { .. } => Severity::Delayed,
            Self::Lag { severity, .. }
            | Self::BusyCores { severity, .. }
            | Self::Throttled { severity, .. }
            | Self::MemoryWaits { severity, .. }
            | Self::KernelDrops { severity, .. }
            | Self::ClockUncertainty { severity, .. }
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

/// The words of a message, without figures and the units that follow them.
fn wording(text: &str) -> BTreeSet<&str> {
    let is_figure = |word: &str| word.contains(|c: char| c.is_ascii_digit());
    let previous = std::iter::once("").chain(text.split_whitespace());
    text.split_whitespace()
        .zip(previous)
        .filter(|(word, previous)| !is_figure(word) && !is_figure(previous))
        .map(|(word, _)| word)
        .collect()
}

#[cfg(test)]
mod tests;
