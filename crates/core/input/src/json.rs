//! Edits JSON text without reserializing it.

/// Removes the whitespace between tokens. Reserializing would also change key order, numbers and escapes.
pub(crate) fn compact(json: &str) -> String {
    let mut compacted = String::with_capacity(json.len());
    let mut in_string = false;
    let mut is_escaped = false;
    for character in json.chars() {
        if character == '"' && !is_escaped {
            in_string = !in_string;
        }
        is_escaped = character == '\\' && !is_escaped;
        if in_string || !character.is_ascii_whitespace() {
            compacted.push(character);
        }
    }
    compacted
}
