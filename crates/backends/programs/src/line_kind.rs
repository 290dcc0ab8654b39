//! Classification of log lines.

/// The event that a log line reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum LineKind {
    Ready,
    Identity,
    Alive,
    Suspect,
    Refute,
    Dead,
    Left,
    Value,
    /// The write command failed.
    Rejected,
}

impl LineKind {
    /// The recipe's key for this pattern.
    pub(crate) const fn key(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Identity => "identity",
            Self::Alive => "events.alive",
            Self::Suspect => "events.suspect",
            Self::Refute => "events.refute",
            Self::Dead => "events.dead",
            Self::Left => "events.left",
            Self::Value | Self::Rejected => "events.value",
        }
    }
}
