use serde::{Deserialize, Serialize};

/// The agents that ran a cluster's nodes, and how well their clocks agree. An agent is a process, usually one
/// per host.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FleetResult {
    /// The agents, ordered by their nodes.
    pub agents: Vec<AgentResult>,
    /// Largest possible error of a time between two agents, caused by differences of their clocks.
    pub time_uncertainty_us: u64,
    /// Pairs of a write and a node that seemed to have it before it was made, because of clock differences.
    /// Their latency counts as 0.
    pub negative_latencies: u64,
    /// Largest delay between the scheduled and the actual time of a write or fault.
    pub actions_late_us_max: u64,
}

/// A process that ran nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AgentResult {
    /// Host name.
    pub host: String,
    /// Address of its nodes.
    pub address: String,
    /// Number of its first node.
    pub first_node: u64,
    /// Count of the agent's nodes.
    pub nodes: u64,
    /// Whether the coordinator lost it before the end. Its nodes then count as lost.
    pub lost: bool,
    /// Bytes that its nodes sent in the measured phase.
    pub wire_bytes: u64,
    /// The part of `wire_bytes` that reached the kernel, including duplicates of the modelled network.
    pub handed_over_wire_bytes: u64,
    /// Offset of its clock to the coordinator's clock: before the boot, in the measured phase and at the end.
    pub clock: Vec<ClockOffset>,
}

/// Offset of an agent's clock to the coordinator's clock, measured by pings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClockOffset {
    /// Time of the measurement on the coordinator's clock, since the run began. Negative before that.
    pub at_us: i64,
    /// Offset. Positive if the agent's clock is ahead.
    pub offset_us: i64,
    /// Largest possible error of the offset.
    pub uncertainty_us: u64,
    /// Shortest round trip of the pings.
    pub round_trip_us: u64,
}
