/// The result of a check for one pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PatternFinding {
    /// The key of the pattern in the recipe, such as `events.dead`.
    pub key: &'static str,
    /// Lines that matched.
    pub lines: u64,
    /// The text of the pattern's first group in the last line that matched. Empty if the pattern has no group.
    pub about: String,
    /// Whether `about` is the name, address or identity of a node, or the name of a write.
    pub is_known: bool,
}

impl PatternFinding {
    /// Whether the pattern works.
    pub const fn is_good(&self) -> bool {
        self.lines > 0 && self.is_known
    }
}
