//! Saves and loads measurements, so that result pages can be regenerated without rerunning them.

use std::path::{Path, PathBuf};

use rumormill_harness::Error;
use rumormill_report::Summary;
use rumormill_sweep::files::{
    OverwritePolicy, RunDirectory, confined, read_text_inside, result::SCENARIO, summary,
};
use toml::Table;

/// Where measurements are saved or loaded, with one subdirectory per result.
#[derive(Clone, Debug, Default)]
pub struct ResultStore {
    /// The directory for new measurements, or `None` to discard them.
    pub out: Option<PathBuf>,
    /// Whether new metrics replace earlier ones in `out`.
    pub overwrite: bool,
    /// An earlier `out` directory to load results from instead of measuring them.
    pub saved: Option<PathBuf>,
}

impl ResultStore {
    /// Claims each result's directory under `--out`, so that an unusable one is reported before any run
    /// starts.
    pub(crate) fn directories(&self, names: &[String]) -> Result<Vec<Option<RunDirectory>>, Error> {
        let existing = if self.overwrite { OverwritePolicy::Overwrite } else { OverwritePolicy::Reject };
        let mut directories = Vec::new();
        for name in names {
            let path = self
                .out
                .as_ref()
                .map(|root| confined::safe_join(root, name))
                .transpose()
                .map_err(Error::bad_input)?;
            let claim = |path: PathBuf| RunDirectory::claim(Some(&path), existing, name);
            directories.push(path.map(claim).transpose()?);
        }
        Ok(directories)
    }

    /// Loads a result from `--kept` and checks that it matches `scenario`. `None` without that option.
    pub(crate) fn load_saved(&self, name: &str, scenario: &str) -> Result<Option<Summary>, Error> {
        let Some(root) = &self.saved else { return Ok(None) };
        let path = confined::safe_join(root, name).map_err(Error::bad_input)?;
        let shown = path.display();
        let summary = summary::read(&path).map_err(|why| Error::BadInput(format!("{shown}: {why}")))?;

        let problem = match summary {
            None => "no saved result",
            Some(_) if !has_scenario(&path, scenario) => "a result for a different scenario",
            summary => return Ok(summary),
        };
        Err(Error::BadInput(format!("{shown} contains {problem}\nhint: omit `--kept` to measure it again")))
    }
}

/// Saves a summary and its scenario file for [`ResultStore::load_saved`].
pub(crate) fn save(directory: &RunDirectory, summary: &Summary, scenario: &str) -> Result<(), Error> {
    directory.write(Summary::FILE, summary.json().as_bytes())?;
    directory.write(SCENARIO, scenario.as_bytes())
}

/// Whether a saved result was measured with the same settings as `scenario`.
fn has_scenario(path: &Path, scenario: &str) -> bool {
    settings(&read_text_inside(path, SCENARIO).unwrap_or_default()) == settings(scenario)
}

/// Parses a scenario file, dropping the descriptive `[paper]` table. `None` if it isn't valid TOML.
fn settings(text: &str) -> Option<Table> {
    let mut table: Table = toml::from_str(text).ok()?;
    table.remove("paper");
    Some(table)
}
