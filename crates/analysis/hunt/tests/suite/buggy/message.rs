//! Wire messages.

use std::collections::BTreeMap;

use rumormill_protocol::{Dot, Key, MessageCategory, NodeId, SerdeMessage, Value};
use serde::{Deserialize, Serialize};

/// A protocol message. The first `u32` in each variant is a generation.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum HeartbeatMessage {
    /// A heartbeat and its sequence number.
    Alive(u32, u32),
    /// Asks a silent member for a heartbeat.
    Ping,
    /// The sender has declared this member dead.
    Accuse(NodeId),
    /// A graceful leave.
    Leave(u32),
    Join(u32),
    /// The member list, in response to `Join`.
    Members(BTreeMap<NodeId, u32>),
    /// A write being forwarded down its writer's tree.
    Write(HeartbeatWrite),
    /// Requests missing writes by listing the sender's latest dot for each writer and generation.
    Digest(Vec<Dot>),
    /// The response to `Digest`, possibly truncated.
    Missing(Vec<HeartbeatWrite>),
}

/// A write with its key and value.
pub(crate) type HeartbeatWrite = (Dot, Key, Value);

impl SerdeMessage for HeartbeatMessage {}

impl HeartbeatMessage {
    pub(crate) const fn category(&self) -> MessageCategory {
        match self {
            Self::Alive(..) => MessageCategory::Heartbeat,
            Self::Ping => MessageCategory::Probe,
            Self::Accuse(_) => MessageCategory::Updates,
            Self::Leave(_) => MessageCategory::Leave,
            Self::Join(_) | Self::Members(_) => MessageCategory::Members,
            Self::Write(_) => MessageCategory::Delta,
            Self::Digest(_) => MessageCategory::Digest,
            Self::Missing(_) => MessageCategory::Pull,
        }
    }
}
