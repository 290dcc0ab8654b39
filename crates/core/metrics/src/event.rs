//! The events of nodes, as a cluster passes them on.

use rumormill_protocol::{Event, NodeId, Time};

/// The number of all initial writes, which do not count. Other writes have their own numbers.
pub const INITIAL_WRITE: u64 = 0;

/// An event with its time and node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedEvent {
    /// The time since the run began.
    pub at: Time,
    /// The node that reported the event.
    pub node: NodeId,
    /// The event.
    pub event: Event,
    /// The message that caused the event. `None` if a timeout or a command caused it, or if the backend does not know.
    pub delivery: Option<Delivery>,
}

/// How a message came to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The node that sent it.
    pub from: NodeId,
    /// The parts of its time on the way.
    pub times: TransitTimes,
}

/// The parts of a message's time between its sender and its receiver, in microseconds.
/// All are 0 if the backend does not know them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransitTimes {
    /// The latency of the path.
    pub propagation_us: u32,
    /// Waiting for limited uplinks and downlinks, and passing them.
    pub queueing_us: u32,
    /// Waiting for packets that were lost.
    pub retransmission_us: u32,
}
