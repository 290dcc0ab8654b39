//! An advisory lock on a directory. The operating system releases it when the process ends, even after
//! SIGKILL.

use std::{fs::File, io, os::unix::fs::MetadataExt, path::Path};

use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
};

/// A lock that is released when this value is dropped.
#[derive(Debug)]
pub struct Lock {
    directory: File,
    is_held: bool,
}

impl Lock {
    /// Locks a directory. Returns `None` if another process holds the lock.
    pub fn take(path: &Path) -> io::Result<Option<Self>> {
        let directory = File::open(path)?;
        match flock(&directory, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) => Ok(None),
            // Some network file systems cannot lock a directory. Runs are not protected from each other there.
            locked => Ok(Some(Self { directory, is_held: locked.is_ok() })),
        }
    }

    /// Whether the file system has locked the directory. Otherwise another process can use it too.
    pub fn is_held(&self) -> bool {
        self.is_held
    }

    /// Whether the path still refers to the locked directory. The previous holder may have removed it.
    pub fn is_on(&self, path: &Path) -> io::Result<bool> {
        let locked = self.directory.metadata()?;
        let named = path.metadata()?;
        Ok((locked.dev(), locked.ino()) == (named.dev(), named.ino()))
    }
}
