//! The interface between a cluster and its shards, implemented once per clock.
//!
//! A shard is a thread and the subset of nodes that it runs.

mod node;
mod query;
mod real_time;
mod state;
mod stepped;
mod wakeups;

use std::{
    sync::{Arc, mpsc::SyncSender},
    time::Duration,
};

use rumormill_coordinator::{Action, Stall, TimedEvent};
use rumormill_net::{Egress, NetworkConfig, PacketLog, QuicTemplate};
use rumormill_protocol::{Error, NodeId, RandomStream, Time, derive_seed};
use rumormill_results::Histogram;

use self::query::NodeQuery;
use crate::{
    BootGoal,
    io::{NetworkPort, NodeIdsByAddress, NodeSocket, PacketCounter, ReceiveMode},
};

pub(crate) use self::{node::LocalNode, query::Fold, real_time::RealTimeShards, stepped::SteppedShards};

/// The threads that run a cluster's nodes, and the clock that they share.
pub(crate) trait Shards: Send {
    /// The time since the start of the cluster.
    fn now(&self) -> Time;

    /// Runs all nodes until this time.
    fn advance_to(&mut self, until: Time) -> Result<(), Error>;

    /// CPU time of the worker threads spawned by [`advance_to`](Self::advance_to). Zero in real time, where
    /// the whole process is measured instead.
    fn helper_cpu_time(&self) -> Duration {
        Duration::ZERO
    }

    fn send(&mut self, shard: usize, request: ShardRequest) -> Result<(), Error>;
}

/// Requests from the cluster to a shard.
pub(crate) enum ShardRequest {
    /// Applies `action` to the node at `index` in the shard.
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
    /// Timer lag. Empty with the stepped clock.
    pub(crate) lag: Histogram,
    pub(crate) stalls: Vec<Stall>,
    /// The CPU time of its nodes.
    pub(crate) cpu_time: Duration,
    /// Packets that the kernel accepted but never delivered. Stepped clock only.
    pub(crate) missing_packets: u64,
    /// Bytes still in the network model. Stepped clock only.
    pub(crate) in_flight_wire_bytes: u64,
    /// Bytes added to the [`ledger`](crate::io::kernel::ledger). Stepped clock only.
    pub(crate) ledger_bytes: u64,
}

/// The data that all nodes share.
pub(crate) struct ClusterContext {
    pub(crate) template: QuicTemplate,
    pub(crate) boot_goal: Option<BootGoal>,
    pub(crate) network: Arc<NetworkConfig>,
    pub(crate) packet_log: Arc<PacketLog>,
    pub(crate) node_ids: Arc<NodeIdsByAddress>,
    /// `None` unless the cluster spans several hosts.
    pub(crate) packet_counter: Option<PacketCounter>,
    /// The number of shards. Nodes are assigned to them round-robin.
    pub(crate) shards: usize,
    /// The first node in this process, which owns `sockets[0]`.
    pub(crate) first: NodeId,
    pub(crate) sockets: Vec<Arc<NodeSocket>>,
}

#[derive(Clone, Copy)]
pub(crate) struct NodeLocation {
    pub(crate) shard: usize,
    /// Index within the shard.
    pub(crate) index: usize,
}

impl ClusterContext {
    /// Returns a shard's nodes in index order.
    pub(crate) fn members(&self, shard: usize) -> impl ExactSizeIterator<Item = NodeId> {
        (shard..self.sockets.len()).step_by(self.shards).map(|offset| NodeId(self.first.0 + offset as u32))
    }

    pub(crate) const fn locate(&self, node: NodeId) -> NodeLocation {
        let offset = node.index() - self.first.index();
        NodeLocation { shard: offset % self.shards, index: offset / self.shards }
    }

    pub(crate) fn socket(&self, node: NodeId) -> &Arc<NodeSocket> {
        &self.sockets[node.index() - self.first.index()]
    }

    /// Creates a node that is idle until it gets commands.
    pub(crate) fn node(&self, id: NodeId, reader: ReceiveMode) -> LocalNode {
        let egress = Egress::new(
            self.network.clone(),
            id,
            derive_seed(self.template.seed, RandomStream::Network, Some(id)),
        )
        .with_log(self.packet_log.clone());
        let port = NetworkPort::new(
            self.socket(id).clone(),
            reader,
            egress,
            self.node_ids.clone(),
            self.packet_counter.clone(),
        );
        LocalNode::new(self.locate(id).index, port, &self.template, id)
    }
}

pub(crate) fn thread_name(shard: usize) -> String {
    format!("shard-{shard}")
}

/// The error for a shard that panicked.
pub(crate) fn shard_panicked(shard: usize) -> Error {
    Error::failed(format!("{} exited unexpectedly", thread_name(shard)))
}
