//! Escapes untrusted strings for display in a terminal.

use std::fmt::Write;

/// Replaces control and invisible characters with JSON-style escapes such as `\u001b`. The result is always a
/// single line.
pub fn printable(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\n' => escaped += "\\n",
            '\r' => escaped += "\\r",
            '\t' => escaped += "\\t",
            hidden if is_hidden(hidden) => {
                for unit in hidden.encode_utf16(&mut [0; 2]) {
                    write!(escaped, "\\u{unit:04x}").expect("writing to a string cannot fail");
                }
            }
            plain => escaped.push(plain),
        }
    }
    escaped
}

/// Like [`printable`], but preserves newlines and tabs, so JSON input still parses to the same value.
pub fn printable_lines(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for part in text.split_inclusive(['\n', '\t']) {
        let line = part.trim_end_matches(['\n', '\t']);
        escaped += &printable(line);
        escaped += &part[line.len()..];
    }
    escaped
}

/// Whether `character` is a control, bidirectional formatting or zero-width character.
#[inline]
pub fn is_hidden(character: char) -> bool {
    let is_invisible = matches!(
        character,
        '\u{ad}' | '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}'
            | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}'
    );
    character.is_control() || is_invisible
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        let host = "rack-7\u{1b}]0;owned\u{7}\r\n\u{202e}it's \"Zürich\"\u{9b}2J\u{e0041}";
        let escaped = "rack-7\\u001b]0;owned\\u0007\\r\\n\\u202eit's \"Zürich\"\\u009b2J\\udb40\\udc41";
        assert_eq!(printable(host), escaped);
        assert_eq!(printable(escaped), escaped);
    }

    #[test]
    fn escaped_json_parses_the_same_and_keeps_newlines() {
        let json = "{\n\t\"name\": \"a\u{9b}2J\u{e0041}\u{7f}\"\n}\n\n";
        let read = |text: &str| serde_json::from_str::<serde_json::Value>(text).expect("valid JSON");
        let escaped = printable_lines(json);
        assert_eq!(read(&escaped), read(json));
        assert!(escaped.starts_with("{\n\t\"name\""), "{escaped}");
        assert!(escaped.ends_with("\"\n}\n\n"), "{escaped}");
    }
}
