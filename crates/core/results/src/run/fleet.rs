//! Per-host results of a distributed run.

use serde::{Deserialize, Serialize};

use crate::{MachineUsage, Percentiles};

/// The agents that ran a cluster's nodes, and how well their clocks agree. An agent is a process, usually one
/// per host.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FleetResult {
    /// The agents, ordered by their nodes.
    pub agents: Vec<AgentResult>,
    /// Upper bound on the clock error in a latency measured between two agents.
    pub time_uncertainty_us: u64,
    /// Deliveries that appeared to precede their write because of clock offsets. Their latency is recorded as
    /// 0.
    pub negative_latencies: u64,
    /// Largest delay between the scheduled and the actual time of a write or fault.
    pub action_delay_us_max: u64,
    /// Seconds that the coordinator took to record each second of the measured phase. Above 1, it falls
    /// behind.
    #[serde(default)]
    pub coordinator_busy_fraction: f64,
    /// Real packet loss across all hosts. Absent if it wasn't measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<LostPackets>,
}

impl FleetResult {
    /// Sums the packet loss over `agents`.
    pub fn total_loss(agents: &[AgentResult]) -> Option<LostPackets> {
        agents.iter().filter_map(|agent| Some(agent.loss?.incoming)).reduce(|mut total, packets| {
            total.add(packets.sent, packets.sent.saturating_sub(packets.lost));
            total
        })
    }

    /// Facts about the hosts that don't make the run invalid.
    pub fn caveats(&self) -> Vec<String> {
        let shared = self.agents.iter().filter_map(|agent| {
            let environment = agent.environment.as_ref()?;
            let host_cores = environment.host_cores.filter(|all| environment.cores < *all)?;
            Some((environment.cores, host_cores, &agent.name))
        });
        let shared = shared.min().map(|(cores, host_cores, host)| {
            format!("the agent on {host} has only {cores} of the host's {host_cores} cores")
        });

        let loss = Self::total_loss(&self.agents).filter(|total| total.lost > 0);
        let loss = loss.map(|total| {
            format!("the real network lost {} of the packets", crate::units::percent(total.fraction))
        });
        shared.into_iter().chain(loss).collect()
    }

    /// Whether the events came faster than the coordinator could record them.
    pub fn has_slow_coordinator(&self) -> bool {
        self.coordinator_busy_fraction > 1.0
    }
}

/// An agent's machine and build, as reported by the agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HostEnvironment {
    /// The name of the processor.
    pub cpu_model: String,
    /// The cores that the agent may use.
    pub cores: u32,
    /// All cores of the host. Null for a pod, whose share is set by `--pod-cpu`.
    pub host_cores: Option<u32>,
    /// The release of the kernel.
    pub kernel: String,
    /// The operating system and the architecture.
    pub os: String,
    /// SHA-256 of the agent's executable, or null if the agent couldn't read it.
    pub program_sha256: Option<String>,
}

/// A process that ran nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AgentResult {
    /// Display name: the host as given in `--hosts`, or the pod name.
    #[serde(default)]
    pub name: String,
    /// Host name.
    pub host: String,
    /// Address of its nodes.
    pub address: String,
    /// ID of its first node.
    pub first_node: u64,
    /// Count of the agent's nodes.
    pub nodes: u64,
    /// Whether the coordinator lost contact with it, which ends the run.
    pub lost: bool,
    /// The last report of a lost agent, as time since the run began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_at_us: Option<u64>,
    /// Why the agent was lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_reason: Option<String>,
    /// Its host. Absent with `--processes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub environment: Option<HostEnvironment>,
    /// Bytes that its nodes sent in the measured phase.
    pub wire_bytes: u64,
    /// The part of `wire_bytes` that reached the kernel, including duplicates of the modeled network.
    pub submitted_wire_bytes: u64,
    /// Offset of its clock to the coordinator's clock: before the boot, in the measured phase and at the end.
    pub clock: Vec<ClockOffset>,
    /// How late its nodes woke up for their timers in the measured phase.
    #[serde(default)]
    pub scheduler_lag_us: Percentiles,
    /// Its longest thread stall since the warm-up began. Stalls under 100 ms are ignored.
    #[serde(default)]
    pub stall_us_max: u64,
    /// How late it passed writes, joins and leaves to its nodes, from the measured phase on.
    #[serde(default)]
    pub action_delay_us: Percentiles,
    /// The largest delay of the start or the end of a fault.
    #[serde(default)]
    pub faults_late_us_max: u64,
    /// Packet loss on the real network, as opposed to loss injected by the scenario. Absent for a single
    /// agent, a lost agent and `--processes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<NetworkLoss>,
    /// Agent and machine load during the measured phase, flattened into this object.
    #[serde(flatten)]
    pub load: MachineUsage,
}

impl AgentResult {
    /// The error with which an agent stops before its memory runs out.
    pub const OUT_OF_MEMORY: &str = "it was about to run out of memory";

    pub(crate) fn is_out_of_memory(&self) -> bool {
        self.lost_reason.as_ref().is_some_and(|reason| reason.contains(Self::OUT_OF_MEMORY))
    }
}

/// Packet loss between one agent and all others over the whole run. The nodes' packets are counted at their
/// sockets, so this excludes the scenario's faults and modeled loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NetworkLoss {
    /// The packets to the agent.
    pub incoming: LostPackets,
    /// The packets from the agent.
    pub outgoing: LostPackets,
}

/// The packets of one direction.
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
    /// Adds the packets of one path.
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
