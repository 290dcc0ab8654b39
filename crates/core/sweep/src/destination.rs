//! The directory for the results of a sweep.

use std::path::{Path, PathBuf};

use blake3::Hash;
use rumormill_harness::Error;
use rumormill_report::{run_file_names, summary_file_names};

use crate::{
    files::{
        Existing, RunDirectory, inventory, logs,
        result::{RESULT, SCENARIO},
        summary,
    },
    plan::Plan,
    resume,
};

/// The directory for the results of a sweep. It is locked until this value is dropped.
pub struct Destination {
    pub(crate) home: RunDirectory,
    pub(crate) existing: Existing,
}

impl Destination {
    /// Locks the requested directory, or a new one under `runs/`.
    ///
    /// # Errors
    /// If the directory cannot be used, or if the plan would replace a file that is no part of an earlier result.
    pub fn claim(plan: &Plan<'_>, requested: Option<&Path>, existing: Existing) -> Result<Self, Error> {
        let home = RunDirectory::claim(requested, existing, &plan.scenario().name)?;
        // Without a readable summary, we can't tell which files are ours.
        let earlier = summary::read(home.path()).map_err(|error| {
            Error::BadInput(format!(
                "{}/summary.json is not part of an earlier result that this version can read ({error}); \
                 remove it or choose another --out",
                home.path().display()
            ))
        })?;
        let is_other_kind =
            earlier.map_or_else(|| home.path().join(RESULT).exists(), |summary| summary.is_diff);
        if existing == Existing::Resume && is_other_kind {
            return Err(Error::BadInput(format!(
                "--resume: {} holds a single run or a diff: give the directory of a whole result",
                home.path().display()
            )));
        }

        inventory::reject_foreign_files(&home, &output_paths(plan, home.path()))?;
        Ok(Self { home, existing })
    }

    /// Where the runs go. With `--overwrite`, that is a subdirectory until all of them have finished.
    pub(crate) fn working_directory(
        &self,
        plan: &Plan<'_>,
        fingerprints: &[Hash],
    ) -> Result<RunDirectory, Error> {
        match self.existing {
            Existing::Resume => Ok(resume::latest_directory(&self.home, &plan.file, fingerprints)),
            Existing::Overwrite if !inventory::files(&self.home).is_empty() => self.home.aside(),
            Existing::Reject | Existing::Overwrite => Ok(RunDirectory::existing(self.path())),
        }
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        self.home.path()
    }
}

/// The paths of all files that the runs may write.
fn output_paths(plan: &Plan<'_>, home: &Path) -> Vec<PathBuf> {
    let collector = plan.collector();
    let mut paths = vec![home.join(SCENARIO)];
    paths.extend(summary_file_names(collector.outline()).iter().map(|name| home.join(name)));

    for (run, planned) in plan.runs().iter().zip(&collector.outline().runs) {
        let mut names = run_file_names(&planned.variant);
        names.extend([RESULT, SCENARIO].map(str::to_owned));
        names.extend(run.variant().into_iter().flat_map(logs::possible_paths));
        paths.extend(names.iter().map(|name| home.join(&planned.directory).join(name)));
    }
    paths
}
