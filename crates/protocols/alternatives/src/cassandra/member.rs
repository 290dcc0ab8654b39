//! Per-member state.

use rumormill_protocol::Status;
use serde::{Deserialize, Serialize};

use super::arrival_window::ArrivalWindow;

/// The version of a member's state. Cassandra uses one counter for heartbeats and application states,
/// whereas we use two that give the same order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Version {
    /// Starts at 1 and increases with every restart. 0 means that we have no state for the member.
    pub(super) generation: u32,
    pub(super) heartbeat: u32,
    /// Number of writes in this generation.
    pub(super) writes: u32,
}

impl Version {
    /// The heartbeat value that announces a shutdown. Nothing in the same generation can supersede it.
    pub(super) const SHUT_DOWN: u32 = u32::MAX;

    pub(super) const fn is_shut_down(self) -> bool {
        self.heartbeat == Self::SHUT_DOWN
    }

    pub(super) const fn restarts(self) -> u32 {
        self.generation.saturating_sub(1)
    }
}

/// Whether a member is up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Liveness {
    #[default]
    Unknown,
    /// Loaded from disk after a restart, and not heard from since.
    Saved,
    /// Discovered through gossip, but hasn't responded to an echo yet.
    New,
    Up,
    /// Was up, but its new generation hasn't responded to an echo yet.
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
    pub(super) tokens: u16,
    pub(super) liveness: Liveness,
    pub(super) arrivals: ArrivalWindow,
}
