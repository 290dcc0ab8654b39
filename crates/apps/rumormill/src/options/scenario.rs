//! The options that describe a scenario: its source, and changes of single keys.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use humantime::format_duration;
use rumormill_harness::{Error, Registry};
use rumormill_scenario::{ScenarioBuilder, import, presets};
use rumormill_sweep::files::read_text;

use super::values::time;
use crate::terminal::output;

/// The source of a scenario. Options then change single keys.
#[derive(Debug, Default, Args)]
#[group(multiple = false)]
pub(crate) struct Source {
    /// Scenario file
    #[arg(value_name = "SCENARIO.toml")]
    pub(crate) file: Option<PathBuf>,
    /// Built-in scenario, such as idle, writes, crash or join
    #[arg(long, value_name = "NAME")]
    pub(crate) preset: Option<String>,
}

impl Source {
    /// Whether the user named a file or a preset.
    pub(crate) const fn is_given(&self) -> bool {
        self.file.is_some() || self.preset.is_some()
    }

    /// Applies the file or the preset, if there is one.
    pub(crate) fn apply(&self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        match (&self.file, &self.preset) {
            (Some(path), _) => apply_file(builder, path),
            (None, Some(name)) => Ok(builder.lay_preset(name)?),
            (None, None) => Ok(()),
        }
    }
}

/// Changes of single keys of a scenario. Numbers stay text, because the scenario validates them.
#[derive(Debug, Default, Args)]
pub(crate) struct ScenarioOptions {
    /// Number of nodes (cluster.nodes)
    #[arg(short, long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) nodes: Option<String>,
    /// Length of the measured phase, such as 30s (phases.measure)
    #[arg(short, long, alias = "seconds", value_name = "TIME", allow_negative_numbers = true, value_parser = time)]
    pub(crate) duration: Option<Duration>,
    /// Writes per second in the whole cluster (workload.writes_per_second)
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) rate: Option<String>,
    /// Built-in zones or regions and their latencies (topology)
    #[arg(long, value_name = "NAME")]
    pub(crate) topology: Option<String>,
    /// Seed of the random numbers (seed)
    #[arg(long, value_name = "S", allow_negative_numbers = true)]
    pub(crate) seed: Option<String>,
    /// Gossip settings of a product: its configuration file, its command line or its environment variables. --set replaces them
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Sets any key of the scenario, such as network.loss=1%; may be repeated. rumormill keys lists them
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
}

impl ScenarioOptions {
    /// Applies first the named options, then the configuration file, then `--set` in the given order.
    pub(crate) fn apply(&self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        let duration = self.duration.map(|duration| format_duration(duration).to_string());
        for (option, key, value) in [
            ("--nodes", "cluster.nodes", self.nodes.as_deref()),
            ("--topology", "topology", self.topology.as_deref()),
            ("--seed", "seed", self.seed.as_deref()),
            ("--duration", "phases.measure", duration.as_deref()),
            ("--rate", "workload.writes_per_second", self.writes_per_second()),
        ] {
            set_if_given(builder, option, key, value)?;
        }
        if let Some(path) = &self.config {
            // Consul has different settings for each preset.
            for setting in self.set.iter().filter(|setting| setting.trim_start().starts_with("node.preset")) {
                set(builder, &format!("--set {setting}"), setting)?;
            }
            apply_config(builder, path)?;
        }
        for setting in &self.set {
            set(builder, &format!("--set {setting}"), setting)?;
        }
        Ok(())
    }

    /// Adds settings that `--set` can replace.
    pub(crate) fn set_defaults(&mut self, settings: &[&str]) {
        self.set.splice(0..0, settings.iter().map(|&setting| setting.to_owned()));
    }

    /// The value of --rate without its unit.
    fn writes_per_second(&self) -> Option<&str> {
        self.rate.as_deref().map(|rate| rate.trim_end_matches("/s"))
    }
}

/// A builder whose options can name files in the current directory.
pub(crate) fn new_builder(registry: &Registry) -> ScenarioBuilder {
    let mut builder = registry.builder();
    builder.read_files(Path::new(""), read_text);
    builder
}

/// Applies a scenario file.
pub(crate) fn apply_file(builder: &mut ScenarioBuilder, path: &Path) -> Result<(), Error> {
    let name = path.display();
    let text = read_text(path).map_err(|problem| {
        let preset = presets().find(|preset| path.as_os_str() == *preset);
        let hint = preset.map(|preset| format!("; did you mean --preset {preset}?")).unwrap_or_default();
        Error::BadInput(format!("{name}: {problem}{hint}"))
    })?;
    builder.read_files(path.parent().unwrap_or(Path::new("")), read_text);
    let applied = builder.overlay(&text).map_err(|error| Error::BadInput(format!("{name}: {error}")));
    // Options name files in the current directory.
    builder.read_files(Path::new(""), read_text);
    applied
}

/// Applies the gossip settings of the file of --config.
pub(crate) fn apply_config(builder: &mut ScenarioBuilder, path: &Path) -> Result<(), Error> {
    let name = path.display();
    let text = read_text(path).map_err(|error| Error::BadInput(format!("--config {name}: {error}")))?;
    let imported = import::apply(builder, &text)
        .map_err(|error| Error::BadInput(format!("--config {name}: {error}")))?;
    if !imported.has_settings {
        let title = imported.product.title;
        output::complain(&format!("{name} has no gossip settings, so {title}'s defaults apply"));
    }
    Ok(())
}

/// Applies a setting such as `seed=3`. An error begins with `option`, the words that the user typed.
pub(crate) fn set(builder: &mut ScenarioBuilder, option: &str, setting: &str) -> Result<(), Error> {
    builder.set(setting).map_err(|error| Error::BadInput(format!("{option}: {error}")))
}

/// Sets a key to the value of an option, if the user gave this option.
pub(crate) fn set_if_given(
    builder: &mut ScenarioBuilder,
    option: &str,
    key: &str,
    value: Option<&str>,
) -> Result<(), Error> {
    value.map_or(Ok(()), |value| set(builder, &format!("{option} {value}"), &format!("{key}={value}")))
}
