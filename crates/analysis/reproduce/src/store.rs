//! Measured metrics in directories, from which the pages can be made again.

use std::path::{Path, PathBuf};

use rumormill_harness::Error;
use rumormill_load::{LoadResult, VariantLoad};
use rumormill_report::{Index, IndexEntry};
use rumormill_sweep::files::{Existing, RunDirectory, index, inside, read_text_inside, result::SCENARIO};
use toml::{Table, Value};

/// The keys of a table `[[library]]` that change its runs.
const LIBRARY_SETTINGS: [&str; 4] = ["name", "protocol", "node", "tuned"];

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
    /// Claims the directory of each result below --out, so that an unusable directory fails before the runs.
    pub(crate) fn directories(&self, names: &[String]) -> Result<Vec<Option<RunDirectory>>, Error> {
        let existing = if self.overwrite { Existing::Overwrite } else { Existing::Refuse };
        let mut directories = Vec::new();
        for name in names {
            let place = self
                .out
                .as_ref()
                .map(|home| inside::path(home, name))
                .transpose()
                .map_err(Error::bad_input)?;
            let claim = |place: PathBuf| RunDirectory::claim(Some(&place), existing, name);
            directories.push(place.map(claim).transpose()?);
        }
        Ok(directories)
    }

    /// The metrics of --kept for a result with this scenario file. `None` without --kept.
    pub(crate) fn load_kept(&self, name: &str, scenario: &str) -> Result<Option<Index>, Error> {
        let Some(home) = &self.kept else { return Ok(None) };
        let place = inside::path(home, name).map_err(Error::bad_input)?;
        let shown = place.display();
        let index = index::read(&place).map_err(|why| Error::BadInput(format!("{shown}: {why}")))?;
        let problem = match index {
            None => "no metrics",
            Some(_) if !has_scenario(&place, scenario, &[]) => {
                "the metrics of another scenario: measure it again"
            }
            index => return Ok(index),
        };
        Err(Error::BadInput(format!("--kept: {shown} has {problem}")))
    }

    /// The load test of --kept for a result with this scenario file. `None` without --kept.
    pub(crate) fn kept_load_test(&self, name: &str, scenario: &str) -> Result<Option<LoadResult>, Error> {
        let Some(home) = &self.kept else { return Ok(None) };
        let place = inside::path(home, name).map_err(Error::bad_input)?;
        let result = rumormill_load::files::read(&place.join(LoadResult::NAME))?;
        if !has_scenario(&place, scenario, &[]) {
            return Err(Error::BadInput(format!(
                "--kept: {} has the load test of another scenario: measure it again",
                place.display()
            )));
        }
        Ok(Some(result))
    }

    /// The runs that --out has for a result, if only the libraries with these `protocols` are measured again.
    /// Otherwise there are none.
    pub(crate) fn earlier_runs(
        &self,
        name: &str,
        scenario: &str,
        protocols: &[String],
    ) -> Result<Vec<IndexEntry>, Error> {
        let Some(place) = self.earlier_place(name, scenario, protocols)? else { return Ok(Vec::new()) };
        let index =
            index::read(&place).map_err(|why| Error::BadInput(format!("{}: {why}", place.display())))?;
        Ok(index.unwrap_or_default().runs)
    }

    /// Like [`Self::earlier_runs`], for a load test.
    pub(crate) fn earlier_load_tests(
        &self,
        name: &str,
        scenario: &str,
        protocols: &[String],
    ) -> Result<Vec<VariantLoad>, Error> {
        let Some(place) = self.earlier_place(name, scenario, protocols)? else { return Ok(Vec::new()) };
        Ok(rumormill_load::files::read(&place.join(LoadResult::NAME))?.variants)
    }

    fn earlier_place(
        &self,
        name: &str,
        scenario: &str,
        protocols: &[String],
    ) -> Result<Option<PathBuf>, Error> {
        let Some(place) = self.out.as_ref().map(|home| home.join(name)) else { return Ok(None) };
        if protocols.is_empty() || !place.join(SCENARIO).exists() {
            return Ok(None);
        }
        if !has_scenario(&place, scenario, protocols) {
            return Err(Error::BadInput(format!(
                "--protocols: the other libraries in {} ran with other settings: leave the option out, and measure all again",
                place.display()
            )));
        }
        Ok(Some(place))
    }

    /// Another file of --kept. `None` without --kept.
    pub(crate) fn kept_text(&self, file: &str) -> Result<Option<String>, Error> {
        let Some(home) = &self.kept else { return Ok(None) };
        let path = home.join(file);
        let text = read_text_inside(home, file);
        text.map(Some).map_err(|why| Error::BadInput(format!("--kept: {}: {why}", path.display())))
    }
}

/// Writes the metrics of a result, with its scenario file. [`Store::load_kept`] reads them.
pub(crate) fn keep(directory: &RunDirectory, index: &Index, scenario: &str) -> Result<(), Error> {
    directory.write(Index::NAME, index.json().as_bytes())?;
    directory.write(SCENARIO, scenario.as_bytes())
}

/// Whether the metrics in a directory come from the settings of this scenario file. Libraries with the `ignored`
/// protocols can differ.
fn has_scenario(place: &Path, scenario: &str, ignored: &[String]) -> bool {
    let measured = read_text_inside(place, SCENARIO).unwrap_or_default();
    settings(&measured, ignored) == settings(scenario, ignored)
}

/// The settings of the runs in a file, without the texts for readers. `None` if it is no valid TOML.
fn settings(text: &str, ignored_protocols: &[String]) -> Option<Table> {
    let mut table: Table = toml::from_str(text).ok()?;
    table.remove("paper");
    if let Some(Value::Table(question)) = table.get_mut("question") {
        question.remove("title");
        question.remove("meaning");
    }
    if let Some(Value::Array(libraries)) = table.get_mut("library") {
        libraries.retain(|library| {
            let protocol = library.get("protocol").and_then(Value::as_str);
            ignored_protocols.iter().all(|ignored| Some(ignored.as_str()) != protocol)
        });
        for library in libraries.iter_mut().filter_map(Value::as_table_mut) {
            library.retain(|key, _| LIBRARY_SETTINGS.contains(&key));
        }
    }
    Some(table)
}
