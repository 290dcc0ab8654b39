//! The harness's top-level error type.

use std::fmt;

use rumormill_protocol::RuntimeFailure;
use rumormill_scenario::ScenarioError;

use crate::ClusterError;

/// Why a run failed. `Display` prints a user-facing message, which may end in a `hint:` line.
#[derive(Debug, PartialEq, Eq)]
pub enum Error {
    /// The input is invalid. Nothing was started or written.
    BadInput(String),
    /// The run started but could not finish.
    Failed(String),
    /// The run could not finish because an out-of-process library failed.
    Library(RuntimeFailure),
    /// The user interrupted the run before there was a result.
    Interrupted,
}

impl Error {
    /// Wraps `error` in [`BadInput`](Self::BadInput), keeping the full context chain of an `anyhow::Error`.
    pub fn bad_input(error: impl fmt::Display) -> Self {
        Self::BadInput(format!("{error:#}"))
    }

    /// Wraps `error` in [`Failed`](Self::Failed), keeping the full context chain of an `anyhow::Error`.
    pub fn failed(error: impl fmt::Display) -> Self {
        Self::Failed(format!("{error:#}"))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BadInput(message) | Self::Failed(message) => f.write_str(message),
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
            ClusterError::Rejected(message) => Self::BadInput(message),
            ClusterError::Library(failure) => Self::Library(failure),
            error => Self::Failed(error.to_string()),
        }
    }
}

impl From<ScenarioError> for Error {
    fn from(error: ScenarioError) -> Self {
        Self::BadInput(error.to_string())
    }
}
