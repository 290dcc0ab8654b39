//! Error messages say what is wrong, and may end with `hint:` lines that say how to fix it.

/// Precedes each hint in an error message.
pub const HINT_SEPARATOR: &str = "\nhint: ";

/// Splits an error into its message and its hints. The hints keep their separators, so they can be appended
/// to another message.
pub fn split_hints(error: &str) -> (&str, &str) {
    error.split_at(error.find(HINT_SEPARATOR).unwrap_or(error.len()))
}
