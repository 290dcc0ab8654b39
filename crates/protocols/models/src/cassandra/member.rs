//! A node's knowledge of one member.

use rumormill_protocol::Status;
use serde::{Deserialize, Serialize};

use super::arrivals::Arrivals;

/// The version of a member's state. Cassandra numbers heartbeats and application states with one counter.
/// The two counters here sort versions in the same order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Version {
    /// Number of the member's starts. 0 if the node has no state of the member.
    pub(super) generation: u32,
    pub(super) heartbeat: u32,
    /// Number of writes in this generation.
    pub(super) writes: u32,
}

impl Version {
    /// The heartbeat of a member that has announced its shutdown. No other state of its generation replaces it.
    pub(super) const SHUT_DOWN: u32 = u32::MAX;

    pub(super) const fn is_shut_down(self) -> bool {
        self.heartbeat == Self::SHUT_DOWN
    }

    /// Number of the member's earlier starts.
    pub(super) const fn restarts(self) -> u32 {
        self.generation.saturating_sub(1)
    }
}

/// Whether a member is up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Liveness {
    #[default]
    Unknown,
    /// The node has the member's address from its disk, and has had no answer since its own start.
    Saved,
    /// The node has learned of the member by gossip, and waits for its echo.
    New,
    Up,
    /// The member was up, and its new generation has not answered an echo.
    Restarted,
    Down,
    ShutDown,
}

impl Liveness {
    /// Whether the member is among the `liveEndpoints`.
    pub(super) const fn is_live(self) -> bool {
        matches!(self, Self::Up | Self::Restarted)
    }

    /// Whether the member is among the `unreachableEndpoints`.
    pub(super) const fn is_unreachable(self) -> bool {
        matches!(self, Self::Saved | Self::Down | Self::ShutDown)
    }

    pub(super) const fn status(self) -> Status {
        match self {
            Self::Unknown | Self::Saved | Self::New => Status::Unknown,
            Self::Up | Self::Restarted => Status::Alive,
            Self::Down => Status::Dead,
            Self::ShutDown => Status::Left,
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Member {
    pub(super) version: Version,
    /// Number of its tokens.
    pub(super) tokens: u16,
    pub(super) liveness: Liveness,
    pub(super) arrivals: Arrivals,
}
