//! A problem that can affect a measurement. Each is declared by the rule that finds it, usually in the recorder.

use crate::VerdictStatus;

/// A bandwidth or a ratio that repeated values may have changed by this fraction gets no ratio.
pub const SEVERE_ERROR: f64 = 0.5;

/// The codes that other parts of the program act on.
pub mod code {
    /// The command ended before everything was measured.
    pub const INTERRUPTED: &str = "interrupted";
    /// The run was stopped before it ran out of memory.
    pub const OUT_OF_MEMORY: &str = "out-of-memory";
    /// The initial state didn't reach all nodes.
    pub const INCOMPLETE_STATE: &str = "incomplete-state";
    /// Nodes ended up with different data.
    pub const DIVERGED: &str = "diverged";
    /// Some latencies are too short for the hosts' clocks to measure.
    pub const CLOCK_UNCERTAINTY: &str = "clock-uncertainty";
    /// The measured phase carried fewer deliveries than its writes needed.
    pub const LATE_DELIVERIES: &str = "late-deliveries";
    /// The measured phase carried more deliveries than its writes needed.
    pub const WARM_UP_DELIVERIES: &str = "warm-up-deliveries";
    /// Dead data makes some strategies look more expensive than they have to be.
    pub const DEAD_DATA: &str = "dead-data";
    /// Skipped sync rounds make a strategy look cheaper than it is.
    pub const SYNC_BEHIND: &str = "sync-behind";
    /// The real network between the hosts lost too many packets.
    pub const NETWORK_LOSS: &str = "network-loss";
    /// The traffic was still rising or falling.
    pub const DRIFT: &str = "drift";
    /// A modeled link was saturated.
    pub const LINK_FULL: &str = "link-full";
    /// A modeled CPU was saturated.
    pub const CPU_FULL: &str = "cpu-full";
    /// The nodes fell behind.
    pub const GOSSIP_BACKLOG: &str = "gossip-backlog";
    /// The cluster ended in several parts.
    pub const SPLIT_CLUSTER: &str = "split-cluster";
    /// Some events had not reached all nodes.
    pub const NOT_CONVERGED: &str = "not-converged";
    /// The cluster had not settled when the measurement began.
    pub const SHORT_WARM_UP: &str = "short-warm-up";
    /// The measured phase began before all nodes were up.
    pub const FAILED_BOOT: &str = "failed-boot";
    /// The run stopped waiting for its writes, because the cluster was falling apart.
    pub const COLLAPSED: &str = "collapsed";
    /// The cluster had not recovered in time for the crash round.
    pub const NO_CRASH_ROUND: &str = "no-crash-round";
    /// Live nodes can't answer a probe in time.
    pub const SHORT_PROBE_TIMEOUT: &str = "short-probe-timeout";
    /// The machine's CPU delayed the nodes.
    pub const CPU_OVERLOAD: &str = "cpu-overload";
    /// A node ended on its own.
    pub const NODE_EXITED: &str = "node-exited";
    /// The measured phase had no packets or no writes.
    pub const NOTHING_MEASURED: &str = "nothing-measured";
    /// The modeled implementation would refuse a state of this size.
    pub const OVERSIZED_STATE: &str = "oversized-state";
    /// The nodes rejected some or all of the writes.
    pub const REJECTED_WRITES: &str = "rejected-writes";

    /// The reasons for an invalid run that lie with the nodes, provided that other nodes can run the same scenario.
    pub const NODE_DEFECTS: [&str; 9] = [
        INCOMPLETE_STATE,
        FAILED_BOOT,
        NODE_EXITED,
        NOTHING_MEASURED,
        REJECTED_WRITES,
        NO_CRASH_ROUND,
        SPLIT_CLUSTER,
        LINK_FULL,
        CPU_FULL,
    ];
}

/// A problem to add to a [`Verdict`](crate::Verdict).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The effect on the verdict.
    pub severity: Severity,
    /// The name that scripts rely on, such as `cpu-overload`. Reports show one text per code, so problems may only
    /// share a code if they share a remedy. `docs/reference/verdicts.md` lists the codes.
    pub code: &'static str,
    /// What happened and what to do about it, in complete sentences.
    pub text: String,
    /// Whether it ended the run before everything was measured.
    pub ends_run: bool,
    /// The most that it added to any latency, if that is all it did.
    pub delay_us: Option<u64>,
}

/// Returns a [`Problem`] if a condition holds. The severity and the code are followed by the arguments of `format!`.
#[macro_export]
macro_rules! problem_if {
    ($condition:expr, $severity:expr, $code:expr, $($text:tt)+) => {
        if $condition { Some($crate::Problem::new($severity, $code, format!($($text)+))) } else { None }
    };
}

impl Problem {
    /// Creates a problem. See also [`problem_if!`].
    pub fn new(severity: Severity, code: &'static str, text: impl Into<String>) -> Self {
        Self { severity, code, text: text.into(), ends_run: false, delay_us: None }
    }

    /// The user interrupted the run.
    pub fn interrupted() -> Self {
        let text = "The run was interrupted, so the metrics cover only part of it. Let it finish if it has \
                    to pass a threshold or `diff`.";
        Self { ends_run: true, ..Self::new(Severity::Stopped, code::INTERRUPTED, text) }
    }

    /// The command ended before this run started.
    pub fn not_started() -> Self {
        let text = "The command stopped before all runs were measured. Rerun the command.";
        Self { text: text.to_owned(), ..Self::interrupted() }
    }

    /// The run was stopped before it ran out of memory.
    pub fn out_of_memory() -> Self {
        let text = "The run was stopped because it was about to run out of memory. Free some memory, or use fewer \
                    nodes, less state or a lower --rate.";
        Self { ends_run: true, ..Self::new(Severity::Invalid, code::OUT_OF_MEMORY, text) }
    }

    /// The run ended with an error instead of a result.
    pub fn run_failed() -> Self {
        let text = "The cluster failed to start or stopped early. See standard error for the cause.";
        Self { ends_run: true, ..Self::new(Severity::Invalid, "run-failed", text) }
    }
}

/// The effect of a problem on the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// Something went wrong, or a figure may be off by more than about 10%. The run stays valid.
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
