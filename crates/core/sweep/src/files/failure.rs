//! Errors of files and directories as one sentence. `what` is its beginning, such as `cannot write page.svg`.

use std::io::{self, ErrorKind};

use rumormill_harness::Error;

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// The error of a command that has started.
pub fn failed(what: &str, error: &io::Error) -> Error {
    let why = if is_full(error) { "the disk is full".to_owned() } else { error.to_string() };
    Error::Failed(format!("{what}: {why}"))
}

/// The error for a path that the user has to correct. A full disk is no wrong input.
pub fn unusable(what: &str, error: &io::Error) -> Error {
    if is_full(error) { failed(what, error) } else { Error::BadInput(format!("{what}: {error}")) }
}
