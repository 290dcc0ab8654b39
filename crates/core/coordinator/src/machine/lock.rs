//! An advisory directory lock, which the OS releases when the process exits, even on `SIGKILL`.

use std::{
    fs::{File, TryLockError},
    io,
    os::unix::fs::MetadataExt,
    path::Path,
};

/// A lock that is released when this value is dropped.
#[derive(Debug)]
pub struct Lock {
    directory: File,
    is_held: bool,
}

impl Lock {
    /// Locks a directory. Returns `None` if another process holds the lock.
    pub fn try_acquire(path: &Path) -> io::Result<Option<Self>> {
        let directory = File::open(path)?;
        match directory.try_lock() {
            Err(TryLockError::WouldBlock) => Ok(None),
            // Some network file systems can't lock directories, so carry on unprotected.
            locked => Ok(Some(Self { directory, is_held: locked.is_ok() })),
        }
    }

    /// Whether the lock is in effect, which it isn't on file systems that don't support locking.
    pub fn is_held(&self) -> bool {
        self.is_held
    }

    /// Whether the path still refers to the locked directory. The previous holder may have removed it.
    pub fn matches_path(&self, path: &Path) -> io::Result<bool> {
        let locked = self.directory.metadata()?;
        let named = path.metadata()?;
        Ok((locked.dev(), locked.ino()) == (named.dev(), named.ino()))
    }
}
