//! Locked output directories and atomic file writes.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
    time::SystemTime,
};

use rumormill_coordinator::Lock;
use rumormill_protocol::Error;
use rumormill_report::Export;
use tempfile::NamedTempFile;

use super::{confined, failed, result::RESULT, user_path_error};

/// What to do if the output directory already contains a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OverwritePolicy {
    /// Fail without changing it.
    Reject,
    /// Replace it.
    Overwrite,
    /// Reuse its finished runs and execute the rest.
    Resume,
}

/// Bounds the numeric suffix for runs of one scenario that start in the same second.
const MAX_RUNS_IN_SAME_SECOND: u32 = 100;

/// Maximum number of attempts to lock a directory. An attempt fails if another run removes the directory at
/// the same moment.
const MAX_ATTEMPTS: u32 = 10;

/// Prefix of the subdirectories that hold a new result until it can replace the old one.
const UNFINISHED: &str = "unfinished-";

/// Prefix of a file while it is written.
pub(super) const TEMPORARY: &str = ".rumormill-writing-";

/// An output directory. If it was newly created and is still empty when dropped, it is removed.
#[derive(Debug)]
pub struct RunDirectory {
    path: PathBuf,
    created: bool,
    /// Prevents other runs from using the directory.
    _lock: Option<Lock>,
}

impl RunDirectory {
    /// Locks the requested directory, or a new one under `runs/`, until the value is dropped. Does not change
    /// existing files.
    ///
    /// # Errors
    /// If the directory is in use or cannot be written, or if it has a symlink or files that `existing`
    /// protects.
    pub fn claim(requested: Option<&Path>, existing: OverwritePolicy, scenario: &str) -> Result<Self, Error> {
        let directory = match requested {
            Some(path) => Self::open(path, existing, !path.exists())?,
            None => {
                let path = Self::create_timestamped(scenario)
                    .map_err(|error| error.hint("use `--out DIR` to save the result elsewhere"))?;
                Self::open(&path, existing, true)?
            }
        };

        temporary_file(&directory.path).map_err(|error| {
            user_path_error(&format!("failed to write to {}", directory.path.display()), &error)
        })?;
        Ok(directory)
    }

    /// An existing directory, without a lock.
    pub fn existing(path: &Path) -> Self {
        Self { path: path.to_owned(), created: false, _lock: None }
    }

    fn open(path: &Path, existing: OverwritePolicy, created: bool) -> Result<Self, Error> {
        let shown = path.display();
        let rejected = |error| user_path_error(&format!("cannot use `--out {shown}`"), &error);

        let mut lock = Self::lock(path);
        for _ in 1..MAX_ATTEMPTS {
            if lock.as_ref().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
                lock = Self::lock(path);
            }
        }
        let Some(lock) = lock.map_err(rejected)? else {
            return Err(Error::input(format!("output directory `{shown}` is in use by another run"))
                .hint("wait for that run to finish, or choose another `--out`"));
        };

        let directory = Self { path: path.to_owned(), created, _lock: Some(lock) };
        if existing == OverwritePolicy::Reject && !directory.is_empty().map_err(rejected)? {
            return Err(Error::input(format!("output directory `{shown}` is not empty")).hint(
                "choose another `--out`, or pass `--overwrite` to replace its result; `run` and \
                 `compare` can also `--resume` it",
            ));
        }

        // Everything that writes, moves or removes files in the directory relies on this check.
        confined::reject_links_below(path).map_err(|error| {
            Error::input(format!("cannot use `--out {shown}`: {error}"))
                .hint("remove any links and unreadable directories from it, or choose another `--out`")
        })?;
        Ok(directory)
    }

    /// Creates the directory if necessary and locks it. Returns `None` if another run holds the lock.
    fn lock(path: &Path) -> io::Result<Option<Lock>> {
        fs::create_dir_all(path)?;
        match Lock::try_acquire(path)? {
            Some(lock) if !lock.matches_path(path)? => Err(ErrorKind::NotFound.into()),
            lock => Ok(lock),
        }
    }

    fn create_timestamped(scenario: &str) -> Result<PathBuf, Error> {
        let time = humantime::format_rfc3339_seconds(SystemTime::now()).to_string().replace([':', '-'], "");
        let runs = Path::new("runs");
        fs::create_dir_all(runs).map_err(|error| creation_error(runs, &error))?;

        let mut path = runs.join(format!("{time}-{scenario}"));
        for suffix in 2..MAX_RUNS_IN_SAME_SECOND {
            match fs::create_dir(&path) {
                Ok(()) => break,
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                    path = runs.join(format!("{time}-{scenario}-{suffix}"));
                }
                Err(error) => return Err(creation_error(&path, &error)),
            }
        }
        Ok(path)
    }

    /// Creates the subdirectory `name`.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn create_subdir(&self, name: &str) -> Result<Self, Error> {
        let path = self.path.join(name);
        confined::safe_join(&self.path, name)
            .and_then(fs::create_dir_all)
            .map_err(|error| failed(&format!("failed to create {}", path.display()), &error))?;
        Ok(Self { path, created: true, _lock: None })
    }

    pub(crate) fn is_empty(&self) -> io::Result<bool> {
        fs::read_dir(&self.path).map(|mut entries| entries.next().is_none())
    }

    /// Creates an `unfinished-N` subdirectory to hold a new result until it can replace the old one.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn create_unfinished(&self) -> Result<Self, Error> {
        let last = self.unfinished_numbers().pop().unwrap_or(0);
        self.create_subdir(&format!("{UNFINISHED}{}", last.saturating_add(1)))
    }

    /// The subdirectories created by [`Self::create_unfinished`], oldest first.
    pub(crate) fn unfinished_directories(&self) -> Vec<Self> {
        let numbers = self.unfinished_numbers().into_iter();
        numbers.map(|number| Self::existing(&self.path.join(format!("{UNFINISHED}{number}")))).collect()
    }

    fn unfinished_numbers(&self) -> Vec<u32> {
        // A run could not have written to an unreadable directory, so ignore it.
        let entries = fs::read_dir(&self.path).into_iter().flatten().flatten();
        let mut numbers: Vec<u32> = entries
            .filter_map(|entry| entry.file_name().to_str()?.strip_prefix(UNFINISHED)?.parse().ok())
            .collect();
        numbers.sort_unstable();
        numbers
    }

    /// Moves all files into another directory and replaces files of the same name. If that directory doesn't
    /// exist yet, the move is atomic.
    ///
    /// # Errors
    /// If a file cannot be moved.
    pub fn move_into(&self, other: &Self) -> Result<(), Error> {
        let what = format!("failed to move {} into {}", self.path.display(), other.path.display());
        let moved = if other.path.exists() {
            merge(&self.path, &other.path)
        } else {
            fs::rename(&self.path, &other.path)
        };
        moved.map_err(|error| failed(&what, &error))
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes a file atomically, creating parent directories as needed. See [`write()`].
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(&self, name: &str, content: &[u8]) -> Result<(), Error> {
        let path = self.path.join(name);
        let folder = path.parent().filter(|folder| *folder != self.path);
        confined::safe_join(&self.path, name)
            .and_then(|_| folder.map_or(Ok(()), fs::create_dir_all))
            .and_then(|()| write_through(&self.path, &path, content))
            .map_err(|error| failed(&format!("failed to write {}", path.display()), &error))
    }

    /// Writes files, and stops at the first that fails.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write_all(&self, files: impl IntoIterator<Item = Export>) -> Result<(), Error> {
        files.into_iter().try_for_each(|file| self.write(&file.name, &file.content))
    }
}

/// Writes a file atomically: readers see either the old or the new content. An error leaves no partial file.
/// Devices and links are written directly, because a rename would replace them.
///
/// # Errors
/// If the file cannot be written.
pub fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_file()) {
        return fs::write(path, content);
    }

    write_through(&path.with_file_name(""), path, content)
}

fn write_through(scratch_dir: &Path, path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = temporary_file(scratch_dir)?;
    file.as_file_mut().write_all(content)?;
    file.as_file().sync_all()?;
    Ok(file.into_temp_path().persist(path)?)
}

/// Unlike most temporary files, this one has the usual permissions.
fn temporary_file(directory: &Path) -> io::Result<NamedTempFile> {
    tempfile::Builder::new().prefix(TEMPORARY).make_in(directory, |path| File::create_new(path))
}

fn creation_error(path: &Path, error: &io::Error) -> Error {
    user_path_error(&format!("failed to create {}", path.display()), error)
}

/// Renames a file or a directory. If the target is a directory with files, both are merged instead, and
/// `result.json` moves last, so that it implies the other files of its run.
fn move_all(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(_) if from.is_dir() && to.is_dir() => merge(from, to),
        moved => moved,
    }
}

fn merge(from: &Path, to: &Path) -> io::Result<()> {
    let mut names =
        fs::read_dir(from)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
    names.sort_by_key(|name| name == RESULT);
    for name in names {
        move_all(&from.join(&name), &to.join(&name))?;
    }
    fs::remove_dir(from)
}

impl Drop for RunDirectory {
    fn drop(&mut self) {
        if self.created {
            // Fails if the directory contains files, which is intended.
            let _ = fs::remove_dir(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::ErrorKind;

    use super::*;

    fn names(path: &Path) -> Vec<String> {
        let entries = fs::read_dir(path).expect("the directory is there");
        let mut names: Vec<_> = entries
            .map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn an_unused_new_directory_is_removed() {
        let out_dir = tempfile::tempdir().expect("a temporary directory");
        let requested = out_dir.path().join("result");
        drop(RunDirectory::claim(Some(&requested), OverwritePolicy::Reject, "idle").expect("writable"));
        assert!(!requested.exists());
        fs::create_dir(&requested).expect("the directory was removed");
        drop(RunDirectory::claim(Some(&requested), OverwritePolicy::Reject, "idle").expect("it is empty"));
        assert!(requested.exists(), "an existing directory stays");
    }

    #[test]
    fn a_result_is_replaced_only_when_asked_and_other_files_stay() {
        let out_dir = tempfile::tempdir().expect("a temporary directory");
        fs::write(out_dir.path().join("result.json"), "old").expect("writable");
        fs::write(out_dir.path().join("notes"), "mine").expect("writable");

        let rejection = RunDirectory::claim(Some(out_dir.path()), OverwritePolicy::Reject, "idle")
            .expect_err("not empty");
        assert!(
            matches!(rejection, Error { kind: ErrorKind::Input, hints, .. } if hints[0].contains("--overwrite"))
        );

        let directory = RunDirectory::claim(Some(out_dir.path()), OverwritePolicy::Overwrite, "idle")
            .expect("overwriting is allowed");
        assert_eq!(fs::read_to_string(out_dir.path().join("result.json")).expect("still there"), "old");
        directory.write("result.json", b"new").expect("writable");
        assert_eq!(fs::read_to_string(out_dir.path().join("result.json")).expect("written"), "new");
        assert_eq!(names(out_dir.path()), ["notes", "result.json"]);
    }

    #[test]
    fn a_directory_is_locked_by_one_run() {
        let out_dir = tempfile::tempdir().expect("a temporary directory");
        let requested = out_dir.path().join("result");
        let claim = |existing| RunDirectory::claim(Some(&requested), existing, "idle");
        let first = claim(OverwritePolicy::Reject).expect("writable");

        for existing in [OverwritePolicy::Reject, OverwritePolicy::Overwrite, OverwritePolicy::Resume] {
            let rejection = claim(existing).expect_err("the directory is locked");
            assert!(matches!(rejection, Error { kind: ErrorKind::Input, .. }), "{rejection:?}");
            let message = rejection.to_string();
            assert!(message.contains("--out"), "{message}");
            assert!(!message.contains("--overwrite"), "overwriting can't break the lock: {message}");
        }

        assert!(requested.exists(), "a rejected run removes nothing");
        drop(first);
        claim(OverwritePolicy::Reject).expect("the lock was released");
    }

    #[test]
    fn unfinished_results_are_numbered_and_can_replace_others() {
        let out_dir = tempfile::tempdir().expect("a temporary directory");
        let here = RunDirectory::existing(out_dir.path());
        let [first, second] = [(), ()].map(|()| {
            let unfinished = here.create_unfinished().expect("writable");
            unfinished
                .create_subdir("point")
                .and_then(|point| point.write("result.json", b"new"))
                .expect("writable");
            unfinished
        });
        assert_eq!(names(out_dir.path()), ["unfinished-1", "unfinished-2"]);

        let point = here.create_subdir("point").expect("writable");
        for name in ["result.json", "notes"] {
            point.write(name, b"old").expect("writable");
        }

        second.move_into(&here).expect("writable");
        let read = |name| fs::read_to_string(point.path().join(name)).expect("the path exists");
        assert_eq!(["result.json", "notes"].map(read), ["new", "old"]);
        let left: Vec<_> =
            here.unfinished_directories().iter().map(|unfinished| unfinished.path().to_owned()).collect();
        assert_eq!(left, [first.path()]);
    }
}
