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
}
