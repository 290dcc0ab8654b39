//! Reads and validates an untrusted `summary.json`.

use std::{
    collections::BTreeSet,
    path::{Component, Path},
};

use rumormill_protocol::Error;
use rumormill_results::{Summary, SummaryKind};
use serde::{Deserialize, de::IgnoredAny};

use super::schema;

/// A sweep has at most 10,000 combinations of a point and a seed, each with a few variants.
const MAX_RUNS: usize = 160_000;

/// The part of a summary that every version shares.
#[derive(Deserialize)]
struct Header {
    schema_version: u64,
}

/// Reads the summary in a directory, if there is one.
///
/// # Errors
/// If the summary is unreadable or too large, or refers to paths outside `directory`.
pub fn read(directory: &Path) -> Result<Option<Summary>, Error> {
    let path = super::confined::safe_join(directory, Summary::FILE)
        .map_err(|error| Error::input(format!("failed to read summary.json: {error}")))?;
    if path.try_exists().is_ok_and(|exists| !exists) {
        return Ok(None);
    }
    let content = super::confined::read_file(&path).map_err(|error| error.context(Summary::FILE))?;
    parse(&content, directory).map(Some)
}

/// Reads a summary from a file with any name. Returns `None` if the file holds other JSON, such as a single run.
///
/// # Errors
/// As [`read`].
pub fn read_file(path: &Path) -> Result<Option<Summary>, Error> {
    #[derive(Deserialize)]
    struct Shape {
        rows: Option<IgnoredAny>,
    }

    let content = super::confined::read_file(path)?;
    let Shape { rows } = serde_json::from_str(&content)
        .map_err(|error| Error::input(format!("invalid result file: {error}")))?;
    rows.map(|_| parse(&content, path.parent().unwrap_or(path))).transpose()
}

fn deserialize(content: &str) -> Result<Summary, Error> {
    let malformed = |error| Error::input(format!("invalid summary.json: {error}"));
    let Header { schema_version } = serde_json::from_str(content).map_err(malformed)?;

    // A JSON tree takes several times the memory of a large summary, so only an upgrade builds one.
    let summary = if schema::SUMMARY.upgrades_from(schema_version)?.is_empty() {
        serde_json::from_str(content)
    } else {
        let mut json = serde_json::from_str(content).map_err(malformed)?;
        schema::SUMMARY.upgrade(&mut json)?;
        serde_json::from_value(json)
    };
    summary.map_err(|error| malformed(error).hint(schema::MAYBE_NEWER))
}

fn parse(content: &str, directory: &Path) -> Result<Summary, Error> {
    let summary = deserialize(content)?;
    // If a diff passed for runs, its baseline would be compared with itself.
    let has_baseline = summary.rows.iter().any(|row| row.variant.split(' ').next() == Some("old"));
    if summary.kind == SummaryKind::Runs && summary.scenario == "diff" && has_baseline {
        return Err(Error::input("summary.json holds a diff, but its `kind` doesn't say so"));
    }
    if summary.runs.len() > MAX_RUNS {
        return Err(Error::input(format!(
            "summary.json has {} runs, over the limit of {MAX_RUNS}",
            summary.runs.len()
        )));
    }

    let mut named = BTreeSet::new();
    for run in &summary.runs {
        if !is_below(directory, &run.directory) {
            return Err(Error::input(format!(
                "summary.json refers to {:?}, which is outside the result directory",
                run.directory
            )));
        }
        // Different paths can resolve to one directory. Missing ones are fine, because a summary may be
        // shared on its own.
        let is_duplicate =
            directory.join(&run.directory).canonicalize().is_ok_and(|real| !named.insert(real));
        if is_duplicate {
            return Err(Error::input(format!(
                "summary.json lists the run directory {:?} more than once",
                run.directory
            )));
        }
    }
    Ok(summary)
}

/// Whether `run` is a symlink-free path inside `directory`. It need not exist.
fn is_below(directory: &Path, run: &str) -> bool {
    let is_plain = Path::new(run).components().all(|part| matches!(part, Component::Normal(_)));
    is_plain && !run.is_empty() && super::confined::safe_join(directory, run).is_ok()
}
