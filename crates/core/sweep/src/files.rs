//! Reads and writes result directories without touching unrelated files.

pub mod charts;
pub mod confined;
mod directory;
pub mod inventory;
pub(crate) mod logs;
pub mod result;
pub mod schema;
pub mod staging;
pub mod summary;
mod text;

use std::io::{self, ErrorKind};

use rumormill_protocol::Error;

pub use directory::{OverwritePolicy, RunDirectory, write};
pub use text::{read_scenario, read_text, read_text_inside};

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Wraps an I/O error as a runtime failure.
pub fn failed(what: &str, error: &io::Error) -> Error {
    if is_full(error) {
        Error::system(what, "the disk is full").hint("free up space, or write to another disk")
    } else {
        Error::system(what, error)
    }
}

/// Wraps an I/O error on a user-supplied path as [`Error::input`], unless the disk is full.
pub fn user_path_error(what: &str, error: &io::Error) -> Error {
    if is_full(error) {
        failed(what, error)
    } else {
        Error::input(format!("{what}: {error}")).hint("check the path and its permissions")
    }
}
