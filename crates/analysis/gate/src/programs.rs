//! Finds or builds the programs of both versions.

use std::path::{Path, PathBuf};

use rumormill_harness::Error;

use crate::{Gate, base};

/// The recipes or executables of both versions. For a library, these are the directories in which it runs.
#[derive(Clone, Debug)]
pub struct Programs {
    /// The old version.
    pub old: PathBuf,
    /// The new version.
    pub new: PathBuf,
}

impl Gate {
    /// Checks the options, and builds both versions if there is a base commit. The build writes to the standard error of this process.
    ///
    /// # Errors
    /// If the options contradict each other, or a version cannot be built.
    pub fn build(&self) -> Result<Programs, Error> {
        self.check()?;
        match (&self.programs[..], &self.base) {
            ([old, new], None) => Ok(Programs { old: old.clone(), new: new.clone() }),
            ([program], Some(_)) if program.is_absolute() => {
                let problem = "with --base, give a path relative to the current directory";
                Err(Error::BadInput(format!("{}: {problem}", program.display())))
            }
            // A library runs in the directory of its version.
            ([], Some(base)) => {
                Ok(Programs { old: base::build(base, &self.build, Path::new("."))?, new: PathBuf::from(".") })
            }
            ([program], Some(base)) => {
                Ok(Programs { old: base::build(base, &self.build, program)?, new: program.clone() })
            }
            _ => Err(Error::BadInput(
                "gate compares two programs, or one program with --base COMMIT".to_owned(),
            )),
        }
    }
}
