use thiserror::Error;
use toml::Value;

/// The reason why a scenario is not valid. The text is one sentence that names the key and the fix.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ScenarioError {
    /// The text is not TOML.
    #[error("line {line}: {problem}")]
    Syntax {
        /// Line number, from 1.
        line: usize,
        /// Message of the parser.
        problem: String,
    },
    /// A setting without `=` or without a key.
    #[error("`{0}` is not a setting of the form key=value, such as node.fanout=4")]
    NotASetting(String),
    /// A preset that does not exist.
    #[error("unknown preset `{name}`, the nearest is `{nearest}`; there are {presets}")]
    UnknownPreset {
        /// The name as given.
        name: String,
        /// The most similar name that exists.
        nearest: &'static str,
        /// The names of all presets, as a list for people.
        presets: String,
    },
    /// A key that does not exist.
    #[error("unknown key `{key}`, the nearest is `{nearest}`{neighbors}")]
    UnknownKey {
        /// Dotted path of the key, as given.
        key: String,
        /// The most similar key that exists.
        nearest: String,
        /// The end of the sentence, with all keys of the nearest table. Empty if that table is large.
        neighbors: String,
    },
    /// A value of the wrong type or out of range.
    #[error("{key} is {found}, but must be {wanted}")]
    InvalidValue {
        /// Dotted path of the key.
        key: String,
        /// The given value.
        found: String,
        /// The allowed values.
        wanted: String,
    },
    /// A required key is missing.
    #[error("{key} is missing, it must be {wanted}")]
    Missing {
        /// Dotted path of the key.
        key: String,
        /// The allowed values.
        wanted: String,
    },
    /// A problem with the matrix or the repetitions.
    #[error("{key} {problem}: {fix}")]
    InMatrix {
        /// Dotted path of the key.
        key: String,
        /// The problem.
        problem: String,
        /// The fix.
        fix: String,
    },
    /// One cell of the matrix is not a valid scenario.
    #[error("in the cell {point}: {error}")]
    AtPoint {
        /// Name of the cell.
        point: String,
        /// The error in this cell.
        error: Box<Self>,
    },
    /// An error with its line in the file.
    #[error("line {line}: {error}")]
    AtLine {
        /// Line number, from 1.
        line: usize,
        /// The error.
        error: Box<Self>,
    },
    /// An error in a table that the scenario names.
    #[error("{file}, line {line}, column {column}: {problem}")]
    InTable {
        /// Name of the file, or the key that contains the table itself.
        file: String,
        /// Line number, from 1.
        line: usize,
        /// Number of the cell in its row, from 1.
        column: usize,
        /// The problem.
        problem: String,
    },
    /// Values that contradict each other.
    #[error("{key} {problem}: {fix}")]
    Conflict {
        /// Dotted path of the key that the user should correct first.
        key: String,
        /// The problem.
        problem: String,
        /// The fix.
        fix: String,
    },
}

impl ScenarioError {
    /// The error for a value that its key does not allow.
    pub(crate) fn invalid_value(key: &str, value: &Value, wanted: impl Into<String>) -> Self {
        let text = match value {
            Value::String(text) => format!("{text:?}"),
            other => other.to_string().replace('\n', " "),
        };
        Self::InvalidValue { key: key.to_owned(), found: shortened(&text), wanted: wanted.into() }
    }

    /// The error for values that contradict each other.
    pub(crate) fn conflict(key: &str, problem: String, fix: &str) -> Self {
        Self::Conflict { key: key.to_owned(), problem, fix: fix.to_owned() }
    }
}

/// The beginning of a long text.
pub fn shortened(text: &str) -> String {
    const SHOWN_CHARS: usize = 60;
    match text.char_indices().nth(SHOWN_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
