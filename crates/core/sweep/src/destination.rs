//! Claims the output directory of a sweep.

use std::path::{Path, PathBuf};

use blake3::Hash;
use rumormill_harness::Error;
use rumormill_protocol::split_hints;
use rumormill_report::{run_file_names, summary_file_names};

use crate::{
    files::{
        OverwritePolicy, RunDirectory, inventory, logs,
        result::{RESULT, SCENARIO},
        summary,
    },
    plan::Plan,
    resume,
};

/// A sweep's output directory, locked until this value is dropped.
pub struct Destination {
    pub(crate) out_dir: RunDirectory,
    pub(crate) existing: OverwritePolicy,
}

impl Destination {
    /// Locks the requested directory, or a new one under `runs/`.
    ///
    /// # Errors
    /// If the directory is unusable, or if the plan would overwrite a file that isn't part of a saved result.
    pub fn claim(
        plan: &Plan<'_>,
        requested: Option<&Path>,
        existing: OverwritePolicy,
    ) -> Result<Self, Error> {
        let out_dir = RunDirectory::claim(requested, existing, &plan.scenario().name)?;

        // Without a readable summary, we can't tell which files are ours.
        let earlier = summary::read(out_dir.path()).map_err(|error| {
            let error = error.to_string();
            let (reason, _) = split_hints(&error);
            Error::BadInput(format!(
                "refusing to overwrite `{}/summary.json`: {reason}\n\
                 hint: choose another directory with `--out`, or move this one away",
                out_dir.path().display()
            ))
        })?;

        let is_other_kind =
            earlier.map_or_else(|| out_dir.path().join(RESULT).exists(), |summary| summary.is_diff);
        if existing == OverwritePolicy::Resume && is_other_kind {
            return Err(Error::BadInput(format!(
                "cannot resume `{}`, which contains a single run or a diff\n\
                 hint: `--resume` needs the top-level output directory of `run` or `compare`",
                out_dir.path().display()
            )));
        }

        inventory::reject_foreign_files(&out_dir, &output_paths(plan, out_dir.path()))?;
        Ok(Self { out_dir, existing })
    }

    /// Where the runs go. With `--overwrite`, that is a subdirectory until all of them have finished.
    pub(crate) fn working_directory(
        &self,
        plan: &Plan<'_>,
        fingerprints: &[Hash],
    ) -> Result<RunDirectory, Error> {
        match self.existing {
            OverwritePolicy::Resume => Ok(resume::latest_directory(&self.out_dir, &plan.file, fingerprints)),
            OverwritePolicy::Overwrite if !inventory::files(&self.out_dir).is_empty() => {
                self.out_dir.create_unfinished()
            }
            OverwritePolicy::Reject | OverwritePolicy::Overwrite => Ok(RunDirectory::existing(self.path())),
        }
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        self.out_dir.path()
    }
}

/// The paths of all files that the runs may write.
fn output_paths(plan: &Plan<'_>, out_dir: &Path) -> Vec<PathBuf> {
    let collector = plan.collector();
    let mut paths = vec![out_dir.join(SCENARIO)];
    paths.extend(summary_file_names(collector.outline()).iter().map(|name| out_dir.join(name)));

    for (run, planned) in plan.runs().iter().zip(&collector.outline().runs) {
        let mut names = run_file_names(&planned.variant);
        names.extend([RESULT, SCENARIO].map(str::to_owned));
        names.extend(logs::possible_paths(run.variant()));
        paths.extend(names.iter().map(|name| out_dir.join(&planned.directory).join(name)));
    }
    paths
}
