//! `--junit`: exports thresholds as JUnit test cases for CI systems.

use std::{fs, path::PathBuf};

use clap::Args;
use rumormill_protocol::Error;
use rumormill_report::{Layout, export::junit};
use rumormill_sweep::files::{failed, write};

use crate::export_path;

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct JunitOption {
    /// Write a JUnit XML report with one test per threshold and row
    #[arg(long, hide_short_help = true, value_name = "FILE.xml")]
    junit: Option<PathBuf>,
}

impl JunitOption {
    /// Validates the path up front, so that a mistake doesn't waste a run.
    pub(crate) fn check(&self) -> Result<(), Error> {
        if let Some(file) = &self.junit {
            export_path::check("--junit", file, &["xml"])?;
        }
        Ok(())
    }

    /// Removes an earlier report, so that it can't pass for this command's. A link stays, and its target is emptied.
    pub(crate) fn remove(&self) -> Result<(), Error> {
        self.check()?;
        let Some(file) = self.junit.as_ref().filter(|file| file.is_file()) else { return Ok(()) };
        let removed = if file.is_symlink() { fs::write(file, "") } else { fs::remove_file(file) };
        removed.map_err(|error| failed(&format!("failed to remove {}", file.display()), &error))
    }

    /// Writes the report, if requested, creating parent directories as needed.
    pub(crate) fn write(&self, layout: &Layout) -> Result<(), Error> {
        let Some(file) = &self.junit else { return Ok(()) };
        let written = file
            .parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| write(file, junit::render(layout).as_bytes()));
        written.map_err(|error| failed(&format!("failed to write {}", file.display()), &error))
    }
}
