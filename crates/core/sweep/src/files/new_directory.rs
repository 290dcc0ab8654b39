use std::{fs, path::Path};

use rumormill_harness::Error;

use super::{Existing, RunDirectory};

/// The name of the directory with files that are not complete.
const STAGING_NAME: &str = ".unfinished-answer";

/// A new directory for the answer of a command. Its files appear all together at the end. After an error or an
/// interruption, none is left, and the same directory can be used again.
pub struct NewDirectory {
    home: RunDirectory,
    /// The place of the files until the end.
    pub staging: RunDirectory,
}

impl NewDirectory {
    /// Locks the requested directory, which must be empty, or a new one under `runs/`.
    ///
    /// # Errors
    /// If the directory is in use, cannot be written, or is not empty.
    pub fn claim(requested: Option<&Path>, command: &str) -> Result<Self, Error> {
        let home = RunDirectory::claim(requested, Existing::Overwrite, command)?;
        // A killed command can leave a staging directory behind. The lock shows that no command still uses it.
        let _ = fs::remove_dir_all(home.path().join(STAGING_NAME));
        if !home.is_empty().is_ok_and(|empty| empty) {
            let directory = home.path().display();
            return Err(Error::BadInput(format!("--out {directory} is not empty: choose another directory")));
        }
        let staging = home.within(STAGING_NAME)?;
        Ok(Self { home, staging })
    }

    /// The place of the files after the end.
    pub fn path(&self) -> &Path {
        self.home.path()
    }

    /// Moves all files to their place.
    ///
    /// # Errors
    /// If a file cannot be moved.
    pub fn finish(&self) -> Result<(), Error> {
        self.staging.move_into(&self.home)
    }
}

impl Drop for NewDirectory {
    fn drop(&mut self) {
        // Ignore the error, because `finish` has removed the staging directory.
        let _ = fs::remove_dir_all(self.staging.path());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_appear_only_at_the_end() {
        let home = tempfile::tempdir().expect("a temporary directory");
        let asked = home.path().join("answer");
        let write = || {
            let answer = NewDirectory::claim(Some(&asked), "hunt").expect("it is empty");
            answer.staging.within("now").and_then(|now| now.write("result.json", b"{}")).expect("writable");
            assert!(!asked.join("now").exists());
            answer
        };
        drop(write());
        assert!(!asked.exists(), "nothing is left");
        write().finish().expect("writable");
        assert!(asked.join("now/result.json").exists());
        let rejection = NewDirectory::claim(Some(&asked), "hunt").err();
        assert!(matches!(rejection, Some(Error::BadInput(why)) if why.ends_with("choose another directory")));
    }
}
