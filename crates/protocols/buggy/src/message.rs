//! The messages of the protocol.

use std::collections::BTreeMap;

use rumormill_protocol::{Cause, Dot, Key, NodeId, SerdeMessage, Value};
use serde::{Deserialize, Serialize};

/// A message to another node. The first `u32` is the generation of a node.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum HeartbeatMessage {
    /// A heartbeat with its number.
    Alive(u32, u32),
    /// Asks a silent member for a heartbeat.
    Ask,
    /// The sender has declared this member dead.
    Accuse(NodeId),
    /// The sender leaves.
    Leave(u32),
    /// The sender wants to join.
    Join(u32),
    /// The answer to a new node: all members.
    Members(BTreeMap<NodeId, u32>),
    /// A write on its way down the tree of its writer.
    Write(HeartbeatWrite),
    /// Asks for missing writes. It names the last write that the sender has of each generation of each writer.
    Have(Vec<Dot>),
    /// The answer: some of the missing writes.
    Missing(Vec<HeartbeatWrite>),
}

/// A write with its key and value.
pub(crate) type HeartbeatWrite = (Dot, Key, Value);

impl SerdeMessage for HeartbeatMessage {}

impl HeartbeatMessage {
    pub(crate) const fn cause(&self) -> Cause {
        match self {
            Self::Alive(..) => Cause::Heartbeat,
            Self::Ask => Cause::Probe,
            Self::Accuse(_) => Cause::Updates,
            Self::Leave(_) => Cause::Leave,
            Self::Join(_) | Self::Members(_) => Cause::Members,
            Self::Write(_) => Cause::Delta,
            Self::Have(_) => Cause::Digest,
            Self::Missing(_) => Cause::Pull,
        }
    }
}
