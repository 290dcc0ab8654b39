//! An output directory that is only populated if the command succeeds.

use std::{fs, path::Path};

use rumormill_protocol::Error;

use super::{OverwritePolicy, RunDirectory};

const STAGING_NAME: &str = ".unfinished-answer";

/// An output directory whose files are staged until [`finish`](Self::finish). An error or interrupt leaves
/// nothing behind, so the same path can be used again.
pub struct StagedDirectory {
    out_dir: RunDirectory,
    /// Where files are written until they are committed.
    pub staging: RunDirectory,
}

impl StagedDirectory {
    /// Locks the requested directory, which must be empty, or a new one under `runs/`.
    ///
    /// # Errors
    /// If the directory is in use, cannot be written, or is not empty.
    pub fn claim(requested: Option<&Path>, command: &str) -> Result<Self, Error> {
        let out_dir = RunDirectory::claim(requested, OverwritePolicy::Overwrite, command)?;
        // A killed command may have left its staging directory behind. We hold the lock, so it is unused.
        let _ = fs::remove_dir_all(out_dir.path().join(STAGING_NAME));
        if !out_dir.is_empty().is_ok_and(|empty| empty) {
            let directory = out_dir.path().display();
            return Err(Error::input(format!("output directory `{directory}` is not empty"))
                .hint("choose another directory with `--out`"));
        }
        let staging = out_dir.create_subdir(STAGING_NAME)?;
        Ok(Self { out_dir, staging })
    }

    /// The final location of the files.
    pub fn path(&self) -> &Path {
        self.out_dir.path()
    }

    /// Moves the staged files into place.
    ///
    /// # Errors
    /// If a file cannot be moved.
    pub fn finish(&self) -> Result<(), Error> {
        self.staging.move_into(&self.out_dir)
    }
}

impl Drop for StagedDirectory {
    fn drop(&mut self) {
        // This fails harmlessly if `finish` already removed the directory.
        let _ = fs::remove_dir_all(self.staging.path());
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::ErrorKind;

    use super::*;

    #[test]
    fn files_are_staged_until_finish() {
        let out_dir = tempfile::tempdir().expect("a temporary directory");
        let requested = out_dir.path().join("output");
        let write = || {
            let output = StagedDirectory::claim(Some(&requested), "hunt").expect("it is empty");
            output
                .staging
                .create_subdir("now")
                .and_then(|now| now.write("result.json", b"{}"))
                .expect("writable");
            assert!(!requested.join("now").exists());
            output
        };

        drop(write());
        assert!(!requested.exists(), "nothing is left");
        write().finish().expect("writable");
        assert!(requested.join("now/result.json").exists());
        let rejection = StagedDirectory::claim(Some(&requested), "hunt").err();
        assert!(
            matches!(rejection, Some(Error { kind: ErrorKind::Input, hints, .. }) if hints[0].contains("--out"))
        );
    }
}
