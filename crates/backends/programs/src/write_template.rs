//! Renders a write as the `{value}` and `{payload}` of a recipe's `write` command.
//!
//! A [recipe](crate::Recipe) is a TOML file that describes how to run a third-party program as a node.

use rumormill_protocol::{Dot, Key, NodeId, Value};

use crate::template::Template;

/// The length of a name such as `w9999x999999999`, with a separator.
pub(crate) const MAX_NAME_BYTES: usize = 16;

/// A write as the placeholders `{key}`, `{value}` and `{payload}`.
pub(crate) struct WriteTemplate {
    pub(crate) key: Key,
    pub(crate) name: String,
    pub(crate) payload: String,
    /// The body of a `PUT`.
    pub(crate) body: Value,
}

impl WriteTemplate {
    /// Uses the value itself as the payload if [`can_pass_unchanged`] allows it. Otherwise, the payload is
    /// alphanumeric filler, sized so that name and payload add up to the value's length.
    pub(crate) fn new(dot: Dot, key: Key, value: &[u8], command: &Template) -> Self {
        let name = format!("w{}x{}", dot.writer.0, dot.counter);
        let payload = match str::from_utf8(value) {
            Ok(text) if can_pass_unchanged(command, value) && is_tcp(command) => text.to_owned(),
            Ok(text) if can_pass_unchanged(command, value) => {
                shlex::try_quote(text).expect("a line has no NUL").into_owned()
            }
            _ => to_letters(value.get(name.len()..).unwrap_or_default()),
        };
        Self { key, name, payload, body: value.into() }
    }
}

/// Whether `command` can pass `value` through unchanged. Except in a `PUT`, it must be a single line of text,
/// and a shell command must be simple enough for quoting to be safe.
pub(crate) fn can_pass_unchanged(command: &Template, value: &[u8]) -> bool {
    let is_line = str::from_utf8(value).is_ok_and(|text| !text.contains(['\0', '\r', '\n']));
    command.strip_prefix("PUT ").is_some()
        || is_line && command.mentions("payload") && (is_tcp(command) || command.has_unquoted_placeholders())
}

fn is_tcp(command: &Template) -> bool {
    command.strip_prefix("tcp ").is_some()
}

/// Parses the name of a write.
pub(crate) fn parse(name: &str) -> Option<Dot> {
    let (writer, counter) = name.strip_prefix('w')?.split_once('x')?;
    Some(Dot { writer: NodeId(writer.parse().ok()?), counter: counter.parse().ok()? })
}

/// Maps each byte to a letter or digit, which keeps the length but loses a quarter of the information.
fn to_letters(value: &[u8]) -> String {
    const LETTERS: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    value.iter().map(|&byte| char::from(LETTERS[usize::from(byte) % LETTERS.len()])).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde::{
        Deserialize,
        de::value::{Error, StrDeserializer},
    };

    use super::*;
    use crate::process::shell;

    const DOT: Dot = Dot { writer: NodeId(12), counter: 345 };

    fn command(text: &str) -> Template {
        Template::deserialize(StrDeserializer::<Error>::new(text)).expect("any text is a command")
    }

    #[test]
    fn a_binary_write_keeps_its_name_and_length() {
        let WriteTemplate { name, payload, .. } =
            WriteTemplate::new(DOT, "k0".into(), &[0xff; 256], &command("put {value} {payload}"));
        assert_eq!((parse(&name), name.len() + payload.len()), (Some(DOT), 256));
        assert_eq!([parse("w12"), parse("12x3"), parse("w-1x2")], [None; 3]);
    }

    #[test]
    fn a_shell_gets_the_exact_text_or_filler() {
        let value = r#"{"it's": "$(exit 1); `exit 2` \ * {value} é"}"#;
        let printed = |text: &str| {
            let command = command(text);
            let line = command.fill(&[(
                "payload",
                &WriteTemplate::new(DOT, "k0".into(), value.as_bytes(), &command).payload,
            )]);
            let output = shell(&line, Path::new("."), &[]).output().expect("shell should start");
            String::from_utf8(output.stdout).expect("the shell prints text")
        };

        assert_eq!(printed("printf %s {payload}"), value);
        for quoted in ["printf %s '{payload}'", r#"printf %s "{payload}""#] {
            assert!(printed(quoted).bytes().all(|byte| byte.is_ascii_alphanumeric()), "{quoted}");
        }
        assert_eq!(
            WriteTemplate::new(DOT, "k0".into(), value.as_bytes(), &command("tcp 7001 {value} {payload}"))
                .payload,
            value
        );
    }
}
