use super::reports::Reports;

/// A time in ms. 0 means never.
pub(super) type Millis = u32;

/// The state of a member, as another node knows it.
#[derive(Debug, Default)]
pub(super) struct Member {
    pub(super) is_known: bool,
    /// Whether the member does not know this node yet.
    pub(super) is_new: bool,
    /// Number of its earlier starts.
    pub(super) generation: u32,
    pub(super) health: Health,
    pub(super) link: Link,
    /// When this node began to open its connection, or last tried to.
    pub(super) link_since: Millis,
    /// When this node sent a ping that is still unanswered.
    pub(super) ping_sent: Millis,
    /// When anything arrived from the member.
    pub(super) heard_at: Millis,
    /// When this node learned that the member fails.
    pub(super) failed_at: Millis,
    /// The primaries that think that the member fails. `None` if there are none, or if it is clear already.
    pub(super) reports: Option<Box<Reports>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Health {
    #[default]
    Good,
    /// It does not answer this node (`PFAIL`).
    Silent,
    /// Most primaries get no answer (`FAIL`).
    Failed,
}

/// The connection that this node has opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Link {
    #[default]
    Down,
    Opening,
    Up,
}

impl Member {
    /// Whether this node has no doubt about the member. Only then gossip can tell when the member last answered.
    pub(super) const fn is_well(&self) -> bool {
        self.is_known && matches!(self.health, Health::Good) && self.ping_sent == 0 && self.reports.is_none()
    }
}

/// When a member last answered a ping of this node, or of another one. The lowest bit says whether this node
/// has doubts about the member. So the frequent case of gossip reads only 4 bytes per member.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Answered(u32);

impl Answered {
    pub(super) const fn new(time: Millis, is_well: bool) -> Self {
        Self((time << 1) | !is_well as u32)
    }

    pub(super) const fn time(self) -> Millis {
        self.0 >> 1
    }

    pub(super) const fn is_well(self) -> bool {
        self.0 & 1 == 0
    }
}
