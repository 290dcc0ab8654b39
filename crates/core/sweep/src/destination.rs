//! Claims the output directory of a command, and saves its result there.

use std::path::{Path, PathBuf};

use blake3::Hash;
use rumormill_coordinator::Variant;
use rumormill_protocol::Error;
use rumormill_report::{
    Detail, Export, Layout,
    export::{self, KeyColumns},
    histogram_files, relabeled_files, summary_file_names, summary_files,
};
use rumormill_results::{Histograms, Report, Run, RunEntry, Summary, SummaryKind};

use crate::{
    files::{
        OverwritePolicy, RunDirectory,
        charts::load_row_charts,
        confined, inventory, logs,
        result::{RESULT, SCENARIO},
        staging, summary,
    },
    resume,
};

/// An output directory, locked until this value is dropped.
pub struct Destination {
    out_dir: RunDirectory,
    pub(crate) existing: OverwritePolicy,
}

impl Destination {
    /// Locks the requested directory, or a new one under `runs/`.
    ///
    /// # Errors
    /// If the directory is unusable, or holds something that can't be replaced or resumed.
    pub fn claim(scenario: &str, requested: Option<&Path>, existing: OverwritePolicy) -> Result<Self, Error> {
        let out_dir = RunDirectory::claim(requested, existing, scenario)?;
        staging::settle(&out_dir)?;

        // Without a readable summary, we can't tell which files are ours.
        let earlier = summary::read(out_dir.path()).map_err(|error| {
            let reason = error.message;
            Error::input(format!(
                "refusing to overwrite `{}/summary.json`: {reason}",
                out_dir.path().display()
            ))
            .hint("choose another directory with `--out`, or move this one away")
        })?;

        let path = out_dir.path().display();
        if earlier.is_none() && out_dir.path().join(RESULT).exists() {
            return Err(Error::input(format!("cannot write to `{path}`, which contains a single run"))
                .hint("`--out` needs a top-level output directory"));
        }
        if existing == OverwritePolicy::Resume
            && earlier.is_some_and(|summary| summary.kind != SummaryKind::Runs)
        {
            return Err(Error::input(format!(
                "cannot resume `{path}`, which contains a diff or a load test"
            ))
            .hint("`--resume` needs the output directory of `run` or `compare`"));
        }
        Ok(Self { out_dir, existing })
    }

    /// Locks a directory for [`save`](Self::save). It must be empty, or hold a result of the `replaceable` kind.
    ///
    /// # Errors
    /// If the directory is unusable, or holds anything else.
    pub fn claim_empty(
        command: &str,
        requested: Option<&Path>,
        replaceable: Option<&SummaryKind>,
    ) -> Result<Self, Error> {
        let existing = OverwritePolicy::Overwrite;
        let out_dir = RunDirectory::claim(requested, existing, command)?;
        staging::settle(&out_dir)?;

        let earlier = summary::read(out_dir.path()).ok().flatten();
        if earlier.is_none_or(|summary| Some(&summary.kind) != replaceable) && !out_dir.is_empty()? {
            return Err(Error::input(format!(
                "output directory `{}` is not empty",
                out_dir.path().display()
            ))
            .hint("choose another directory with `--out`"));
        }
        Ok(Self { out_dir, existing })
    }

    /// Saves a whole result at once, replacing any earlier one.
    ///
    /// # Errors
    /// If an unrelated file is in the way, or a file cannot be written.
    pub fn save(&self, files: Vec<Export>) -> Result<(), Error> {
        let paths: Vec<_> = files.iter().map(|file| self.path().join(&file.name)).collect();
        inventory::reject_foreign_files(&self.out_dir, &paths)?;
        staging::commit(&self.out_dir, &staging::stage(&self.out_dir, files)?)
    }

    /// Checks that a summary and these of its runs can be saved.
    ///
    /// # Errors
    /// If that would overwrite a file that isn't part of a saved result.
    pub fn reserve<'a>(
        &self,
        outline: &Summary,
        runs: impl IntoIterator<Item = (&'a RunEntry, &'a Variant)>,
    ) -> Result<(), Error> {
        let mut paths = vec![self.path().join(SCENARIO)];
        paths.extend(summary_file_names(outline).iter().map(|name| self.path().join(name)));
        for (run, variant) in runs {
            let names = inventory::run_file_names().chain(logs::possible_paths(variant));
            paths.extend(names.map(|name| self.path().join(&run.directory).join(name)));
        }
        inventory::reject_foreign_files(&self.out_dir, &paths)
    }

    /// Begins the result of a scenario. `fingerprints` identify the runs that `--resume` may reuse, and `keys` are
    /// those of all its points.
    ///
    /// # Errors
    /// If its directory cannot be created.
    pub fn begin<'a>(
        &'a self,
        scenario_toml: &'a str,
        fingerprints: &[Hash],
        keys: KeyColumns,
    ) -> Result<Draft<'a>, Error> {
        let out_dir = &self.out_dir;
        let directory = match self.existing {
            OverwritePolicy::Resume => resume::latest_directory(out_dir, scenario_toml, fingerprints),
            OverwritePolicy::Overwrite if !inventory::files(out_dir).is_empty() => {
                out_dir.create_unfinished()?
            }
            OverwritePolicy::Reject | OverwritePolicy::Overwrite => RunDirectory::existing(self.path()),
        };
        Ok(Draft { out_dir, directory, scenario_toml, keys })
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        self.out_dir.path()
    }
}

/// A result that is being written. With `--overwrite`, it stays in a subdirectory until it is complete.
pub struct Draft<'a> {
    out_dir: &'a RunDirectory,
    pub(crate) directory: RunDirectory,
    scenario_toml: &'a str,
    keys: KeyColumns,
}

impl Draft<'_> {
    /// Returns the directory of a run that is about to start, without the logs of an earlier attempt.
    ///
    /// # Errors
    /// If those cannot be removed.
    pub fn prepare(&self, entry: &RunEntry) -> Result<PathBuf, Error> {
        let directory = self.directory.path().join(&entry.directory);
        logs::discard_new(&directory)?;
        Ok(directory)
    }

    /// Writes what `--resume` and `report` need. The summary proves that a run's files are ours, so it must list
    /// the run before they are saved.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn checkpoint(&self, summary: &Summary) -> Result<(), Error> {
        self.directory.write(Summary::FILE, export::json(summary).as_bytes())?;
        self.directory.write(SCENARIO, self.scenario_toml.as_bytes())
    }

    /// Saves the run that has this index in `outline`.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn save_run(&self, outline: &Summary, index: usize, mut run: Run) -> Result<(), Error> {
        let entry = &outline.runs[index];
        run.labels.point = entry.point.clone();
        run.origin.machine.commit.clone_from(&outline.invocation.machine.commit);
        staging::save_run(&self.directory, &entry.directory, &run, &self.keys)
    }

    /// Gives the CSV files of a reused run the labels of its entry, because extending a sweep can add a key.
    pub(crate) fn relabel_run(&self, entry: &RunEntry, run: &mut Run) -> Result<(), Error> {
        run.labels.point = entry.point.clone();
        let directory = self.directory.path().join(&entry.directory);
        let files = relabeled_files(run, &self.keys, &|name| confined::read_if_present(&directory, name));
        for file in files.map_err(|error| Error::input(format!("in {}: {error}", directory.display())))? {
            self.directory.write(&format!("{}/{}", entry.directory, file.name), &file.content)?;
        }
        Ok(())
    }

    /// Writes the final files. Only a complete result replaces an earlier one.
    pub fn finish(
        &self,
        mut report: Report,
        histograms: impl Iterator<Item = Histograms>,
        is_complete: bool,
        failure: Option<Error>,
    ) -> Outcome {
        report.scenario_toml = Some(self.scenario_toml.to_owned());
        let save = || {
            self.checkpoint(&report.summary)?;
            self.directory.write_all(histogram_files(&report.summary, histograms))?;
            // Reading these back saves keeping every run in memory. A page says so if it lacks one.
            load_row_charts(&mut report, self.directory.path());
            self.directory.write_all(summary_files(&report, &Layout::new(&report, Detail::Summary)))?;
            if is_complete && failure.is_none() && self.directory.path() != self.out_dir.path() {
                return staging::commit(self.out_dir, &self.directory).map(|()| self.out_dir.path());
            }
            Ok(self.directory.path())
        };

        match save() {
            Ok(directory) => Outcome { report, directory: Some(directory.to_owned()), failure },
            Err(error) => Outcome { report, directory: None, failure: failure.or(Some(error)) },
        }
    }
}

/// The result of a command, even if it ended early.
pub struct Outcome {
    /// The summary of all runs.
    pub report: Report,
    /// Where the result was saved, or `None` if saving failed. An incomplete `--overwrite` goes to a
    /// subdirectory.
    pub directory: Option<PathBuf>,
    /// The error that ended the command.
    pub failure: Option<Error>,
}
