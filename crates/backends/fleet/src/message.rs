//! The messages between coordinator and agents.

use std::net::SocketAddr;

use rumormill_harness::Capabilities;
use rumormill_metrics::LoadReport;
use rumormill_net::tls::real::Seal;
use rumormill_protocol::{IpVersion, NodeId};
use serde::{Deserialize, Serialize};

use crate::{
    form::{ActionsForm, InspectionsForm, SnapshotForm},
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
    /// Whether all agents run on one machine. Nodes then use the loopback interface.
    pub loopback: bool,
}

/// The coordinator's requests. A request has an answer only if its comment mentions one.
#[derive(Serialize, Deserialize)]
pub(crate) enum AgentRequest {
    /// The answer has the same time, and the time on the agent's clock. The time is missing before the run begins. This is the
    /// first request, so it must be the first variant in all versions.
    Ping(Option<u64>),
    /// The answer has the addresses of the nodes.
    Prepare(Setup),
    /// The answer describes the sockets and the cryptography.
    Launch {
        book: Vec<SocketAddr>,
        seal: Seal,
    },
    Act(ActionsForm),
    BeginLoad,
    /// Has an answer.
    Load,
    /// Has an answer, which can have several parts.
    Events,
    /// Has an answer.
    CounterSnapshot,
    /// Has an answer.
    Inspect {
        members: Vec<NodeId>,
        writers: Vec<NodeId>,
    },
    /// Has an answer.
    SentBytes(IpVersion),
    /// The agent stops its nodes and ends.
    End,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Reply {
    Pong {
        sent_ns: Option<u64>,
        clock_ns: u64,
    },
    Prepared {
        location: Location,
        addresses: Vec<SocketAddr>,
    },
    Launched(Capabilities),
    Load(LoadReport),
    Events {
        /// An encoded [`EventsForm`](crate::form::EventsForm). The decoded form takes much more memory.
        events: Vec<u8>,
        more: bool,
    },
    CounterSnapshot {
        snapshot: SnapshotForm,
        late_us_max: u64,
    },
    Inspections(InspectionsForm),
    /// A sentence with the reason why the agent failed.
    Failed(String),
    /// The bytes that each node has sent, with headers.
    SentBytes(Vec<u64>),
}
