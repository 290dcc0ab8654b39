//! The option `--junit`.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::Args;
use rumormill_harness::Error;
use rumormill_report::{Layout, export::junit};
use rumormill_sweep::files::failed;

/// The file in which CI systems find the thresholds as tests.
#[derive(Debug, Default, Args)]
pub(crate) struct JunitOption {
    /// Writes a JUnit XML file with one test per threshold and row
    #[arg(long, hide_short_help = true, value_name = "FILE")]
    junit: Option<PathBuf>,
}

impl JunitOption {
    /// Returns an error before the run if the path cannot be a file.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let Some(file) = &self.junit else { return Ok(()) };
        let is_below_file = file.ancestors().skip(1).any(Path::is_file);
        if file.is_dir() || file.file_name().is_none() || is_below_file {
            return Err(Error::BadInput(format!(
                "--junit {} cannot be a file: give one such as thresholds.xml",
                file.display()
            )));
        }
        Ok(())
    }

    /// Writes the file and creates its directory, if the user asked for it.
    pub(crate) fn write(&self, layout: &Layout) -> Result<(), Error> {
        let Some(file) = &self.junit else { return Ok(()) };
        let written = file
            .parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| fs::write(file, junit::render(layout)));
        written.map_err(|error| failed(&format!("cannot write {}", file.display()), &error))
    }
}
