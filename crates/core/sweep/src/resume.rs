//! Finds the runs of a sweep that finished earlier.

use std::{env, fs, io::ErrorKind, path::Path};

use rumormill_harness::Error;
use rumormill_metrics::Measurement;
use rumormill_scenario::differences;

use crate::{
    Plan,
    files::{
        RunDirectory, inside,
        result::{self, RESULT, SCENARIO},
    },
};

/// The run in this directory, if it has finished and its files are intact.
pub(crate) fn finished_run(plan: &Plan<'_>, directory: &Path) -> Result<Option<Measurement>, Error> {
    let file = directory.join(RESULT);
    if !file.exists() {
        return Ok(None);
    }
    let mut result = result::read(&file).map_err(|error| cannot_resume(&file, &error.to_string()))?;
    let version = env!("CARGO_PKG_VERSION");
    let commit = plan.invocation.machine.commit.as_str();
    let environment = result.environment();
    if (environment.version.as_str(), environment.commit.as_str()) != (version, commit) {
        let problem = format!(
            "was measured by rumormill {} (commit {}), but this is {version} (commit {commit}): use --overwrite, or \
                 another --out",
            environment.version, environment.commit
        );
        return Err(cannot_resume(&file, &problem));
    }
    // The commit does not tell builds with local changes apart, so compare the file times.
    if commit.ends_with("-dirty") && is_older_than_program(&file) {
        let problem = "was measured before this program was built, and the program has uncommitted changes: use \
                           --overwrite, or another --out";
        return Err(cannot_resume(&file, problem));
    }

    let is_reusable = !result.verdict().unfinished && result::load_record(&mut result, directory).is_ok();
    Ok(is_reusable.then_some(result))
}

/// The directory that a resumed sweep continues: the latest one in `home` with the same scenario.
pub(crate) fn latest_directory(plan: &Plan<'_>, home: &RunDirectory) -> Result<RunDirectory, Error> {
    for aside in home.all_aside().into_iter().rev() {
        if aside.path().join(SCENARIO).exists() && check_same_scenario(plan, &aside).is_ok() {
            return Ok(aside);
        }
    }
    check_same_scenario(plan, home)?;
    Ok(RunDirectory::existing(home.path()))
}

/// Returns an error if the directory contains the runs of another scenario.
fn check_same_scenario(plan: &Plan<'_>, directory: &RunDirectory) -> Result<(), Error> {
    let path = directory.path();
    let saved_scenario = match inside::path(path, SCENARIO).and_then(fs::read_to_string) {
        Ok(saved_scenario) => saved_scenario,
        Err(error)
            if error.kind() == ErrorKind::NotFound && directory.is_empty().is_ok_and(|empty| empty) =>
        {
            return Ok(());
        }
        Err(error) => {
            return Err(cannot_resume(path, &format!("cannot read its scenario.toml: {error}")));
        }
    };
    if saved_scenario == plan.file {
        return Ok(());
    }
    let found = differences(&saved_scenario, &plan.file, true, ["there", "here"], plan.registry.protocols());
    let mut differ: Vec<String> = found.into_iter().map(|difference| difference.text).collect();
    let old = head(&saved_scenario);
    let new = head(&plan.file);
    if old != new {
        differ.push(format!("it says \"{old}\" there and \"{new}\" here"));
    }
    if differ.is_empty() {
        return Ok(());
    }
    const DIFFERENCES_SHOWN: usize = 5;
    let more = differ.len().saturating_sub(DIFFERENCES_SHOWN);
    differ.truncate(DIFFERENCES_SHOWN);
    let more = if more > 0 { format!("; and {more} more") } else { String::new() };
    Err(cannot_resume(path, &format!("holds another scenario: {}{more}", differ.join("; "))))
}

fn cannot_resume(path: &Path, problem: &str) -> Error {
    Error::BadInput(format!("--resume: {}: {problem}", path.display()))
}

/// The comment at the start of a scenario file, on one line.
fn head(scenario: &str) -> String {
    scenario.lines().take_while(|line| line.starts_with('#')).collect::<Vec<_>>().join(" ")
}

/// Whether this program was built after the file was written.
fn is_older_than_program(file: &Path) -> bool {
    let written = fs::metadata(file).and_then(|file| file.modified());
    let built = env::current_exe().and_then(fs::metadata).and_then(|program| program.modified());
    matches!((written, built), (Ok(written), Ok(built)) if written < built)
}
