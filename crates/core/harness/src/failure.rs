//! The harness's top-level error type.

use std::fmt;

use rumormill_protocol::{HINT_SEPARATOR, RuntimeFailure};
use rumormill_results::Point;
use rumormill_scenario::ScenarioError;

use crate::ClusterError;

/// Why a run failed. `Display` prints a user-facing message, which may end in a `hint:` line.
#[derive(Debug, PartialEq, Eq)]
pub enum Error {
    /// The input is invalid. Nothing was started or written.
    Input {
        /// What is wrong.
        problem: String,
        /// How to fix it.
        hints: Vec<String>,
    },
    /// The scenario is invalid. Nothing was started or written.
    Scenario {
        /// The file or option that is at fault, unless the error comes from combining them.
        origin: Option<String>,
        /// What is wrong.
        error: ScenarioError,
    },
    /// The run started but could not finish.
    Failed(String),
    /// The run could not finish because an out-of-process library failed.
    Library(RuntimeFailure),
    /// The user interrupted the run before there was a result.
    Interrupted,
}

impl Error {
    /// The error for a trace with `events` that the nodes of the variant `name` can't perform.
    pub fn unsupported_trace(name: &str, events: &str) -> Self {
        Self::input(format!("the trace has {events}, which {name} doesn't support"))
            .hint("remove them from the trace")
    }

    /// Rejects the input, keeping the full context chain of an `anyhow::Error`.
    pub fn input(problem: impl fmt::Display) -> Self {
        Self::Input { problem: format!("{problem:#}"), hints: Vec::new() }
    }

    /// Blames a scenario error on a file or an option.
    pub fn scenario(origin: impl fmt::Display, error: ScenarioError) -> Self {
        Self::Scenario { origin: Some(origin.to_string()), error }
    }

    /// Says how to fix invalid input.
    #[must_use]
    pub fn hint(self, hint: impl Into<String>) -> Self {
        match self {
            Self::Input { problem, hints } => {
                Self::Input { problem, hints: [hints, vec![hint.into()]].concat() }
            }
            other => Self::input(other).hint(hint),
        }
    }

    /// Names the sweep point at which the input is invalid, if there is a sweep.
    #[must_use]
    pub fn at(mut self, point: &Point) -> Self {
        if let Self::Input { problem, .. } = &mut self
            && *point != Point::default()
        {
            *problem = format!("at sweep point {point}: {problem}");
        }
        self
    }

    /// Wraps `error` in [`Failed`](Self::Failed), keeping the full context chain of an `anyhow::Error`.
    pub fn failed(error: impl fmt::Display) -> Self {
        Self::Failed(format!("{error:#}"))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Input { problem, hints } => {
                f.write_str(problem)?;
                hints.iter().try_for_each(|hint| write!(f, "{HINT_SEPARATOR}{hint}"))
            }
            Self::Scenario { origin: Some(origin), error } => write!(f, "{origin}: {error}"),
            Self::Scenario { origin: None, error } => error.fmt(f),
            Self::Failed(message) => f.write_str(message),
            Self::Library(failure) => f.write_str(&failure.message),
            Self::Interrupted => f.write_str("interrupted before a result was available"),
        }
    }
}

impl std::error::Error for Error {}

impl From<ClusterError> for Error {
    fn from(error: ClusterError) -> Self {
        match error {
            ClusterError::Interrupted => Self::Interrupted,
            ClusterError::Rejected(message) => Self::input(message),
            ClusterError::Library(failure) => Self::Library(failure),
            error => Self::Failed(error.to_string()),
        }
    }
}

impl From<ScenarioError> for Error {
    fn from(error: ScenarioError) -> Self {
        Self::Scenario { origin: None, error }
    }
}
