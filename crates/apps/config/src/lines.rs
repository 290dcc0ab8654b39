//! Reads a key and its value on each line, as in redis.conf and valkey.conf.

use crate::tree::{Entry, SyntaxError, Text, Tree};

/// Returns the entries of a file as a table. An error names the line.
pub(crate) fn parse(text: &str) -> Result<Tree, SyntaxError> {
    let mut entries = Vec::new();
    for (line, text) in (1..).zip(text.lines().map(str::trim)) {
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        let Some((name, value)) = text.split_once(char::is_whitespace).filter(|(name, _)| is_key(name))
        else {
            return Err(SyntaxError::new(
                line,
                "this line needs a key, a space and a value: correct or remove it",
            ));
        };
        let value = Text::new(line, value.trim().trim_matches(['"', '\'']));
        entries.push(Entry { line, name: name.to_owned(), value: Tree::Text(value) });
    }
    Ok(Tree::Table(entries))
}

fn is_key(word: &str) -> bool {
    !word.starts_with('-') && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}
