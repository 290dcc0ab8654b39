use std::fmt;

use rumormill_protocol::DriverFailure;
use rumormill_scenario::ScenarioError;

use crate::ClusterError;

/// Why a run failed. `Display` gives one sentence for the user.
#[derive(Debug, PartialEq, Eq)]
pub enum Error {
    /// The input is invalid. Nothing was started or written.
    BadInput(String),
    /// The run started but could not finish.
    Failed(String),
    /// The run could not finish, because a library in virtual time failed.
    Library(DriverFailure),
    /// The user interrupted the run before there was a result.
    Interrupted,
}

impl Error {
    /// Reports an error as [`BadInput`](Self::BadInput). The sentence has all the context of an `anyhow::Error`.
    pub fn bad_input(error: impl fmt::Display) -> Self {
        Self::BadInput(format!("{error:#}"))
    }

    /// Reports an error as [`Failed`](Self::Failed). The sentence has all the context of an `anyhow::Error`.
    pub fn failed(error: impl fmt::Display) -> Self {
        Self::Failed(format!("{error:#}"))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BadInput(sentence) | Self::Failed(sentence) => f.write_str(sentence),
            Self::Library(failure) => f.write_str(&failure.message),
            Self::Interrupted => f.write_str("interrupted, so there is no result"),
        }
    }
}

impl std::error::Error for Error {}

impl From<ClusterError> for Error {
    fn from(error: ClusterError) -> Self {
        match error {
            ClusterError::Interrupted => Self::Interrupted,
            ClusterError::Rejected(sentence) => Self::BadInput(sentence),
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
