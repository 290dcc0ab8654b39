//! `gate --base COMMIT`: checks out and builds an earlier version of the program.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::Context;
use rumormill_harness::Error;
use rumormill_sweep::files::failed;
use tracing::{debug, info};

use crate::copy::is_recipe;

/// The end of the name of the directory with the old version. It lies beside the repository, so that relative paths such as
/// `../library` still work.
const SUFFIX: &str = ".rumormill-gate";

/// The file that says which commit was built, and how. It lies in the directory `.git` of the copy.
const BUILD_STAMP_FILE: &str = ".git/rumormill-built";

/// Builds the working tree and the commit `base`. Returns the program in the commit. It stays there, so the next call only
/// builds what has changed.
pub(crate) fn build(base: &str, command: &str, program: &Path) -> Result<PathBuf, Error> {
    let commit = git(&["rev-parse", "--verify", "--quiet", &format!("{base}^{{commit}}")]).map_err(|_| {
        let problem =
            "is no commit of the repository in this directory. In CI, fetch the whole history first";
        Error::BadInput(format!("--base {base} {problem}"))
    })?;
    if !run(command, Path::new("."))? {
        return Err(Error::BadInput(format!("--build {command}: the new version cannot be built")));
    }
    let repository = PathBuf::from(git(&["rev-parse", "--show-toplevel"])?);
    let name = repository.file_name().unwrap_or_default().to_string_lossy();
    let home = repository.with_file_name(format!(".{name}{SUFFIX}"));
    let directory = home.join(git(&["rev-parse", "--show-prefix"])?);
    let built = home.join(BUILD_STAMP_FILE);
    let wanted = format!("{commit} {command}");
    if fs::read_to_string(&built).ok().as_ref() != Some(&wanted) {
        // A clone leaves the user's repository as it is. Both share the objects.
        let copy = home.to_string_lossy();
        if !home.exists() {
            git(&["clone", "--quiet", "--shared", "--no-checkout", &repository.to_string_lossy(), &copy])?;
        }
        // An interrupted build must not count as finished.
        fs::write(&built, "").map_err(|error| unusable(&built, &error))?;
        git(&["-C", &copy, "checkout", "--quiet", "--force", "--detach", &commit])?;
        if !directory.is_dir() || !run(command, &directory)? {
            let problem = "the old version cannot be built, so there is nothing to compare with. It is in";
            return Err(Error::BadInput(format!("--base {base}: {problem} {}", directory.display())));
        }
        fs::write(&built, &wanted).map_err(|error| unusable(&built, &error))?;
    }
    let old = directory.join(program);
    if !old.exists() && is_recipe(program) {
        // The old version has no recipe yet, so that of the new one starts it.
        fs::copy(program, &old).map_err(|error| unusable(program, &error))?;
    }
    if old.exists() {
        return Ok(old);
    }
    let program = program.display();
    let problem = format!("the old version has no {program}. Does --build make it?");
    Err(Error::BadInput(format!("--base {base}: {problem}")))
}

/// Runs a command of the user in a shell. Returns whether it succeeded.
fn run(command: &str, directory: &Path) -> Result<bool, Error> {
    info!(directory = %directory.display(), "running {command}");
    let mut shell = Command::new("sh");
    // Standard output is only for the comparison.
    shell.args(["-c", &format!("exec >&2\n{command}")]).current_dir(directory);
    let status = shell.status().context("cannot run sh").map_err(Error::failed)?;
    Ok(status.success())
}

/// Runs git, and returns its output without the line break.
fn git(arguments: &[&str]) -> Result<String, Error> {
    debug!("running git {}", arguments.join(" "));
    let output = Command::new("git").args(arguments).stderr(Stdio::piped()).output();
    let output = output.context("--base needs git").map_err(Error::bad_input)?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned());
    }
    let problem = String::from_utf8_lossy(&output.stderr);
    Err(Error::BadInput(format!("git {}: {}", arguments.join(" "), problem.trim_end())))
}

fn unusable(path: &Path, error: &std::io::Error) -> Error {
    failed(&path.display().to_string(), error)
}
