//! Payloads of the more complex [`Problem`](super::Problem) variants.

/// Possible causes of a split brain, that is, of multiple leaders or conflicting decisions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SplitBrainCauses {
    /// A fault made clocks run at different speeds.
    pub skewed: bool,
    /// Nodes joined during a partition.
    pub joined_during_partition: bool,
}

/// Explains why there was no leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoLeaderReason {
    /// The lease was shorter than an election takes.
    ShortLease {
        /// The lease.
        lease_us: u64,
        /// The shortest lease that is enough for this network latency.
        needed_us: u64,
    },
    /// Too few members were up for a majority.
    NoMajority {
        /// Members that were up.
        up: u64,
        /// All members that had not left, including dead ones.
        members: u64,
    },
    /// The reason is unknown.
    Unexplained,
}

/// How stalls affected the latency of one kind of event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StallEffect {
    /// The kind of event.
    pub awaited: PropagatedEvent,
    /// The 99th percentile of the measured times.
    pub p99_us: u64,
    /// The same percentile after the stalls are subtracted from each time.
    pub without_us: u64,
}

/// The longest time in which a process or a node thread did not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LongestStall {
    /// Its duration.
    pub lasted_us: u64,
    /// The phase in which it began.
    pub phase: &'static str,
    /// The time from the beginning of that phase to the beginning of the stall.
    pub into_phase_us: u64,
    /// The number of shorter stalls.
    pub others: u64,
}

/// An event that has to reach all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PropagatedEvent {
    /// A write.
    Write,
    /// A node failure.
    Failure,
}

/// The fix to suggest for an overloaded machine.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Remedy {
    /// Other programs caused most of the CPU usage.
    StopOtherPrograms {
        /// Their fraction of the CPU, from 0 to 1.
        fraction: f64,
    },
    /// The nodes caused most of the CPU usage.
    FewerNodes {
        /// An estimate of the number of nodes that fit.
        fitting_nodes: Option<u64>,
    },
}

/// Packet direction, relative to a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    /// From the host.
    Outgoing,
    /// To the host.
    Incoming,
}

/// Counts of events that had not reached all nodes when the run ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MissingEvents {
    /// Undelivered writes.
    pub writes: u64,
    /// Scheduled writes that were never issued.
    pub unissued_writes: u64,
    /// Failures that some node had not detected.
    pub failures: u64,
    /// Joins and leaves that had not reached every node. A join also counts if the new node had not
    /// discovered all members.
    pub joins_and_leaves: u64,
    /// Restarted nodes that were still missing.
    pub restarts: u64,
    /// New or returning nodes that had not caught up.
    pub nodes_without_data: u64,
    /// Slots that some node had not decided.
    pub slots: u64,
    /// The subset of `slots` where at least half of the nodes had lost their votes.
    pub slots_without_majority: u64,
    /// Live nodes that followed no leader, although there was one.
    pub nodes_without_leader: u64,
    /// Pairs of live nodes in which one considered the other dead.
    pub false_positive_entries: u64,
    /// Whether a node that missed a write never gets it.
    pub may_lose_writes: bool,
}

impl MissingEvents {
    /// Whether no event is missing.
    pub const fn is_empty(&self) -> bool {
        !self.has_lower_bounds()
            && self.unissued_writes + self.nodes_without_leader + self.false_positive_entries == 0
    }

    /// Whether missing events turn some reported latencies into lower bounds.
    pub(super) const fn has_lower_bounds(&self) -> bool {
        self.writes + self.slots + self.member_events() > 0
    }

    /// Whether a longer run could complete some of the events.
    pub(super) const fn can_still_arrive(&self) -> bool {
        self.writes > 0 && !self.may_lose_writes
            || self.slots > 0 && self.slots != self.slots_without_majority
            || self.member_events() + self.nodes_without_leader + self.false_positive_entries > 0
    }

    const fn member_events(&self) -> u64 {
        self.failures + self.joins_and_leaves + self.restarts + self.nodes_without_data
    }
}

/// A quantity that grew or shrank during the measured phase.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Drift {
    /// The mean bytes of a node's own values changed.
    State {
        /// At the start of the phase.
        from_bytes: f64,
        /// At its end.
        to_bytes: f64,
        /// For a trace with writes, whether it has no initial state.
        trace_starts_empty: Option<bool>,
    },
    /// The bytes on the wire changed.
    Bandwidth {
        /// The relative change from the first half of the phase to the second.
        change: f64,
    },
    /// The per-node bandwidth changed while nodes joined or left.
    Churn {
        /// The relative change from the first half of the phase to the second.
        change: f64,
    },
}
