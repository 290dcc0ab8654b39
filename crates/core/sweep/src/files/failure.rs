//! Adds context to I/O errors. `what` describes the operation, such as `failed to write plot.svg`.

use std::io::{self, ErrorKind};

use rumormill_harness::Error;

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Wraps an I/O error as a runtime failure ([`Error::Failed`]).
pub fn failed(what: &str, error: &io::Error) -> Error {
    let why = if is_full(error) {
        "the disk is full\nhint: free up space, or write to another disk".to_owned()
    } else {
        error.to_string()
    };
    Error::Failed(format!("{what}: {why}"))
}

/// Wraps an I/O error on a user-supplied path as [`Error::input`], unless the disk is full.
pub fn user_path_error(what: &str, error: &io::Error) -> Error {
    if is_full(error) {
        failed(what, error)
    } else {
        Error::input(format!("{what}: {error}")).hint("check the path and its permissions")
    }
}
