//! The interface between a cluster and the threads of its nodes. Each clock has one implementation.

use std::{
    sync::{Arc, mpsc::SyncSender},
    time::Duration,
};

use rumormill_harness::{Action, ClusterError, Stall, TimedEvent};
use rumormill_metrics::Histogram;
use rumormill_net::{Egress, NetworkConfig, QuicTemplate};
use rumormill_protocol::{NodeId, Purpose, Time, stream};

use crate::{
    BootGoal,
    batch::NodeSocket,
    node::LocalNode,
    port::{NodeIdsByAddress, Port, Reader},
    query::NodeQuery,
};

/// The shards of a cluster with their clock.
pub(crate) trait Shards: Send {
    /// The time since the start of the cluster.
    fn now(&self) -> Time;

    /// Runs all nodes until this time.
    fn advance_to(&mut self, until: Time) -> Result<(), ClusterError>;

    /// The CPU time of the threads that have helped the caller of [`advance_to`](Self::advance_to). In real time, the
    /// whole process is measured instead.
    fn helper_cpu_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Passes a request to the shard with this number.
    fn send(&mut self, shard: usize, request: ShardRequest) -> Result<(), ClusterError>;
}

/// Requests from the cluster to a shard.
pub(crate) enum ShardRequest {
    /// Acts on the node at the position `index`.
    Act {
        index: usize,
        action: Action,
        sent_at: Time,
    },
    Events(SyncSender<Vec<TimedEvent>>),
    Counters(SyncSender<ShardCounters>),
    NodeQuery(Box<dyn NodeQuery>),
}

/// The counters of a shard since its start.
#[derive(Default)]
pub(crate) struct ShardCounters {
    /// How late its nodes were. Empty with the stepped clock.
    pub(crate) lag: Histogram,
    pub(crate) stalls: Vec<Stall>,
    /// The CPU time of its nodes.
    pub(crate) cpu_time: Duration,
    /// Packets that the kernel took and did not deliver. Only the stepped clock counts them.
    pub(crate) missing_packets: u64,
    /// With the stepped clock: the bytes in the modelled network.
    pub(crate) in_flight_wire_bytes: u64,
    /// With the stepped clock: the bytes that it has entered in the [`ledger`](crate::kernel::ledger).
    pub(crate) ledger_bytes: u64,
}

/// The data that all nodes share.
pub(crate) struct ClusterContext {
    pub(crate) template: QuicTemplate,
    pub(crate) boot_goal: Option<BootGoal>,
    pub(crate) network: Arc<NetworkConfig>,
    /// All nodes by their addresses.
    pub(crate) numbers: Arc<NodeIdsByAddress>,
    /// The number of shards. Nodes are assigned to them round-robin.
    pub(crate) shards: usize,
    /// The first node of this process, and the sockets from this node on.
    pub(crate) first: NodeId,
    pub(crate) sockets: Vec<Arc<NodeSocket>>,
}

/// The place of a node in this process.
#[derive(Clone, Copy)]
pub(crate) struct NodeLocation {
    pub(crate) shard: usize,
    /// The position in the shard.
    pub(crate) index: usize,
}

impl ClusterContext {
    /// The nodes of a shard, in the order of their positions.
    pub(crate) fn members(&self, shard: usize) -> impl ExactSizeIterator<Item = NodeId> {
        (shard..self.sockets.len()).step_by(self.shards).map(|offset| NodeId(self.first.0 + offset as u32))
    }

    pub(crate) const fn place(&self, node: NodeId) -> NodeLocation {
        let offset = node.index() - self.first.index();
        NodeLocation { shard: offset % self.shards, index: offset / self.shards }
    }

    pub(crate) fn socket(&self, node: NodeId) -> &Arc<NodeSocket> {
        &self.sockets[node.index() - self.first.index()]
    }

    /// Creates a node that is idle until it gets commands.
    pub(crate) fn node(&self, id: NodeId, reader: Reader) -> LocalNode {
        let egress =
            Egress::new(self.network.clone(), id, stream(self.template.seed, Purpose::Network, Some(id)));
        let port = Port::new(self.socket(id).clone(), reader, egress, self.numbers.clone());
        LocalNode::new(self.place(id).index, port, &self.template, id)
    }
}

/// The name of a shard's thread.
pub(crate) fn thread_name(shard: usize) -> String {
    format!("shard-{shard}")
}

/// The error after a panic of a shard.
pub(crate) fn lost(shard: usize) -> ClusterError {
    ClusterError::Lost(thread_name(shard))
}
