//! Reads the files and directories of `--config`.

use std::{
    fmt::Display,
    fs, io,
    path::{Path, PathBuf},
};

use rumormill_config::{ConfigFile, UserConfig};
use rumormill_harness::Error;
use rumormill_scenario::ScenarioBuilder;
use rumormill_sweep::files::read_text;

use crate::terminal::output;

/// Limit for the entries of one directory.
const ENTRIES_MAX: usize = 1_000;

/// Applies the gossip settings of the files, and lists them on standard error.
pub(super) fn apply(builder: &mut ScenarioBuilder, paths: &[PathBuf]) -> Result<UserConfig, Error> {
    let mut files = Vec::new();
    let mut warnings = Vec::new();
    for path in paths {
        if path.is_dir() {
            files.extend(read_directory(path, &mut warnings)?);
        } else {
            files.push(read_file(path, builder)?);
        }
    }
    let (report, user_config) = rumormill_config::apply(builder, &files)
        .map_err(|error| Error::BadInput(format!("--config {error}")))?;
    output::print_notes(&format!("{report}{}", warnings.concat()));
    Ok(user_config)
}

fn bad_path(path: &Path, problem: impl Display) -> Error {
    Error::BadInput(format!("--config {}: {problem}", path.display()))
}

fn read_file(path: &Path, builder: &ScenarioBuilder) -> Result<ConfigFile, Error> {
    let name = path.display().to_string();
    let text = read_text(path).map_err(|error| bad_path(path, error))?;
    if !text.trim().is_empty()
        && path.extension().is_some_and(|extension| extension == "toml")
        && builder.clone().overlay(&text).is_ok()
    {
        return Err(Error::BadInput(format!(
            "--config {name} is a scenario, and no configuration of a product: give it without --config"
        )));
    }
    Ok(ConfigFile { name, text, is_in_directory: false })
}

/// The text files of a directory in the order of their names, as Consul reads them.
/// Adds a line to `warnings` for each other entry.
fn read_directory(directory: &Path, warnings: &mut Vec<String>) -> Result<Vec<ConfigFile>, Error> {
    let mut paths = entries(directory)
        .map_err(|error| bad_path(directory, format!("cannot read the directory: {error}")))?;
    if paths.len() > ENTRIES_MAX {
        return Err(bad_path(
            directory,
            format!("the directory has more than {ENTRIES_MAX} entries: name its files"),
        ));
    }
    paths.sort();
    let mut files = Vec::new();
    for path in paths {
        let name = path.display().to_string();
        if path.is_file() {
            match read_text(&path) {
                Ok(text) => files.push(ConfigFile { name, text, is_in_directory: true }),
                Err(error) => warnings.push(format!("Warning: {name} is not used: {error}.\n")),
            }
        } else if !is_hidden(&path) {
            warnings.push(format!("Warning: {name} is not used, because it is no file.\n"));
        }
    }
    if files.is_empty() {
        return Err(bad_path(directory, "the directory has no text file that rumormill can read"));
    }
    Ok(files)
}

fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(directory)?.take(ENTRIES_MAX + 1).map(|entry| Ok(entry?.path())).collect()
}

/// Whether the name begins with a dot. Kubernetes keeps the files of a mounted ConfigMap in such a directory, and links to them.
pub(super) fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}
