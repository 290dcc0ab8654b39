//! Reuses the finished runs of an earlier command.
//!
//! Runs are matched by a [hash of their inputs](crate::fingerprint), because extending a sweep can change
//! their names. Finished runs that match nothing are set aside rather than deleted, so resuming with the
//! wrong options loses no work.

use std::{
    collections::HashMap,
    fs,
    path::{Path, PathBuf},
};

use blake3::Hash;
use rumormill_protocol::Error;
use rumormill_report::summary_file_names;
use rumormill_results::{Recording, Run, Summary};

use crate::files::{
    RunDirectory,
    inventory::{self, UNUSED_RUNS_DIR},
    read_text_inside, remove,
    result::{self, RESULT, SCENARIO},
    summary,
};

/// The directory to continue: the latest unfinished `--overwrite` that has a reusable run or the same
/// scenario, or else `out_dir`.
pub(crate) fn latest_directory(
    out_dir: &RunDirectory,
    scenario: &str,
    fingerprints: &[Hash],
) -> RunDirectory {
    let has_reusable_run = |path: &Path| {
        let runs = summary::read(path).ok().flatten().unwrap_or_default().runs;
        runs.iter()
            .filter_map(|run| finished_run(&path.join(&run.directory)))
            .any(|(found, _)| fingerprints.contains(&found))
    };
    let is_continued = |unfinished: &RunDirectory| {
        read_text_inside(unfinished.path(), SCENARIO).is_ok_and(|saved| saved == scenario)
            || has_reusable_run(unfinished.path())
    };
    out_dir
        .unfinished_directories()
        .into_iter()
        .rfind(is_continued)
        .unwrap_or_else(|| RunDirectory::existing(out_dir.path()))
}

/// The directories of all runs that the `earlier` result has, including those that were set aside.
pub(crate) fn run_directories(out_dir: &RunDirectory, earlier: &Summary) -> Vec<PathBuf> {
    let listed = earlier.runs.iter().map(|run| out_dir.path().join(&run.directory));
    listed.chain(inventory::unused_runs(out_dir.path())).collect()
}

/// Returns the fingerprint of the run in a directory, unless it can't be reused.
pub(crate) type Identify<'a> = &'a dyn Fn(&Path) -> Option<Hash>;

/// Clears away all files of the `earlier` result, except `summary.json` and the runs that are planned under
/// the same name.
pub(crate) fn clear(
    out_dir: &RunDirectory,
    earlier: &Summary,
    directories: &[PathBuf],
    fingerprints: &[Hash],
    identify: Identify<'_>,
) -> Result<(), Error> {
    let planned: HashMap<_, _> = directories.iter().zip(fingerprints).collect();
    for run in &earlier.runs {
        let directory = out_dir.path().join(&run.directory);
        if identify(&directory).is_some_and(|found| planned.get(&directory) == Some(&&found)) {
            continue;
        }

        if may_be_finished(&directory) {
            let unused = out_dir.create_subdir(UNUSED_RUNS_DIR)?;
            RunDirectory::existing(&directory)
                .move_into(&RunDirectory::existing(&free_path(unused.path(), &directory)))?;
        } else {
            remove(&inventory::run_files(&directory), out_dir.path())?;
        }
    }

    let mut names = summary_file_names(earlier);
    names.retain(|name| name != Summary::FILE);
    remove(&inventory::own_files(out_dir.path(), &names), out_dir.path())
}

/// Whether a run is worth keeping. A result that we can't parse may be valid for another version.
fn may_be_finished(directory: &Path) -> bool {
    let file = directory.join(RESULT);
    match result::read(&file) {
        Ok(run) => !run.verdict.unfinished,
        Err(_) => file.is_file(),
    }
}

/// Brings back the runs that were set aside and are now planned. Returns how many others remain.
pub(crate) fn restore(
    out_dir: &RunDirectory,
    directories: &[PathBuf],
    fingerprints: &[Hash],
    identify: Identify<'_>,
) -> Result<usize, Error> {
    let mut missing: HashMap<_, _> = fingerprints
        .iter()
        .zip(directories)
        .filter(|(_, directory)| !directory.join(RESULT).exists())
        .collect();

    for directory in inventory::unused_runs(out_dir.path()) {
        if let Some(target) = identify(&directory).and_then(|found| missing.remove(&found)) {
            RunDirectory::existing(&directory).move_into(&RunDirectory::existing(target))?;
        }
    }

    let unused = out_dir.path().join(UNUSED_RUNS_DIR);
    let entries = fs::read_dir(&unused).into_iter().flatten().flatten();
    let remaining = entries.filter(|entry| entry.path().join(RESULT).exists()).count();

    // This fails unless the directory is empty, which is intended.
    let _ = fs::remove_dir(unused);
    Ok(remaining)
}

/// The run in a directory with its fingerprint, if it has finished and everything that a summary needs of it is
/// intact.
pub(crate) fn finished_run(directory: &Path) -> Option<(Hash, Run)> {
    let mut run = result::read(&directory.join(RESULT)).ok()?;
    result::load_recording(&mut run, directory).ok()?;
    let fingerprint = Hash::from_hex(run.origin.fingerprint.as_ref()?).ok()?;

    let Recording { histograms, series, .. } = &run.recording;
    let has_files = !series.is_empty() && !histograms.is_empty();
    (has_files && !run.verdict.unfinished).then_some((fingerprint, run))
}

/// Whether a run isn't valid, but may be the next time. A simulation would only end in the same way.
pub(crate) fn is_worth_repeating(run: &Run) -> bool {
    run.verdict.status.is_distorted() && run.event_hash.is_none()
}

/// A path in `parent` that doesn't exist yet and is named after `run`.
fn free_path(parent: &Path, run: &Path) -> PathBuf {
    let name = run.file_name().unwrap_or_default().display();
    let mut paths = (1..u32::MAX).map(|number| parent.join(format!("{name}.{number}")));
    paths.find(|path| !path.exists()).expect("a directory has fewer entries")
}
