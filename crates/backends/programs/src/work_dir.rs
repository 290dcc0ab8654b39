//! The temporary directory that holds the nodes' working directories. If a killed run leaves one behind, the
//! next run removes it.

use std::{
    env,
    fs::{self, Permissions},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
};

use nix::unistd::geteuid;
use rumormill_coordinator::{Lock, is_host_name};
use tempfile::TempDir;

const PREFIX: &str = "rumormill-nodes-";

/// Locking a new directory can fail if another run mistakes it for an abandoned one first, so we retry.
const MAX_ATTEMPTS: usize = 10;

/// A locked directory that is removed on drop.
pub(crate) struct WorkDir {
    directory: TempDir,
    /// Shows other runs that the directory is in use.
    _lock: Lock,
}

impl WorkDir {
    /// Creates a temporary directory, after removing those left by killed runs.
    pub(crate) fn new() -> io::Result<Self> {
        Self::within(&env::temp_dir())
    }

    fn within(parent: &Path) -> io::Result<Self> {
        for abandoned in abandoned(parent) {
            // This can fail if the old programs are still writing. The next run will retry.
            let _ = fs::remove_dir_all(abandoned.path);
        }

        for _ in 0..MAX_ATTEMPTS {
            let directory = tempfile::Builder::new()
                .prefix(PREFIX)
                .permissions(Permissions::from_mode(0o700))
                .tempdir_in(parent)?;
            if let Some(lock) = lock(directory.path()) {
                return Ok(Self { directory, _lock: lock });
            }
        }

        Err(io::Error::other("concurrent runs keep removing the directory"))
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }
}

/// The directory of a killed run.
struct Abandoned {
    path: PathBuf,
    /// Prevents other runs from removing it too.
    _lock: Lock,
}

/// Finds and locks the directories left by this user's killed runs.
fn abandoned(parent: &Path) -> Vec<Abandoned> {
    let mut abandoned = Vec::new();
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let has_prefix = entry.file_name().to_str().is_some_and(|name| name.starts_with(PREFIX));
        // `DirEntry::metadata` doesn't follow symlinks.
        let is_own = entry.metadata().is_ok_and(|found| found.is_dir() && found.uid() == geteuid().as_raw());
        let path = entry.path();

        if has_prefix
            && is_own
            && let Some(lock) = lock(&path).filter(Lock::is_held)
            && has_only_nodes(&path)
        {
            abandoned.push(Abandoned { path, _lock: lock });
        }
    }

    abandoned
}

/// Locks a directory. `None` if another run uses it or has removed it.
fn lock(path: &Path) -> Option<Lock> {
    let lock = Lock::try_acquire(path).ok()??;
    lock.matches_path(path).is_ok_and(|matches_path| matches_path).then_some(lock)
}

/// Whether a directory contains only the directories of nodes.
fn has_only_nodes(path: &Path) -> bool {
    let Ok(entries) = fs::read_dir(path) else { return false };
    for entry in entries {
        let Ok(entry) = entry else { return false };
        let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
        if !is_directory || !entry.file_name().to_str().is_some_and(is_host_name) {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_users_have_no_access() {
        let parent = tempfile::tempdir().expect("a temporary directory");
        let directory = WorkDir::within(parent.path()).expect("writable");
        assert_eq!(directory.path().metadata().expect("it exists").mode() & 0o777, 0o700);
    }

    #[test]
    fn only_directories_of_killed_runs_are_removed() {
        let parent = tempfile::tempdir().expect("a temporary directory");
        let live = WorkDir::within(parent.path()).expect("writable");
        let make = |name: &str, file: &str| {
            let directory = parent.path().join(name);
            let file = directory.join(file);
            fs::create_dir_all(file.parent().expect("path should have a parent")).expect("writable");
            fs::write(file, "text").expect("writable");
            directory
        };

        let killed = make("rumormill-nodes-killed", "n12/data");
        let others = [
            make("rumormill-nodes-results", "result.json"),
            make("rumormill-nodes-mixed", "notes/n1"),
            make("nodes", "n1/data"),
        ];
        fs::create_dir(live.path().join("n0")).expect("writable");
        let link = parent.path().join("rumormill-nodes-link");
        std::os::unix::fs::symlink(&others[2], &link).expect("writable");

        drop(WorkDir::within(parent.path()).expect("writable"));
        assert!(!killed.exists());
        assert!(live.path().join("n0").exists(), "a live run uses it");
        assert!(others.iter().all(|other| other.exists()), "unrelated directories stay");
        assert!(link.exists(), "symlinks stay");

        let path = live.path().to_owned();
        drop(live);
        assert!(!path.exists());
    }
}
