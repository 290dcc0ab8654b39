//! Node events, as delivered by a backend.

use rumormill_protocol::{Event, NodeId, Time};

/// The sequence number shared by all initial writes, which are excluded from the metrics.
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
    /// The message that caused the event. `None` if a timeout or a command caused it, or if the backend does
    /// not know.
    pub delivery: Option<Delivery>,
}

/// How a message reached a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The node that sent it.
    pub from: NodeId,
    /// A breakdown of its latency.
    pub times: TransitTimes,
}

/// A breakdown of a message's latency in microseconds. All fields are 0 if the backend can't provide it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransitTimes {
    /// Network propagation delay.
    pub propagation_us: u32,
    /// Queueing and transmission delay on rate-limited links.
    pub queueing_us: u32,
    /// Time spent waiting for retransmissions.
    pub retransmission_us: u32,
}
