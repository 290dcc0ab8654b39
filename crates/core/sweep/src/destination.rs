//! The directory for the results of a sweep.

use std::path::{Path, PathBuf};

use rumormill_harness::{Error, Experiment};
use rumormill_report::{Index, histogram_names, possible_names};

use crate::{
    files::{
        Existing, RunDirectory, inventory, logs,
        result::{RESULT, SCENARIO},
    },
    plan::{Plan, Run},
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
        let home = RunDirectory::claim(requested, existing, &plan.first().scenario.name)?;
        inventory::refuse_foreign_files(&home, &output_paths(&plan.runs(), &home))?;
        Ok(Self { home, existing })
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        self.home.path()
    }
}

/// The paths of all files that the runs may write.
fn output_paths(runs: &[Run<'_>], home: &RunDirectory) -> Vec<PathBuf> {
    let mut written = Vec::new();
    if runs.len() > 1 {
        let names = [Index::NAME, SCENARIO].into_iter().chain(Index::MADE);
        written.extend(names.map(|name| home.path().join(name)));
        let merged = histogram_names(runs[0].cell.experiment.variants.iter().map(|variant| variant.name));
        written.extend(merged.iter().map(|name| home.path().join(name)));
    }
    for run in runs {
        let Experiment { scenario, variants } = &run.cell.experiment;
        let variant_names = variants.iter().map(|variant| variant.name);
        let mut names = possible_names(variant_names, scenario.epidemic.is_some());
        names.extend([RESULT, SCENARIO].map(str::to_owned));
        names.extend(variants.iter().flat_map(logs::possible_paths));
        let directory = home.path().join(&run.directory);
        written.extend(names.iter().map(|name| directory.join(name)));
    }
    written
}
