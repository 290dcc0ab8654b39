use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
    process,
    time::SystemTime,
};

use rumormill_harness::{Error, Lock, NEW_LOGS};
use rumormill_report::Export;

use super::{
    confined,
    failure::{failed, unusable},
    result::RESULT,
};

/// The treatment of an earlier result in the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    /// Keep it and do not run.
    Reject,
    /// Replace it.
    Overwrite,
    /// Keep its finished runs and do the remaining ones.
    Resume,
}

/// Limit for the number of runs of one scenario that start in the same second.
const SAME_SECOND_MAX: u32 = 100;

/// Maximum number of attempts to lock a directory. An attempt fails if another run removes the directory at
/// the same moment.
const ATTEMPTS_MAX: u32 = 10;

/// Name prefix of directories for results that must not replace earlier ones yet.
const UNFINISHED: &str = "unfinished-";

/// The directory of a run. If it was created for the run and is still empty at the end, it is removed.
#[derive(Debug)]
pub struct RunDirectory {
    path: PathBuf,
    made: bool,
    /// Prevents other runs from using the directory.
    _lock: Option<Lock>,
}

impl RunDirectory {
    /// Locks the requested directory, or a new one under `runs/`, until the value is dropped. Does not change
    /// existing files.
    ///
    /// # Errors
    /// If the directory is in use or cannot be written, or if it has files that `existing` protects.
    pub fn claim(requested: Option<&Path>, existing: Existing, scenario: &str) -> Result<Self, Error> {
        let directory = match requested {
            Some(path) => Self::open(path, existing, !path.exists())?,
            None => Self::open(&Self::make(scenario)?, existing, true)?,
        };
        directory
            .try_writing()
            .map_err(|error| unusable(&format!("cannot write to {}", directory.path.display()), &error))?;
        Ok(directory)
    }

    /// An existing directory, without a lock.
    pub fn existing(path: &Path) -> Self {
        Self { path: path.to_owned(), made: false, _lock: None }
    }

    fn open(path: &Path, existing: Existing, made: bool) -> Result<Self, Error> {
        let shown = path.display();
        let rejected = |error| unusable(&format!("--out {shown} cannot be used"), &error);
        let mut lock = Self::lock(path);
        for _ in 1..ATTEMPTS_MAX {
            if lock.as_ref().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
                lock = Self::lock(path);
            }
        }
        let Some(lock) = lock.map_err(rejected)? else {
            let problem =
                format!("--out {shown} is in use by another run: wait for its end, or choose another");
            return Err(Error::BadInput(problem));
        };
        let directory = Self { path: path.to_owned(), made, _lock: Some(lock) };
        // Backends write their logs without this type.
        confined::reject_links_below(&path.join(NEW_LOGS)).map_err(rejected)?;
        if existing == Existing::Reject && !directory.is_empty().map_err(rejected)? {
            let problem = format!(
                "--out {shown} is not empty: choose another, or give --overwrite to replace its result, or --resume to \
                 finish it"
            );
            return Err(Error::BadInput(problem));
        }
        Ok(directory)
    }

    /// Creates the directory if necessary and locks it. Returns `None` if another run holds the lock.
    fn lock(path: &Path) -> io::Result<Option<Lock>> {
        fs::create_dir_all(path)?;
        match Lock::take(path)? {
            Some(lock) if !lock.is_on(path)? => Err(ErrorKind::NotFound.into()),
            lock => Ok(lock),
        }
    }

    fn make(scenario: &str) -> Result<PathBuf, Error> {
        let time = humantime::format_rfc3339_seconds(SystemTime::now()).to_string().replace([':', '-'], "");
        let runs = Path::new("runs");
        fs::create_dir_all(runs).map_err(|error| cannot_make(runs, &error))?;
        let mut path = runs.join(format!("{time}-{scenario}"));
        for again in 2..SAME_SECOND_MAX {
            match fs::create_dir(&path) {
                Ok(()) => break,
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                    path = runs.join(format!("{time}-{scenario}-{again}"));
                }
                Err(error) => return Err(cannot_make(&path, &error)),
            }
        }
        Ok(path)
    }

    /// The directory of one run of a sweep, below this one.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn within(&self, name: &str) -> Result<Self, Error> {
        let path = self.path.join(name);
        confined::path(&self.path, name)
            .and_then(fs::create_dir_all)
            .map_err(|error| failed(&format!("{} cannot be made", path.display()), &error))?;
        Ok(Self { path, made: true, _lock: None })
    }

    /// Whether the directory contains nothing.
    pub(crate) fn is_empty(&self) -> io::Result<bool> {
        fs::read_dir(&self.path).map(|mut entries| entries.next().is_none())
    }

    /// Creates a subdirectory for results that must not replace the existing ones yet.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn aside(&self) -> Result<Self, Error> {
        let last = self.numbers_aside().pop().unwrap_or(0);
        self.within(&format!("{UNFINISHED}{}", last.saturating_add(1)))
    }

    /// The subdirectories made by [`Self::aside`], oldest first.
    pub(crate) fn all_aside(&self) -> Vec<Self> {
        let numbers = self.numbers_aside().into_iter();
        numbers.map(|number| Self::existing(&self.path.join(format!("{UNFINISHED}{number}")))).collect()
    }

    fn numbers_aside(&self) -> Vec<u32> {
        // A run could not have written to an unreadable directory, so ignore it.
        let entries = fs::read_dir(&self.path).into_iter().flatten().flatten();
        let mut numbers: Vec<u32> = entries
            .filter(|entry| !entry.path().is_symlink())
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
        let what = format!("cannot move {} into {}", self.path.display(), other.path.display());
        let moved = if other.path.exists() {
            merge(&self.path, &other.path)
        } else {
            fs::rename(&self.path, &other.path)
        };
        moved.map_err(|error| failed(&what, &error))
    }

    fn try_writing(&self) -> io::Result<()> {
        let trial = temporary_path(&self.path.join("trial"));
        create_anew(&trial)?;
        fs::remove_file(&trial)
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes a file, which can lie in a new subdirectory. See [`write()`].
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(&self, name: &str, content: &[u8]) -> Result<(), Error> {
        let path = self.path.join(name);
        let folder = path.parent().filter(|folder| *folder != self.path);
        confined::path(&self.path, name)
            .and_then(|_| folder.map_or(Ok(()), fs::create_dir_all))
            .and_then(|()| write(&path, content))
            .map_err(|error| failed(&format!("cannot write {}", path.display()), &error))
    }

    /// Writes files, and stops at the first that fails.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write_all(&self, files: impl IntoIterator<Item = Export>) -> Result<(), Error> {
        files.into_iter().try_for_each(|file| self.write(&file.name, &file.content))
    }
}

/// Writes a file atomically: readers see either the old or the new content. An error leaves no partial file. Devices
/// and links are written directly, because a rename would replace them.
///
/// # Errors
/// If the file cannot be written.
pub fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_file()) {
        return fs::write(path, content);
    }
    let temporary = temporary_path(path);
    let written = create_anew(&temporary)
        .and_then(|mut file| file.write_all(content).and_then(|()| file.sync_all()))
        .and_then(|()| fs::rename(&temporary, path));
    if written.is_err() {
        // Report the first error, not one from the clean-up.
        let _ = fs::remove_file(&temporary);
    }
    written
}

/// Creates a file, and follows no link that has its name.
fn create_anew(path: &Path) -> io::Result<File> {
    // Usually there is nothing to remove.
    let _ = fs::remove_file(path);
    File::create_new(path)
}

/// The temporary path of a file while it is written.
fn temporary_path(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.with_file_name(format!(".{name}.{}", process::id()))
}

fn cannot_make(path: &Path, error: &io::Error) -> Error {
    unusable(&format!("{} cannot be made", path.display()), error)
}

/// Renames a file or a directory. If the target is a directory with files, both are merged instead, and
/// `result.json` moves last, so that it implies the other files of its run.
fn move_all(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(_) if [from, to].iter().all(|path| path.is_dir() && !path.is_symlink()) => merge(from, to),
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
        if self.made {
            // Fails if the directory contains files, which is intended.
            let _ = fs::remove_dir(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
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
        let home = tempfile::tempdir().expect("a temporary directory");
        let asked = home.path().join("result");
        drop(RunDirectory::claim(Some(&asked), Existing::Reject, "idle").expect("it can be made"));
        assert!(!asked.exists());
        fs::create_dir(&asked).expect("it is gone");
        drop(RunDirectory::claim(Some(&asked), Existing::Reject, "idle").expect("it is empty"));
        assert!(asked.exists(), "an existing directory stays");
    }

    #[test]
    fn a_result_is_replaced_only_when_asked_and_other_files_stay() {
        let home = tempfile::tempdir().expect("a temporary directory");
        fs::write(home.path().join("result.json"), "old").expect("writable");
        fs::write(home.path().join("notes"), "mine").expect("writable");
        let rejection =
            RunDirectory::claim(Some(home.path()), Existing::Reject, "idle").expect_err("not empty");
        assert!(matches!(rejection, Error::BadInput(sentence) if sentence.contains("--overwrite")));
        let directory =
            RunDirectory::claim(Some(home.path()), Existing::Overwrite, "idle").expect("asked for");
        assert_eq!(fs::read_to_string(home.path().join("result.json")).expect("still there"), "old");
        directory.write("result.json", b"new").expect("writable");
        assert_eq!(fs::read_to_string(home.path().join("result.json")).expect("written"), "new");
        assert_eq!(names(home.path()), ["notes", "result.json"]);
    }

    #[test]
    fn a_directory_is_locked_by_one_run() {
        let home = tempfile::tempdir().expect("a temporary directory");
        let asked = home.path().join("result");
        let claim = |existing| RunDirectory::claim(Some(&asked), existing, "idle");
        let first = claim(Existing::Reject).expect("it can be made");
        for existing in [Existing::Reject, Existing::Overwrite, Existing::Resume] {
            let rejection = claim(existing).expect_err("the first run has it");
            assert!(
                matches!(rejection, Error::BadInput(sentence) if sentence.contains("in use by another run"))
            );
        }
        assert!(asked.exists(), "a refused run removes nothing");
        drop(first);
        claim(Existing::Reject).expect("nobody has it");
    }

    #[test]
    fn unfinished_results_are_numbered_and_can_replace_others() {
        let home = tempfile::tempdir().expect("a temporary directory");
        let here = RunDirectory::existing(home.path());
        let [first, second] = [(), ()].map(|()| {
            let aside = here.aside().expect("writable");
            aside.within("cell").and_then(|point| point.write("result.json", b"new")).expect("writable");
            aside
        });
        assert_eq!(names(home.path()), ["unfinished-1", "unfinished-2"]);
        let point = here.within("cell").expect("writable");
        for name in ["result.json", "notes"] {
            point.write(name, b"old").expect("writable");
        }
        second.move_into(&here).expect("writable");
        let read = |name| fs::read_to_string(point.path().join(name)).expect("it is there");
        assert_eq!(["result.json", "notes"].map(read), ["new", "old"]);
        let left: Vec<_> = here.all_aside().iter().map(|aside| aside.path().to_owned()).collect();
        assert_eq!(left, [first.path()]);
    }
}
