use serde::{Deserialize, Serialize};

use crate::{MachineUsage, Summary};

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
    /// The time that the coordinator needed to record the measured phase, divided by its length. Above 1, it falls behind.
    #[serde(default)]
    pub coordinator_busy_fraction: f64,
    /// The test packets between all hosts. Missing if there were none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<LostPackets>,
}

impl FleetResult {
    /// The value of `loss`.
    pub fn total_loss(agents: &[AgentResult]) -> Option<LostPackets> {
        agents.iter().filter_map(|agent| Some(agent.loss?.incoming)).reduce(|mut total, packets| {
            total.add(packets.sent, packets.sent.saturating_sub(packets.lost));
            total
        })
    }

    /// Whether the events came faster than the coordinator could record them.
    pub fn has_slow_coordinator(&self) -> bool {
        self.coordinator_busy_fraction > 1.0
    }
}

/// The machine and the program of an agent, as the agent reports them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HostEnvironment {
    /// The name of the processor.
    pub cpu_model: String,
    /// The cores that the agent may use.
    pub cores: u32,
    /// The release of the kernel.
    pub kernel: String,
    /// The operating system and the architecture.
    pub os: String,
    /// The SHA-256 of the agent's program. Null if the agent cannot read its file.
    pub program_sha256: Option<String>,
}

/// A process that ran nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AgentResult {
    /// Name in messages: the host as in `--hosts`, or the pod.
    #[serde(default)]
    pub name: String,
    /// Host name.
    pub host: String,
    /// Address of its nodes.
    pub address: String,
    /// Number of its first node.
    pub first_node: u64,
    /// Count of the agent's nodes.
    pub nodes: u64,
    /// Whether the coordinator lost it before the end. The run ends then.
    pub lost: bool,
    /// The last report of a lost agent, as time since the run began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_at_us: Option<u64>,
    /// The reason of the loss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_reason: Option<String>,
    /// Its host. Missing with `--processes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub environment: Option<HostEnvironment>,
    /// Bytes that its nodes sent in the measured phase.
    pub wire_bytes: u64,
    /// The part of `wire_bytes` that reached the kernel, including duplicates of the modelled network.
    pub submitted_wire_bytes: u64,
    /// Offset of its clock to the coordinator's clock: before the boot, in the measured phase and at the end.
    pub clock: Vec<ClockOffset>,
    /// How late its nodes woke up for their timers in the measured phase.
    #[serde(default)]
    pub scheduler_lag_us: Summary,
    /// The longest time since the warm-up in which one of its threads stood still. Times below 100 ms count as 0.
    #[serde(default)]
    pub stall_us_max: u64,
    /// How late it passed writes, joins and leaves to its nodes, from the measured phase on.
    #[serde(default)]
    pub actions_late_us: Summary,
    /// The largest delay of the start or the end of a fault.
    #[serde(default)]
    pub faults_late_us_max: u64,
    /// The loss of the real network, which the scenario did not ask for.
    /// Missing for a single agent, a lost one, and `--processes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<NetworkLoss>,
    /// Load of the agent and its machine in the measured phase. The fields are part of this object.
    #[serde(flatten)]
    pub load: MachineUsage,
}

/// The loss between an agent and all others, from the boot to the end of the run.
/// Agents measure it with test packets, which no fault of the scenario hits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NetworkLoss {
    /// The packets to the agent.
    pub incoming: LostPackets,
    /// The packets from the agent.
    pub outgoing: LostPackets,
}

/// The test packets of one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LostPackets {
    /// Sent packets.
    pub sent: u64,
    /// Packets that did not arrive.
    pub lost: u64,
    /// `lost` divided by `sent`.
    pub fraction: f64,
}

impl LostPackets {
    /// Adds the packets between one pair of agents.
    pub fn add(&mut self, sent: u64, received: u64) {
        self.sent = self.sent.saturating_add(sent);
        self.lost = self.lost.saturating_add(sent.saturating_sub(received));
        self.fraction = self.lost as f64 / self.sent.max(1) as f64;
    }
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
