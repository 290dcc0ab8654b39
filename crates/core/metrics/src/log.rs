//! Names of programs that run as nodes, and of their logs beside a result.

use std::path::Path;

/// The file extension of logs.
const EXTENSION: &str = ".log";

/// The host name of a node.
#[must_use]
pub fn host_name(node: usize) -> String {
    format!("n{node}")
}

/// Whether a text is the host name of a node.
#[must_use]
pub fn is_host_name(text: &str) -> bool {
    let node = text.strip_prefix('n').and_then(|node| node.parse().ok());
    node.is_some_and(|node| text == host_name(node))
}

/// The file name of the log of the node with this host name.
#[must_use]
pub fn log_name(host: &str) -> String {
    format!("{host}{EXTENSION}")
}

/// The name of a file without its ending, if a directory can have this name. `None` if the name begins with a dot, as that of the
/// parent directory does, or contains control characters.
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
