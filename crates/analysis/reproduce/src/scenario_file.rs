//! Finds a scenario file by its name.

use std::path::Path;

use rumormill_harness::Error;
use rumormill_metrics::stem;
use rumormill_sweep::files::read_scenario;

/// A built-in scenario file, or one of the user.
pub(crate) struct ScenarioFile {
    /// The name of the file without its extension. The directory with the metrics has the same name.
    pub(crate) name: String,
    pub(crate) text: String,
}

/// One of the `known` files, which have a name and a text, or a file of the user. `None` if there is none.
pub(crate) fn find(name: &str, known: &[(&str, &str)]) -> Result<Option<ScenarioFile>, Error> {
    if let Some((_, text)) = known.iter().find(|(own, _)| *own == name) {
        return Ok(Some(ScenarioFile { name: name.to_owned(), text: (*text).to_owned() }));
    }
    let path = Path::new(name);
    if path.extension().is_none_or(|extension| extension != "toml") {
        return Ok(None);
    }
    let text = read_scenario(path).map_err(|why| Error::BadInput(format!("{name}: {why}")))?;
    let Some(stem) = stem(path) else {
        let problem = "the file name must not begin with a dot or contain control characters";
        return Err(Error::BadInput(format!("{}: {problem}", name.escape_debug())));
    };
    Ok(Some(ScenarioFile { name: stem.to_owned(), text }))
}
