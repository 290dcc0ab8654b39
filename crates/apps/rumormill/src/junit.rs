//! `--junit`: exports thresholds as JUnit test cases for CI systems.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::Args;
use rumormill_harness::Error;
use rumormill_report::{Layout, export::junit};
use rumormill_sweep::files::failed;

#[derive(Debug, Default, Args)]
pub(crate) struct JunitOption {
    /// Write a JUnit XML report with one test per threshold and row
    #[arg(long, hide_short_help = true, value_name = "FILE")]
    junit: Option<PathBuf>,
}

impl JunitOption {
    /// Validates the path up front, so that a mistake doesn't waste a run.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let Some(file) = &self.junit else { return Ok(()) };
        let is_below_file = file.ancestors().skip(1).any(Path::is_file);
        if file.is_dir() || file.file_name().is_none() || is_below_file {
            return Err(Error::BadInput(format!(
                "invalid value `{}` for `--junit`\nhint: expected a file path, such as `thresholds.xml`",
                file.display()
            )));
        }
        Ok(())
    }

    /// Writes the report, if requested, creating parent directories as needed.
    pub(crate) fn write(&self, layout: &Layout) -> Result<(), Error> {
        let Some(file) = &self.junit else { return Ok(()) };
        let written = file
            .parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| fs::write(file, junit::render(layout)));
        written.map_err(|error| failed(&format!("failed to write {}", file.display()), &error))
    }
}
