//! Per-pattern results of a recipe check.
//!
//! A [recipe](crate::Recipe) is a TOML file that describes how to run a third-party program as a node.

/// The result of a check for one pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PatternCheck {
    /// The key of the pattern in the recipe, such as `events.dead`.
    pub key: &'static str,
    /// Lines that matched.
    pub lines: u64,
    /// The first capture group of the latest match, or empty if the pattern has no group.
    pub subject: String,
    /// Whether `subject` is the name, address or identity of a node, or the name of a write.
    pub is_subject_known: bool,
}

impl PatternCheck {
    /// Whether the pattern works.
    pub const fn passed(&self) -> bool {
        self.lines > 0 && self.is_subject_known
    }
}
