//! Early termination of a run.

use crate::ClusterError;

/// Why a run ends early.
pub(crate) enum Abort {
    /// The user interrupted the run, or a host was lost. The measurements so far are kept.
    Interrupted,
    /// The cluster cannot continue.
    Failed(ClusterError),
}

impl From<ClusterError> for Abort {
    fn from(error: ClusterError) -> Self {
        Self::Failed(error)
    }
}
