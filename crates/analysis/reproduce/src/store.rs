//! Measured metrics in directories, from which the pages can be made again.

use std::path::PathBuf;

use rumormill_harness::Error;
use rumormill_report::{Index, load_test::LoadResult};
use rumormill_sweep::files::{Existing, RunDirectory, index, read_text, result::SCENARIO};

/// The directories for metrics. Each result has its own directory below them.
#[derive(Clone, Debug, Default)]
pub struct Store {
    /// The directory for new metrics. `None` means that they are not written.
    pub out: Option<PathBuf>,
    /// Whether new metrics replace earlier ones in `out`.
    pub overwrite: bool,
    /// A directory that was `out` earlier. If it is set, its metrics are used and nothing is measured.
    pub kept: Option<PathBuf>,
}

impl Store {
    /// Claims the directory of each result below --out. An unusable one should not cost minutes.
    pub(crate) fn directories(&self, names: &[String]) -> Result<Vec<Option<RunDirectory>>, Error> {
        let existing = if self.overwrite { Existing::Overwrite } else { Existing::Refuse };
        let mut directories = Vec::new();
        for name in names {
            let place = self.out.as_ref().map(|home| home.join(name));
            let claim = |place: PathBuf| RunDirectory::claim(Some(&place), existing, name);
            directories.push(place.map(claim).transpose()?);
        }
        Ok(directories)
    }

    /// The metrics of --kept for a result with this scenario file. `None` without --kept.
    pub(crate) fn load_kept(&self, name: &str, scenario: &str) -> Result<Option<Index>, Error> {
        let Some(home) = &self.kept else { return Ok(None) };
        let place = home.join(name);
        let shown = place.display();
        let index = index::read(&place).map_err(|why| Error::BadInput(format!("{shown}: {why}")))?;
        let measured = read_text(&place.join(SCENARIO)).unwrap_or_default();
        let problem = match index {
            None => "no metrics",
            Some(_) if settings(&measured) != settings(scenario) => {
                "the metrics of another scenario: measure it again"
            }
            index => return Ok(index),
        };
        Err(Error::BadInput(format!("--kept: {shown} has {problem}")))
    }

    /// The load test of --kept for a result with this scenario file. `None` without --kept.
    pub(crate) fn kept_load_test(&self, name: &str, scenario: &str) -> Result<Option<LoadResult>, Error> {
        let Some(home) = &self.kept else { return Ok(None) };
        let place = home.join(name);
        let result = rumormill_load::files::read(&place.join(LoadResult::NAME))?;
        let measured = read_text(&place.join(SCENARIO)).unwrap_or_default();
        if settings(&measured) != settings(scenario) {
            return Err(Error::BadInput(format!(
                "--kept: {} has the load test of another scenario: measure it again",
                place.display()
            )));
        }
        Ok(Some(result))
    }

    /// Another file of --kept. `None` without --kept.
    pub(crate) fn kept_text(&self, file: &str) -> Result<Option<String>, Error> {
        let Some(home) = &self.kept else { return Ok(None) };
        let path = home.join(file);
        let text = read_text(&path);
        text.map(Some).map_err(|why| Error::BadInput(format!("--kept: {}: {why}", path.display())))
    }
}

/// Writes the metrics of a result, with its scenario file. [`Store::load_kept`] reads them.
pub(crate) fn keep(directory: &RunDirectory, index: &Index, scenario: &str) -> Result<(), Error> {
    directory.write(Index::NAME, index.json().as_bytes())?;
    directory.write(SCENARIO, scenario.as_bytes())
}

/// The settings of the runs in a file. `None` if it is no valid TOML.
fn settings(text: &str) -> Option<toml::Table> {
    let mut table: toml::Table = toml::from_str(text).ok()?;
    table.remove("paper");
    Some(table)
}
