//! Manages the logs of external programs that run as nodes. Logs are written while the run is in progress,
//! and end up in one directory per variant under `logs`.

use std::{fs, path::Path};

use rumormill_coordinator::{IN_PROGRESS_LOGS_DIR, Variant, host_name, is_log, log_name};
use rumormill_protocol::Error;

use super::{RunDirectory, remove};

const LOGS: &str = "logs";

/// Moves a run's logs next to its result. A failed run's logs stay in place until it is rerun.
pub(crate) fn commit(directory: &RunDirectory) -> Result<(), Error> {
    let new = directory.path().join(IN_PROGRESS_LOGS_DIR);
    if new.exists() {
        RunDirectory::existing(&new).move_into(&directory.create_subdir(LOGS)?)?;
    }
    Ok(())
}

/// The logs of a result, as paths relative to its directory.
pub(crate) fn log_names(directory: &Path) -> Vec<String> {
    logs_below(directory, LOGS)
}

/// Removes the logs left behind by a failed run.
pub(crate) fn discard_new(directory: &Path) -> Result<(), Error> {
    let logs = logs_below(directory, IN_PROGRESS_LOGS_DIR).into_iter().map(|path| directory.join(path));
    remove(&logs.collect(), directory)
}

/// The logs below `folder`, as paths relative to `directory`.
fn logs_below(directory: &Path, folder: &str) -> Vec<String> {
    let mut logs = Vec::new();
    for variant in names(&directory.join(folder)) {
        for file in names(&directory.join(folder).join(&variant)) {
            if is_log(&file) {
                logs.push(format!("{folder}/{variant}/{file}"));
            }
        }
    }
    logs
}

/// The names in a directory. Empty if it cannot be read.
fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
}

/// The paths of all logs that a variant may write, relative to the directory of its result.
pub(crate) fn possible_paths(variant: &Variant) -> Vec<String> {
    let nodes = if variant.has_programs() { variant.case.total_nodes() } else { 0 };
    (0..nodes).map(|node| format!("{LOGS}/{}/{}", variant.name, log_name(&host_name(node)))).collect()
}
