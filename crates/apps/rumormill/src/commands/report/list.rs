//! `report` without a directory: lists the saved results.

use std::{fs, path::Path};

use rumormill_results::{Status, Summary, printable, text::width};
use rumormill_sweep::files::confined;
use serde::Deserialize;

const RUNS: &str = "runs";

/// The fields of `summary.json` that the list shows.
#[derive(Deserialize)]
struct Entry {
    started_at: String,
    command: String,
    status: Status,
}

/// One line per result in `runs/`, oldest first. Directories without a readable summary are skipped.
pub(super) fn text() -> String {
    let directories = fs::read_dir(RUNS).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut results: Vec<_> =
        directories.filter_map(|path| Some((read(&path)?, path.display().to_string()))).collect();
    results.sort_by_key(|(entry, directory)| (entry.started_at.clone(), directory.clone()));

    let Some(directory_width) = results.iter().map(|(_, directory)| width(directory)).max() else {
        return format!("No results in {RUNS}/ yet. Create one with rumormill run, compare or load.\n");
    };

    let mut text = format!("{:20}  {:7}  {:directory_width$}  command\n", "date", "status", "path");
    for (Entry { started_at, command, status }, directory) in results {
        text += &printable(&format!("{started_at:20}  {status:7}  {directory:directory_width$}  {command}"));
        text.push('\n');
    }
    text
}

fn read(directory: &Path) -> Option<Entry> {
    let content = confined::read_if_present(directory, Summary::FILE).ok()??;
    serde_json::from_slice(&content).ok()
}
