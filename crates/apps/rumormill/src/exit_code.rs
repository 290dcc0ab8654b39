//! The exit codes of all commands. `rumormill --help` lists them.

use rumormill_protocol::{Error, ErrorKind};
use rumormill_results::Status;

/// Success.
pub(crate) const SUCCESS: u8 = 0;
/// `diff` found a regression, or a threshold failed.
pub(crate) const CHECK_FAILED: u8 = 1;
/// The input is invalid, or the run doesn't fit on this machine.
const BAD_INPUT: u8 = 2;
/// The result is not valid, a search is undecided, or the user interrupted the command.
pub(crate) const NOT_VALID: u8 = 3;
/// The results cannot be compared, or have too few runs.
pub(crate) const NOT_COMPARABLE: u8 = 4;

/// The command failed at run time, for example because the disk is full.
pub(crate) const FAILED: u8 = 5;

pub(crate) const fn for_error(failure: &Error) -> u8 {
    match failure.kind {
        ErrorKind::Input => BAD_INPUT,
        ErrorKind::Interrupted => NOT_VALID,
        _ => FAILED,
    }
}

/// The exit code of a command that produced a result.
pub(crate) const fn for_status(status: Status) -> u8 {
    match status {
        Status::Ok | Status::Pass => SUCCESS,
        Status::Fail => CHECK_FAILED,
        Status::Stopped | Status::Invalid => NOT_VALID,
    }
}
