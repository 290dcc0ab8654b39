//! The one-word outcome of a row or a command.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Ordered so that the status of a whole is the maximum of its parts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Status {
    /// The result is valid and has no thresholds.
    #[default]
    Ok,
    /// The result is valid and passes all thresholds.
    Pass,
    /// The result is valid and fails a threshold.
    Fail,
    /// The command ended early. What it measured is valid, but passes no threshold.
    Stopped,
    /// A run failed, lacks data or was distorted by an overloaded machine.
    Invalid,
}

impl Status {
    /// Whether the result is complete and valid, so that conclusions may be drawn from it.
    pub fn is_valid(self) -> bool {
        self < Self::Stopped
    }

    /// `PASS` or `FAIL`.
    pub const fn from_passed(passed: bool) -> Self {
        if passed { Self::Pass } else { Self::Fail }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.pad(match self {
            Self::Ok => "OK",
            Self::Pass => "PASS",
            Self::Fail => "FAIL",
            Self::Stopped => "STOPPED",
            Self::Invalid => "INVALID",
        })
    }
}
