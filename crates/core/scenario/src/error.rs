//! Errors from parsing and validating a scenario.

use thiserror::Error;
use toml::Value;

/// An invalid scenario. The message names the offending key, and usually ends with a `hint:` line.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ScenarioError {
    /// The input is not valid TOML.
    #[error("line {line}: {problem}")]
    Syntax {
        /// The 1-based line number.
        line: usize,
        /// The parser's message.
        problem: String,
    },
    /// An override is not of the form `key=value`.
    #[error("invalid setting `{0}`\nhint: expected `key=value`, such as `node.fanout=4`")]
    NotASetting(String),
    /// A preset that does not exist.
    #[error("unknown preset `{name}`\nhint: did you mean `{nearest}`? Available presets: {presets}")]
    UnknownPreset {
        /// The name as given.
        name: String,
        /// The most similar name that exists.
        nearest: &'static str,
        /// All preset names, separated by commas.
        presets: String,
    },
    /// A key that does not exist.
    #[error("unknown key `{key}`\nhint: did you mean `{nearest}`?{siblings}")]
    UnknownKey {
        /// Dotted path of the key, as given.
        key: String,
        /// The most similar key that exists.
        nearest: String,
        /// A hint suffix listing the keys in the same table as `nearest`. Empty for large tables.
        siblings: String,
    },
    /// A value of the wrong type or out of range.
    #[error("invalid value {found} for `{key}`\nhint: expected {expected}")]
    InvalidValue {
        /// Dotted path of the key.
        key: String,
        /// The given value.
        found: String,
        /// The allowed values.
        expected: String,
    },
    /// A required key is missing.
    #[error("missing key `{key}`\nhint: set it to {expected}")]
    Missing {
        /// Dotted path of the key.
        key: String,
        /// The allowed values.
        expected: String,
    },

    /// One sweep point is not a valid scenario.
    #[error("at sweep point {point}: {error}")]
    AtPoint {
        /// The point's `key=value` pairs.
        point: String,
        /// The underlying error.
        error: Box<Self>,
    },
    /// An error at a known line of the scenario file.
    #[error("line {line}: {error}")]
    AtLine {
        /// The 1-based line number.
        line: usize,
        /// The underlying error.
        error: Box<Self>,
    },
    /// An error in a latency matrix.
    #[error("{file}, line {line}, column {column}: {problem}")]
    InTable {
        /// The file name, or the key if the table is inline.
        file: String,
        /// The 1-based line number.
        line: usize,
        /// The 1-based table column.
        column: usize,
        /// What is wrong, optionally followed by a hint.
        problem: String,
    },
    /// A value conflicts with other settings or exceeds a limit.
    #[error("`{key}` {problem}\nhint: {hint}")]
    Conflict {
        /// Dotted path of the key that the user should correct first.
        key: String,
        /// What is wrong, phrased to follow the key.
        problem: String,
        /// How to fix it.
        hint: String,
    },
}

impl ScenarioError {
    /// The offending key.
    pub(crate) fn key(&self) -> Option<&str> {
        match self {
            Self::UnknownKey { key, .. }
            | Self::InvalidValue { key, .. }
            | Self::Missing { key, .. }
            | Self::Conflict { key, .. } => Some(key),
            _ => None,
        }
    }

    pub(crate) fn invalid_value(key: &str, value: &Value, expected: impl Into<String>) -> Self {
        let text = match value {
            Value::String(text) => format!("{text:?}"),
            other => other.to_string().replace('\n', " "),
        };
        Self::InvalidValue { key: key.to_owned(), found: shortened(&text), expected: expected.into() }
    }

    pub(crate) fn conflict(key: &str, problem: String, hint: &str) -> Self {
        Self::Conflict { key: key.to_owned(), problem, hint: hint.to_owned() }
    }
}

/// Truncates `text` to 60 characters plus an ellipsis, for use in messages.
pub fn shortened(text: &str) -> String {
    const SHOWN_CHARS: usize = 60;
    match text.char_indices().nth(SHOWN_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
