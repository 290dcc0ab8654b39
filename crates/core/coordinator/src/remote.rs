//! Clusters whose nodes are hosted by *agents*: rumormill processes that the coordinator reaches over a TCP
//! control connection.

use std::{ops::Range, time::Duration};

use rumormill_protocol::{IpVersion, Time};
use rumormill_recorder::DeliveryBatch;

/// The longest tolerated control connection outage, and hence how far ahead actions are sent.
///
/// Because of exponential backoff, TCP can take 60 s to recover from a 30 s outage.
pub const MAX_OUTAGE: Duration = Duration::from_secs(90);

/// Extensions for a [`Cluster`](crate::Cluster) whose nodes run in other processes.
///
/// To keep control latency out of the results, the runner sends actions well ahead of the nodes'
/// [`clock`](Self::clock) and records behind it. [`Cluster::now`](crate::Cluster::now) is the watermark up to
/// which all reports have arrived.
pub trait RemoteCluster {
    /// The current time on the nodes.
    fn clock(&self) -> Time;

    /// How long an action takes to reach the farthest node, including a safety margin.
    fn latency(&self) -> Duration;

    /// Tells the agents in advance when to read their counters. Each reading becomes available once the
    /// cluster has advanced to its time.
    fn schedule_queries(&mut self, measurement_schedule: &MeasurementSchedule);

    /// Measures each agent's scheduler lag from the last snapshot on. Unlike
    /// [`Cluster::begin_usage`](crate::Cluster::begin_usage), which includes it, this needs no schedule.
    fn begin_lag(&mut self);

    /// Flushes pending actions and waits briefly for reports. Returns whether all reports up to `until` have
    /// arrived.
    fn poll_reports(&mut self, until: Time) -> bool;

    /// Drains the batched deliveries before the watermark, which
    /// [`Cluster::drain_events`](crate::Cluster::drain_events) omits.
    fn drain_batches(&mut self) -> Vec<DeliveryBatch>;

    /// Waits for a round trip on every control connection. Call this before actions that can't be sent in
    /// advance.
    fn await_connections(&mut self);

    /// Whether an agent is permanently lost, in which case the watermark stops and the run must end.
    fn has_lost_agent(&self) -> bool;

    /// The time of the periodic sample that [`Cluster::sample_progress`](crate::Cluster::sample_progress)
    /// currently returns.
    fn sampled_at(&self) -> Time;
}

/// When the readings for one measurement are taken.
#[derive(Clone, Debug)]
pub struct MeasurementSchedule {
    /// The start of the warm-up.
    pub start: Time,
    /// The measured phase, which starts with a snapshot. Machine usage is measured throughout, and byte
    /// counters are read every second.
    pub measured: Range<Time>,
    /// The snapshot times that divide the measured phase into equal parts.
    pub part_ends: Vec<Time>,
    /// The IP version, which determines the header overhead.
    pub ip: IpVersion,
}

/// The packets that one agent's nodes have exchanged with the real network since they started.
#[derive(Clone, Debug, Default)]
pub struct PacketCounts {
    /// Packets that left the modeled network, indexed by the receiver's node ID.
    pub sent: Vec<u64>,
    /// The sockets of the agent's nodes, in node order.
    pub sockets: Vec<SocketCounts>,
}

/// The packets that have reached one node's socket.
#[derive(Clone, Debug, Default)]
pub struct SocketCounts {
    /// Packets read, even while the node was down, indexed by the sender's agent.
    pub received: Vec<u64>,
    /// Datagrams that the kernel dropped because the buffer was full.
    pub drops: u64,
    /// Whether more packets are waiting in the buffer.
    pub has_unread: bool,
}
