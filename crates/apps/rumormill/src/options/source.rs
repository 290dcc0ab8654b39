//! Selects the base scenario, and reads its file.

use std::path::{Path, PathBuf};

use clap::Args;
use rumormill_coordinator::Registry;
use rumormill_node::SyncStrategy;
use rumormill_protocol::Error;
use rumormill_scenario::{ScenarioBuilder, presets};
use rumormill_sweep::files::{read_scenario, read_text, read_text_inside, result::SCENARIO};

use crate::backends::programs;

/// The base scenario, before any overrides.
#[derive(Debug, Default, Args)]
#[group(multiple = false)]
pub(crate) struct Source {
    /// Scenario file
    #[arg(value_name = "SCENARIO.toml", display_order = 0)]
    pub(crate) file: Option<PathBuf>,
    /// Built-in scenario, such as idle, writes, crash or join
    #[arg(long, value_name = "NAME")]
    pub(crate) preset: Option<String>,
}

impl Source {
    /// Applies the file or the preset, if there is one.
    pub(crate) fn apply(&self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        match (&self.file, &self.preset) {
            (Some(path), _) => apply_file(builder, path),
            (None, Some(name)) => Ok(builder.apply_preset(name)?),
            (None, None) => Ok(()),
        }
    }
}

/// Creates a builder that resolves file names relative to the working directory.
pub(crate) fn new_builder(registry: &Registry) -> ScenarioBuilder {
    let mut builder = registry.builder();
    builder.set_file_reader(Path::new(""), |_, name| read_text(Path::new(name)));
    builder
}

fn apply_file(builder: &mut ScenarioBuilder, path: &Path) -> Result<(), Error> {
    let name = path.display();
    if let Some(hint) = hint_for_other_file(path) {
        return Err(Error::input(format!("`{name}` is not a TOML scenario file")).hint(hint));
    }

    let directory = path.parent().unwrap_or(Path::new(""));
    let text = read_scenario(path)
        .map_err(|problem| problem.context(&name).hint(hint_for_unreadable_file(path, builder)))?;

    // The scenario may be untrusted, so it can only refer to files inside its own directory.
    builder.set_file_reader(directory, read_text_inside);
    let applied = builder.overlay(&text).map_err(|error| error.context(name));
    // Paths in options are relative to the working directory.
    builder.set_file_reader(Path::new(""), |_, name| read_text(Path::new(name)));
    applied
}

/// Returns a hint if the extension shows that the file isn't a scenario.
fn hint_for_other_file(path: &Path) -> Option<String> {
    let scenario = path.with_file_name(SCENARIO);
    match path.extension()?.to_str()? {
        "html" | "json" | "csv" | "md" if scenario.exists() => {
            Some(format!("did you mean `{}`?", scenario.display()))
        }
        "html" | "csv" | "md" | "json" | "yaml" | "yml" | "js" | "py" | "lua" | "sh" => {
            Some("use `rumormill run --print` to see an example".to_owned())
        }
        _ => None,
    }
}

/// Returns a hint for an unreadable scenario path, which is often a value whose option was forgotten.
fn hint_for_unreadable_file(path: &Path, builder: &ScenarioBuilder) -> String {
    let word = path.to_string_lossy();
    let option = if path.join(SCENARIO).exists() {
        return format!("did you mean `{}`?", path.join(SCENARIO).display());
    } else if presets().any(|preset| preset == word) {
        "--preset"
    } else if word.contains('=') {
        "--set"
    } else if word.split(',').all(|name| SyncStrategy::named(name).is_some()) {
        return format!("use `--sync {word}` with `run`, `compare` or `load`");
    } else if word.parse::<u32>().is_ok() {
        "--nodes"
    } else if word.split(',').all(|name| !name.contains('.') && builder.protocols().find(name).is_ok()) {
        "--protocol"
    } else if programs::built_in().any(|program| program == word) {
        return format!("use `--program {word}` with `run`, `compare` or `load`");
    } else {
        return "check the path, or choose a `--preset` from `rumormill run --list`".to_owned();
    };
    format!("did you mean `{option} {word}`?")
}
