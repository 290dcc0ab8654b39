//! One entry of a run's schedule.

use std::time::Duration;

use rumormill_protocol::{Key, NodeId, Value};

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ScheduledStep {
    Write {
        writer: NodeId,
        key: Key,
        /// `None` deletes the key.
        value: Option<Value>,
    },
    /// Each of these nodes proposes a value for a slot.
    Propose { slot: u64, values: Vec<(NodeId, Value)> },
    /// The fault with this index in the plan begins.
    Begin(usize),
    /// A fault ends.
    End(usize),
    /// A period of a recurring fault begins. Holds the fault's index and an index into its nodes.
    BeginPeriod(usize, usize),
    /// A period of a recurring fault ends. The offset has the same origin as `PlannedFault::at`.
    EndPeriod(usize, usize, Duration),
    /// A new node joins. The offset has the same origin as `PlannedFault::at`.
    Join(NodeId, Duration),
    /// A node leaves.
    Leave(NodeId),
}
