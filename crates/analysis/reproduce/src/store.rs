//! Measured metrics in directories, from which the pages can be made again.

use std::path::{Path, PathBuf};

use rumormill_harness::Error;
use rumormill_report::Summary;
use rumormill_sweep::files::{Existing, RunDirectory, confined, read_text_inside, result::SCENARIO, summary};
use toml::Table;

/// The directories for metrics. Each result has its own directory below them.
#[derive(Clone, Debug, Default)]
pub struct Store {
    /// The directory for new metrics. `None` means that they are not written.
    pub out: Option<PathBuf>,
    /// Whether new metrics replace earlier ones in `out`.
    pub overwrite: bool,
    /// A directory that was `out` earlier. If it is set, its metrics are used and nothing is measured.
    pub saved: Option<PathBuf>,
}

impl Store {
    /// Claims the directory of each result below --out, so that an unusable directory fails before the runs.
    pub(crate) fn directories(&self, names: &[String]) -> Result<Vec<Option<RunDirectory>>, Error> {
        let existing = if self.overwrite { Existing::Overwrite } else { Existing::Reject };
        let mut directories = Vec::new();
        for name in names {
            let place = self
                .out
                .as_ref()
                .map(|home| confined::path(home, name))
                .transpose()
                .map_err(Error::bad_input)?;
            let claim = |place: PathBuf| RunDirectory::claim(Some(&place), existing, name);
            directories.push(place.map(claim).transpose()?);
        }
        Ok(directories)
    }

    /// The metrics of --kept for a result with this scenario file. `None` without --kept.
    pub(crate) fn load_saved(&self, name: &str, scenario: &str) -> Result<Option<Summary>, Error> {
        let Some(home) = &self.saved else { return Ok(None) };
        let place = confined::path(home, name).map_err(Error::bad_input)?;
        let shown = place.display();
        let summary = summary::read(&place).map_err(|why| Error::BadInput(format!("{shown}: {why}")))?;
        let problem = match summary {
            None => "no metrics",
            Some(_) if !has_scenario(&place, scenario) => "the metrics of another scenario: measure it again",
            summary => return Ok(summary),
        };
        Err(Error::BadInput(format!("--kept: {shown} has {problem}")))
    }
}

/// Writes the metrics of a result, with its scenario file. [`Store::load_saved`] reads them.
pub(crate) fn save(directory: &RunDirectory, summary: &Summary, scenario: &str) -> Result<(), Error> {
    directory.write(Summary::FILE, summary.json().as_bytes())?;
    directory.write(SCENARIO, scenario.as_bytes())
}

/// Whether the metrics in a directory come from the settings of this scenario file.
fn has_scenario(place: &Path, scenario: &str) -> bool {
    settings(&read_text_inside(place, SCENARIO).unwrap_or_default()) == settings(scenario)
}

/// The settings of the runs in a file, without the texts for readers. `None` if it is no valid TOML.
fn settings(text: &str) -> Option<Table> {
    let mut table: Table = toml::from_str(text).ok()?;
    table.remove("paper");
    Some(table)
}
