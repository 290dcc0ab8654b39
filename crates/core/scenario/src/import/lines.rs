//! Reads a key and its value on each line, as in redis.conf and valkey.conf.

use super::hcl::{HclEntry, HclValue};

/// The entries of a file. Empty lines and those that begin with `#` are left out.
pub(super) fn parse(text: &str) -> Vec<HclEntry> {
    let mut entries = Vec::new();
    for (line, text) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
        let text = text.trim();
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        let (name, value) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        let value = value.trim().trim_matches(['"', '\'']);
        entries.push(HclEntry { line, name: name.to_lowercase(), value: HclValue::Text(value.to_owned()) });
    }
    entries
}
