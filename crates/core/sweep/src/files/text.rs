//! Reads scenarios and other small text files, with a size limit.

use std::{fs::File, io, path::Path};

use rumormill_protocol::{Error, ErrorKind};
use rumormill_results::Summary;
use rumormill_text::MAX_CONFIG_BYTES;

use super::result::{RESULT, SCENARIO};

/// Reads a scenario or a configuration file.
///
/// # Errors
/// If the file is unreadable, too large or not text.
pub fn read_text(path: &Path) -> Result<String, Error> {
    rumormill_text::read(File::open(path).map_err(unreadable)?, MAX_CONFIG_BYTES)
}

/// Reads a file from an untrusted directory, such as a result's or a scenario's.
///
/// # Errors
/// As [`read_text`], and if the name is not [inside](super::confined::safe_join) the directory.
pub fn read_text_inside(directory: &Path, name: &str) -> Result<String, Error> {
    read_text(&super::confined::safe_join(directory, name).map_err(unreadable)?)
}

/// Reads a scenario file that the user has named. Inside a result, it must not be a link.
///
/// # Errors
/// As [`read_text_inside`].
pub fn read_scenario(path: &Path) -> Result<String, Error> {
    match path.parent() {
        Some(directory) if is_in_result(path) => {
            read_text_inside(directory, &path.file_name().unwrap_or_default().to_string_lossy())
        }
        _ => read_text(path),
    }
}

/// Whether `path` appears to be in a result directory. Any `scenario.toml` is assumed to be.
fn is_in_result(path: &Path) -> bool {
    let has = |name| path.with_file_name(name).symlink_metadata().is_ok();
    path.ends_with(SCENARIO) || [RESULT, Summary::FILE].into_iter().any(has)
}

fn unreadable(error: io::Error) -> Error {
    Error::from(error).with_kind(ErrorKind::Input).context("cannot read the file")
}
