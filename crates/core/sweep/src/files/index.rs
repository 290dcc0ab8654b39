//! The summary files of a matrix, above the directories of its runs. They are updated while runs finish.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{ErrorKind, Read},
    path::{Component, Path},
};

use rumormill_report::Index;

/// Limits for an index. A matrix has at most 10,000 runs.
const BYTES_MAX: u64 = 256 << 20;
const RUNS_MAX: usize = 10_000;

/// Reads the index in a directory, if there is one.
///
/// # Errors
/// If the index is unreadable, too large, or names directories elsewhere.
pub fn read(directory: &Path) -> Result<Option<Index>, String> {
    let name = Index::NAME;
    let mut text = String::new();
    let read =
        File::open(directory.join(name)).and_then(|file| file.take(BYTES_MAX).read_to_string(&mut text));
    match read {
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(format!("cannot read {name}: {error}")),
    }
    let index: Index = serde_json::from_str(&text)
        .map_err(|error| format!("{name} was not written by this program: {error}"))?;
    if index.runs.len() > RUNS_MAX {
        return Err(format!("{name} has {} runs, over the limit of {RUNS_MAX}", index.runs.len()));
    }
    let mut named = BTreeSet::new();
    for run in &index.runs {
        if !is_below(directory, &run.directory) {
            return Err(format!("{name} names \"{}\", which is not below it", run.directory));
        }
        // Two paths can lead to one directory. Kept metrics of `reproduce` have no directories.
        let is_again = directory.join(&run.directory).canonicalize().is_ok_and(|real| !named.insert(real));
        if is_again {
            return Err(format!("{name} names \"{}\" more than once", run.directory));
        }
    }
    Ok(Some(index))
}

/// Whether the directory of a run is below this one, also if it is a symbolic link. It need not exist.
fn is_below(directory: &Path, run: &str) -> bool {
    let is_plain = Path::new(run).components().all(|part| matches!(part, Component::Normal(_)));
    let leads_below = match (directory.canonicalize(), directory.join(run).canonicalize()) {
        (Ok(directory), Ok(run)) => run != directory && run.starts_with(directory),
        _ => true,
    };
    is_plain && !run.is_empty() && leads_below
}
