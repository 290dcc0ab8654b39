//! The control protocol between the coordinator and its agents.
//!
//! An agent is a process that runs some of the nodes on behalf of the coordinator, which controls the run.

use std::net::SocketAddr;

use rumormill_coordinator::{StateQuery, StateReport, TransportSetup};
use rumormill_local::PortRange;
use rumormill_net::tls::real::ClusterKey;
use rumormill_protocol::{Error, IpVersion, NodeId, Time};
use rumormill_results::{HostEnvironment, MachineUsage};
use serde::{Deserialize, Serialize};

use crate::{
    Interface,
    clock::OffsetEstimate,
    encoding::{EncodedActions, EncodedInspections, EncodedSnapshot},
    location::ProcessLocation,
};

/// The nodes that an agent runs, and their settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentSetup {
    /// Name of the protocol.
    pub protocol: String,
    /// The resolved scenario as TOML.
    pub scenario: String,
    /// Number of node threads. 0 selects it automatically.
    pub shards: u32,
    /// ID of the agent's first node.
    pub first: u32,
    /// Number of nodes.
    pub nodes: u32,
    /// Number of agents in the fleet.
    pub agents: u32,
    /// Host options. `None` if all agents run on the coordinator's machine, in which case they skip the
    /// capacity check and use the loopback interface.
    pub host: Option<HostOptions>,
}

/// A request from the coordinator.
#[derive(Serialize, Deserialize)]
pub(crate) enum AgentRequest {
    /// Carries the send time once the run has begun, which [`Reply::Pong`] echoes. Pings precede the version
    /// check, so this must remain the first variant.
    Ping(Option<u64>),
    /// A chunk of the [`inputs`](crate::inputs), sent before the scenario and acknowledged by
    /// [`Reply::InputsReceived`].
    Inputs(Vec<u8>),
    /// Binds the sockets. Answered by [`Reply::Prepared`] or [`Reply::Rejected`].
    Prepare(AgentSetup),
    /// Starts probing the other agents. Answered by [`Reply::Probed`].
    Probe(ProbePlan),
    /// Starts the nodes. Answered by [`Reply::Launched`], followed by a stream of reports.
    Launch {
        address_book: Vec<SocketAddr>,
        authority: ClusterKey,
    },
    Act(EncodedActions),
    /// Answered at `due_ns` on the reference clock, or on the agent's own if it has no reference. 0 means
    /// immediately.
    Query {
        id: QueryId,
        due_ns: u64,
        query: Query,
    },
    /// Stops the nodes and exits.
    End,
}

/// The agents that probe each other. The first one provides the reference clock.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ProbePlan {
    /// Distinguishes this run's packets from stray ones.
    pub(crate) token: u64,
    /// The recipient's index in `listeners`.
    pub(crate) own_index: usize,
    pub(crate) listeners: Vec<ProbeAddresses>,
    /// Each agent's first node.
    pub(crate) first_nodes: Vec<NodeId>,
}

/// Why nodes can't use the network path from one agent to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum PathError {
    /// Nothing arrives on this port.
    Blocked { port: u16 },
    /// Small packets arrive, but full-sized ones don't.
    SmallMtu,
    /// Packets arrive with this source address instead of the sender's.
    Nat { source: SocketAddr },
}

/// The addresses on which an agent receives probes: its lowest and highest ports.
pub(crate) type ProbeAddresses = [SocketAddr; 2];

/// Identifies a query across all agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct QueryId {
    /// The due time on the run clock.
    pub(crate) at: Time,
    pub(crate) number: u64,
}

/// A query, answered by the [`QueryResponse`] variant of the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Query {
    Snapshot,
    /// A snapshot for the live view and the time series. It can be [missed](QueryResponse::MissedSample).
    ProgressSample,
    SentBytes(IpVersion),
    BeginUsage,
    EndUsage,
    BootTimes,
    Inspect {
        members: Vec<NodeId>,
        writers: Vec<NodeId>,
    },
    State(StateQuery),
    /// Ends a measurement. Later packets and delays count toward the next one.
    EndRound,
    /// Requests the number of packets received in the round that just ended.
    PacketsReceived,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum QueryResponse {
    Snapshot(EncodedSnapshot),
    /// Includes machine usage over roughly the last second.
    ProgressSample(EncodedSnapshot, UsageJson),
    /// The query arrived too long after its due time.
    MissedSample,
    /// The bytes that each node has sent, with headers.
    SentBytes(Vec<u64>),
    BeginUsage,
    EndUsage(UsageJson),
    BootTimes(Vec<Option<Time>>),
    Inspect(EncodedInspections),
    State(StateReport),
    EndRound {
        /// Histogram entries for how late commands ran.
        commands_late_us: Vec<(u64, u64)>,
        faults_late_us_max: u64,
        /// Packets sent to each node in the cluster. Empty if there is no real network between the agents.
        packets_sent: Vec<u64>,
    },
    /// For each of the agent's nodes, the packets received from each agent. Empty where unknown.
    PacketsReceived(Vec<Vec<u64>>),
}

/// A [`MachineUsage`] as JSON, because it skips absent fields, which postcard doesn't support.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct UsageJson(String);

impl UsageJson {
    pub(crate) fn new(report: &MachineUsage) -> serde_json::Result<Self> {
        serde_json::to_string(report).map(Self)
    }

    /// Returns `None` if the JSON is invalid.
    pub(crate) fn read(&self) -> Option<MachineUsage> {
        serde_json::from_str(&self.0).ok()
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Reply {
    Pong {
        sent_ns: Option<u64>,
        clock_ns: u64,
    },
    InputsReceived,
    Prepared {
        location: ProcessLocation,
        environment: Option<Box<HostEnvironment>>,
        addresses: Vec<SocketAddr>,
        listeners: Option<ProbeAddresses>,
    },
    Probed {
        /// The agents whose packets did not arrive intact, each with the reason.
        unreachable_agents: Vec<(usize, PathError)>,
        reference: Option<OffsetEstimate>,
    },
    Launched(TransportSetup),
    Report {
        /// A part from [`encode_report`](crate::encode_report), decoded lazily to save memory.
        events: Vec<u8>,
        /// All events until this time of the agent's clock have been sent. `None` if more parts follow.
        until_ns: Option<u64>,
        /// The reference clock minus the agent's. `None` if probing is off.
        reference: Option<OffsetEstimate>,
    },
    QueryResponse(QueryId, QueryResponse),
    /// The agent failed with this error.
    Failed(Error),
    /// The host failed the capacity check with this error.
    Rejected(Error),
}

/// The options that each agent applies to its host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostOptions {
    /// UDP ports for nodes and probes. `None` lets the kernel choose.
    pub ports: Option<PortRange>,
    /// The network that nodes use. Defaults to the one that leads to the coordinator.
    pub interface: Option<Interface>,
    /// Run even if the host is estimated to be too small.
    pub force: bool,
    /// Run even if its CPU is estimated to be too slow. Each run sets this from its variant.
    pub may_overload: bool,
}
