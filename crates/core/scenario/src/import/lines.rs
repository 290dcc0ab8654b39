//! Reads a key and its value on each line, as in redis.conf and valkey.conf.

use super::tree::{Entry, Lines, Text, Tree};

/// The entries of a file. Comments and lines without a value are left out.
pub(super) fn parse(text: &str) -> Tree {
    let mut entries = Vec::new();
    for (line, text) in (1..).zip(text.lines()) {
        let Some((name, value)) = text.trim().split_once(char::is_whitespace) else { continue };
        if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
            continue;
        }
        let value = Text::within(Lines::one(line), value.trim().trim_matches(['"', '\'']));
        entries.push(Entry { line, name: name.to_owned(), value: Tree::Text(value) });
    }
    Tree::Table(entries)
}
