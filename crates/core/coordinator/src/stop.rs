//! Early termination of a run.

use rumormill_protocol::Error;

/// Why a run ends early.
#[derive(derive_more::From)]
pub(crate) enum Abort {
    /// The user interrupted the run, a host was lost, or memory is short. The measurements so far are kept.
    Interrupted,
    /// The cluster cannot continue.
    Failed(Error),
}
