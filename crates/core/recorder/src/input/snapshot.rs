//! The counters and properties of a cluster, as a backend reads them.

use rumormill_net::{NodeProgress, NodeSnapshot, SentTotals, TrafficCounters};
use rumormill_protocol::{IpVersion, Time};
use rumormill_results::{Histogram, MachineUsage};
use serde::{Deserialize, Serialize};

use crate::Stall;

/// The counters of a cluster at one moment.
#[derive(Clone, Debug, Default)]
pub struct CounterSnapshot {
    /// By node ID. The traffic counters of a crashed node do not change.
    pub nodes: Vec<NodeSnapshot>,
    /// How late nodes woke up for their timeouts, for all nodes since the run began.
    pub lag: Histogram,
    /// Stalls of the threads and processes that run the nodes. Empty in virtual time.
    pub stalls: Vec<Stall>,
    /// Packets that the kernel dropped since the run began because a socket buffer was full. 0 in a
    /// simulation.
    pub kernel_drops: u64,
    /// The kernel's counters of the network interface that carries all packets. `None` if there is none.
    pub interface: Option<InterfaceCounter>,
    /// A hash of all events since the run began. `None` if the run is not deterministic.
    pub event_hash: Option<String>,
    /// A hash of the time, sender, receiver and size of all packets. `None` if the run is not deterministic
    /// or does not simulate single packets.
    pub packet_hash: Option<String>,
}

impl CounterSnapshot {
    /// The traffic of all nodes together.
    pub(crate) fn total(&self) -> TrafficCounters {
        self.nodes.iter().map(|node| &node.traffic_counters).sum()
    }

    /// The traffic of each node since an earlier snapshot.
    pub(crate) fn counters_by_node_since(&self, earlier: &Self) -> Vec<TrafficCounters> {
        self.nodes
            .iter()
            .zip(&earlier.nodes)
            .map(|(later, earlier)| later.traffic_counters.since(&earlier.traffic_counters))
            .collect()
    }

    /// The bytes that each node has sent, with the headers of this IP version.
    pub fn sent_wire_bytes(&self, ip: IpVersion) -> Vec<u64> {
        self.nodes.iter().map(|node| node.traffic_counters.wire_bytes(ip)).collect()
    }
}

/// A snapshot with its time.
#[derive(Clone, Debug, Default)]
pub struct TimedSnapshot {
    /// When the reading began.
    pub at: Time,
    /// The counters.
    pub snapshot: CounterSnapshot,
}

/// The state of a cluster at one moment, for progress reports.
#[derive(Clone, Debug, Default)]
pub struct ProgressSample {
    /// Traffic that all nodes sent since the run began.
    pub sent: TrafficCounters,
    /// Each node's part of that, by node ID.
    pub sent_by_node: Vec<SentTotals>,
    /// By node ID.
    pub nodes: Vec<NodeProgress>,
    /// How late nodes woke up for their timeouts, for all nodes since the run began.
    pub lag: Histogram,
    /// Packets that the kernel dropped since the run began because a socket buffer was full.
    pub kernel_drops: u64,
    /// The name and the recent usage of the busiest host. `None` if the nodes run on this machine.
    pub busiest_host: Option<(String, MachineUsage)>,
}

impl From<CounterSnapshot> for ProgressSample {
    fn from(snapshot: CounterSnapshot) -> Self {
        Self {
            sent: snapshot.total(),
            sent_by_node: snapshot.nodes.iter().map(|node| node.traffic_counters.totals()).collect(),
            nodes: snapshot.nodes.iter().map(NodeSnapshot::sample_progress).collect(),
            lag: snapshot.lag,
            kernel_drops: snapshot.kernel_drops,
            busiest_host: None,
        }
    }
}

/// The kernel's count of the bytes that a network interface has sent since it came up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InterfaceCounter {
    /// Bytes sent, IP and UDP headers included.
    pub wire_bytes: u64,
    /// Whether other programs can use the interface too.
    pub is_shared: bool,
}
