//! The messages between coordinator and agents.

use std::net::SocketAddr;

use rumormill_harness::{BootTimes, Capabilities, ContentQuery, ContentReport};
use rumormill_metrics::{HostEnvironment, MachineUsage};
use rumormill_net::tls::real::SerializedAuthority;
use rumormill_protocol::{IpVersion, NodeId, Time, Value};
use serde::{Deserialize, Serialize};

use crate::{
    HostOptions,
    clock::OffsetEstimate,
    encoding::{EncodedActions, EncodedInspections, EncodedSnapshot},
    location::Location,
};

/// The nodes that an agent runs, and their settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setup {
    /// Name of the protocol.
    pub protocol: String,
    /// The complete scenario as a file.
    pub scenario: String,
    /// Number of node threads. 0 selects it automatically.
    pub shards: u32,
    /// Number of the first node.
    pub first: u32,
    /// Number of nodes.
    pub nodes: u32,
    /// Number of agents in the fleet.
    pub agents: u32,
    /// The options of the agent's host. `None` if all agents run on the coordinator's machine,
    /// which has checked it. Nodes then use the loopback interface.
    pub host: Option<HostOptions>,
}

/// The coordinator's requests. A request has a reply only if its comment mentions one.
#[derive(Serialize, Deserialize)]
pub(crate) enum AgentRequest {
    /// The reply has the same time, and the time on the agent's clock. The time is missing before the run begins. This is the
    /// first request, so it must be the first variant in all versions.
    Ping(Option<u64>),
    /// The next values of the user's file. They come before the scenario, and the reply confirms them.
    Values(Vec<Value>),
    /// The reply has the addresses of the nodes.
    Prepare(Setup),
    /// The agent begins to send test packets. The reply says which ones of the others are missing.
    Probe(ProbePlan),
    /// The reply describes the sockets and the cryptography. Reports follow it.
    Launch {
        address_book: Vec<SocketAddr>,
        seal: SerializedAuthority,
    },
    Act(EncodedActions),
    /// The agent answers at this time of the reference clock, or of its own clock if it knows none. 0 means immediately.
    Query {
        id: QueryId,
        due_ns: u64,
        query: Query,
    },
    /// The agent stops its nodes and ends.
    End,
}

/// The agents that send test packets to each other. The first one has the reference clock.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ProbePlan {
    /// Tells the packets of this run from others.
    pub(crate) token: u64,
    /// The position of the receiving agent in `listeners`.
    pub(crate) own_index: usize,
    pub(crate) listeners: Vec<Listeners>,
}

/// The addresses at which an agent receives test packets: its lowest and its highest port.
pub(crate) type Listeners = [SocketAddr; 2];

/// Names one question to all agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct QueryId {
    /// The due time on the clock of the run.
    pub(crate) at: Time,
    pub(crate) number: u64,
}

/// Each question has the [`QueryResponse`] of the same name.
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
    Content(ContentQuery),
    /// A measurement has ended. Later test packets and delays belong to the next one.
    EndRound,
    /// Asks for the test packets that arrived from the round which has ended.
    ProbesReceived,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum QueryResponse {
    Snapshot(EncodedSnapshot),
    /// Has the usage of the last second.
    ProgressSample(EncodedSnapshot, UsageJson),
    /// The question came too late for its time.
    MissedSample,
    /// The bytes that each node has sent, with headers.
    SentBytes(Vec<u64>),
    BeginUsage,
    EndUsage(UsageJson),
    BootTimes(Vec<BootTimes>),
    Inspect(EncodedInspections),
    Content(ContentReport),
    EndRound {
        /// The entries of the histogram of the delays of commands.
        commands_late_us: Vec<(u64, u64)>,
        faults_late_us_max: u64,
        /// The test packets to each agent. Empty if there are none.
        probes_sent: Vec<u64>,
    },
    /// The test packets from each agent.
    ProbesReceived(Vec<u64>),
}

/// A [`MachineUsage`] as JSON. It leaves out missing fields, which the encoding of the messages cannot do.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct UsageJson(String);

impl UsageJson {
    pub(crate) fn new(report: &MachineUsage) -> serde_json::Result<Self> {
        serde_json::to_string(report).map(Self)
    }

    /// `None` if the form is not valid.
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
    GotValues,
    Prepared {
        location: Location,
        environment: Option<Box<HostEnvironment>>,
        addresses: Vec<SocketAddr>,
        listeners: Option<Listeners>,
    },
    Probed {
        /// The agents whose packets did not arrive, each with the port to which it sent them.
        unreachable_agents: Vec<(usize, u16)>,
        reference: Option<OffsetEstimate>,
    },
    Launched(Capabilities),
    Report {
        /// An encoded [`EncodedEvents`](crate::encoding::EncodedEvents). The decoded form takes much more memory.
        events: Vec<u8>,
        /// All events until this time of the agent's clock have been sent. `None` if more parts follow.
        until_ns: Option<u64>,
        /// The reference clock minus that of the agent. `None` without test packets.
        reference: Option<OffsetEstimate>,
    },
    QueryResponse(QueryId, QueryResponse),
    /// A sentence with the reason why the agent failed.
    Failed(String),
    /// A sentence that names the resource which the host lacks.
    Rejected(String),
}
