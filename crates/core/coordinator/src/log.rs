//! Host names and log file names for nodes that run as external programs (unmodified third-party binaries).

use std::path::Path;

/// The file extension of logs.
const EXTENSION: &str = ".log";

/// The host name of a node.
#[must_use]
pub fn host_name(node: usize) -> String {
    format!("n{node}")
}

/// Whether `text` is a node's host name.
#[must_use]
pub fn is_host_name(text: &str) -> bool {
    let node = text.strip_prefix('n').and_then(|node| node.parse().ok());
    node.is_some_and(|node| text == host_name(node))
}

/// The log file name for `host`.
#[must_use]
pub fn log_name(host: &str) -> String {
    format!("{host}{EXTENSION}")
}

/// Returns the file's stem if it is safe to use as a directory name, meaning that it has no leading dot or
/// control characters.
#[must_use]
pub fn stem(file: &Path) -> Option<&str> {
    let stem = file.file_stem()?.to_str()?;
    (!stem.starts_with('.') && !stem.chars().any(char::is_control)).then_some(stem)
}

/// Whether a file has the name of a node's log.
#[must_use]
pub fn is_log(file: &str) -> bool {
    file.strip_suffix(EXTENSION).is_some_and(is_host_name)
}
