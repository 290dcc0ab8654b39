//! Reuses the finished runs of an earlier command.
//!
//! Runs are matched by their [fingerprint](crate::fingerprint), because a longer list can change their names. Finished
//! runs that match nothing are set aside rather than deleted, so resuming with the wrong options loses no work.

use std::{
    collections::HashMap,
    fs,
    path::{Path, PathBuf},
};

use blake3::Hash;
use rumormill_harness::Error;
use rumormill_metrics::Measurement;
use rumormill_report::{Summary, summary_file_names};

use crate::{
    files::{
        RunDirectory,
        inventory::{self, UNUSED},
        read_text_inside,
        result::{self, RESULT, SCENARIO},
        seal, summary,
    },
    schedule::Task,
};

/// The directory to continue: the latest unfinished `--overwrite` that has a reusable run or the same scenario, or else `home`.
pub(crate) fn latest_directory(home: &RunDirectory, scenario: &str, fingerprints: &[Hash]) -> RunDirectory {
    let has_reusable_run = |path: &Path| {
        let runs = summary::read(path).ok().flatten().unwrap_or_default().runs;
        runs.iter()
            .filter_map(|run| seal::verify(&path.join(&run.directory), &run.variant))
            .any(|found| fingerprints.contains(&found))
    };
    let is_continued = |aside: &RunDirectory| {
        read_text_inside(aside.path(), SCENARIO).is_ok_and(|saved| saved == scenario)
            || has_reusable_run(aside.path())
    };
    home.all_aside().into_iter().rfind(is_continued).unwrap_or_else(|| RunDirectory::existing(home.path()))
}

/// Clears away all files of the `earlier` result, except `summary.json` and the runs that are planned under the same name.
pub(crate) fn clear(
    home: &RunDirectory,
    earlier: &Summary,
    tasks: &[Task<'_>],
    fingerprints: &[Hash],
) -> Result<(), Error> {
    let planned: HashMap<_, _> = tasks.iter().map(|task| &task.directory).zip(fingerprints).collect();
    for run in &earlier.runs {
        let directory = home.path().join(&run.directory);
        if seal::verify(&directory, &run.variant)
            .is_some_and(|found| planned.get(&directory) == Some(&&found))
        {
            continue;
        }

        if result::read(&directory.join(RESULT)).is_ok_and(|result| !result.verdict().unfinished) {
            let unused = home.within(UNUSED)?;
            RunDirectory::existing(&directory)
                .move_into(&RunDirectory::existing(&free_path(unused.path(), &directory)))?;
        } else {
            inventory::remove(&inventory::run_files(&directory, &run.variant), home.path())?;
        }
    }

    let mut names = summary_file_names(earlier);
    names.retain(|name| name != Summary::FILE);
    inventory::remove(&inventory::own_files(home.path(), &names), home.path())
}

/// Brings back the runs that were set aside and are now planned. Returns how many others remain.
pub(crate) fn restore(
    home: &RunDirectory,
    tasks: &[Task<'_>],
    fingerprints: &[Hash],
) -> Result<usize, Error> {
    let directories = tasks.iter().map(|task| &task.directory);
    let mut missing: HashMap<_, _> = fingerprints
        .iter()
        .zip(directories)
        .filter(|(_, directory)| !directory.join(RESULT).exists())
        .collect();

    let mut remaining = 0;
    for (directory, variant) in inventory::unused_runs(home.path()) {
        match seal::verify(&directory, &variant).and_then(|found| missing.remove(&found)) {
            Some(target) => RunDirectory::existing(&directory).move_into(&RunDirectory::existing(target))?,
            None => remaining += 1,
        }
    }

    // This fails unless the directory is empty, which is intended.
    let _ = fs::remove_dir(home.path().join(UNUSED));
    Ok(remaining)
}

/// The result of a task, if its directory has an intact run with this fingerprint.
pub(crate) fn finished_run(task: &Task<'_>, fingerprint: Hash) -> Option<Measurement> {
    if seal::verify(&task.directory, task.run.variant_name()) != Some(fingerprint) {
        return None;
    }

    let mut result = result::read(&task.directory.join(RESULT)).ok()?;
    result::load_record(&mut result, &task.directory).ok()?;
    Some(result)
}

/// A path in `parent` that doesn't exist yet and is named after `run`.
fn free_path(parent: &Path, run: &Path) -> PathBuf {
    let name = run.file_name().unwrap_or_default().display();
    let mut paths = (1..u32::MAX).map(|number| parent.join(format!("{name}.{number}")));
    paths.find(|path| path.symlink_metadata().is_err()).expect("a directory has fewer entries")
}
