//! The options that describe a scenario: its source, and changes of single keys.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use humantime::format_duration;
use rumormill_harness::{Error, Registry};
use rumormill_node::SyncStrategy;
use rumormill_protocol::parse_bytes_per_second;
use rumormill_scenario::{ScenarioBuilder, presets};
use rumormill_sweep::files::{read_scenario, read_text, read_text_inside, result::SCENARIO};

use super::{lists, value_file, values::time};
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
    /// The text of the command's own scenario, which holds without a file and a preset.
    #[arg(skip)]
    pub(crate) built_in: Option<String>,
}

impl Source {
    /// Whether the user named a file or a preset.
    pub(crate) const fn is_given(&self) -> bool {
        self.file.is_some() || self.preset.is_some()
    }

    /// Applies the file, the preset or the built-in scenario.
    pub(crate) fn apply(&self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        match (&self.file, &self.preset) {
            (Some(path), _) => apply_file(builder, path),
            (None, Some(name)) => Ok(builder.apply_preset(name)?),
            (None, None) => Ok(self.built_in.as_ref().map_or(Ok(()), |text| builder.overlay(text))?),
        }
    }
}

/// Changes of single keys of a scenario. Numbers stay text, because the scenario validates them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub(crate) struct ScenarioOptions {
    /// Number of nodes, or a list such as 100,1k,10k (cluster.nodes)
    #[arg(short, long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) nodes: Option<String>,
    /// Length of the measured phase, such as 30s (phases.measure)
    #[arg(short, long, alias = "seconds", value_name = "TIME", allow_negative_numbers = true, value_parser = time)]
    pub(crate) duration: Option<Duration>,
    /// Writes per second in the whole cluster, such as 10 or the list 1,10,100.
    /// For each node that writes: 0.1/node or 1/min/node (workload.writes_per_second)
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) rate: Option<String>,
    /// Data and writes of a real application: services, heartbeats, config or blocks.
    /// Other options change it further (workload.name)
    #[arg(long, value_name = "NAME")]
    pub(crate) workload: Option<String>,
    /// Content of the values: json, random, a file with one value on each line,
    /// or a directory with one in each file (workload.values)
    #[arg(long, value_name = "json|random|FILE")]
    pub(crate) values: Option<PathBuf>,
    /// Size of each value, such as 1kB. The values of a file keep their own sizes (cluster.value_bytes, workload.write_bytes)
    #[arg(long, alias = "payload", value_name = "SIZE", allow_negative_numbers = true)]
    pub(crate) value_size: Option<String>,
    /// Size of all values that one node owns, such as 10kB. It sets the number of keys (cluster.state_bytes)
    #[arg(long, value_name = "SIZE", allow_negative_numbers = true)]
    pub(crate) state_size: Option<String>,
    /// Nodes that write, such as 1 or 10% [default: all] (workload.writers)
    #[arg(long, value_name = "N|PERCENT", allow_negative_numbers = true)]
    pub(crate) writers: Option<String>,
    /// Built-in zones or regions and their latencies (topology)
    #[arg(long, value_name = "NAME")]
    pub(crate) topology: Option<String>,
    /// Seed of the random numbers (seed)
    #[arg(long, value_name = "S", allow_negative_numbers = true)]
    pub(crate) seed: Option<String>,
    /// Sets any key of the scenario, such as network.loss=1%, or a list such as network.loss=0,1%,5%;
    /// may be repeated. rumormill keys lists them
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
}

impl ScenarioOptions {
    /// Like [`apply_with_lists`](Self::apply_with_lists), for a command that has only one scenario.
    pub(crate) fn apply(&self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        self.apply_with_lists(builder)?;
        let named = self
            .named_options()
            .into_iter()
            .filter_map(|named| Some(format!("{} {}", named.option, named.value?)));
        match named
            .chain(self.set.iter().map(|setting| format!("--set {setting}")))
            .find(|option| lists::items(option).len() > 1)
        {
            Some(option) => Err(Error::BadInput(format!(
                "{option}: only run, compare and load take a list: give one value"
            ))),
            None => Ok(()),
        }
    }

    /// Applies first the workload and the named options, then `--set` in the given order.
    pub(crate) fn apply_with_lists(&self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        if let Some(rate) = self.rate.as_deref().filter(|rate| parse_bytes_per_second(rate).is_ok()) {
            return Err(Error::BadInput(format!(
                "--rate {rate}: give writes per second, or limit the bandwidth with --set network.rate={rate}"
            )));
        }
        set_if_given(builder, "--workload", "workload.name", self.workload.as_deref())?;
        // A named workload replaces the earlier one, so it comes before everything that changes it.
        let (workloads, settings): (Vec<_>, Vec<_>) =
            self.set.iter().partition(|setting| has_key(setting, "workload.name"));
        for setting in workloads {
            set(builder, &format!("--set {setting}"), setting)?;
        }
        self.apply_values(builder)?;
        for NamedOption { option, key, value } in self.named_options() {
            match value {
                // One list is enough, because writes then have the size of the other values.
                Some(sizes) if key == "workload.write_bytes" && lists::items(&sizes).len() > 1 => {
                    builder.remove(key);
                }
                Some(value) => {
                    set_value_or_list(builder, &format!("{option} {value}"), &format!("{key}={value}"))?;
                }
                None => {}
            }
        }
        for setting in settings {
            set_value_or_list(builder, &format!("--set {setting}"), setting)?;
        }
        for warning in builder.warnings() {
            output::print_notes(&format!("Warning: {warning}\n"));
        }
        Ok(())
    }

    /// Whether `--set` gives this key a value.
    pub(crate) fn sets(&self, key: &str) -> bool {
        self.set.iter().any(|setting| has_key(setting, key))
    }

    /// The path of `--values`, unless the option names a kind of values.
    fn values_path(&self) -> Option<&Path> {
        self.values.as_deref().filter(|path| !["json", "random"].map(Some).contains(&path.to_str()))
    }

    fn apply_values(&self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        let Some(path) = self.values_path() else {
            let kind = self.values.as_deref().and_then(Path::to_str);
            return set_if_given(builder, "--values", "workload.values", kind);
        };
        if self.value_size.is_some() {
            let problem = "--value-size cannot be set, because the values of a file keep their own sizes: \
                use --state-size for the data of a node";
            return Err(Error::BadInput(problem.to_owned()));
        }
        let applied = builder.set_values(value_file::read(path)?);
        applied.map_err(|error| Error::BadInput(format!("--values {}: {error}", path.display())))
    }

    /// Adds settings that `--set` can replace.
    pub(crate) fn set_defaults(&mut self, settings: &[&str]) {
        self.set.splice(0..0, settings.iter().map(|&setting| setting.to_owned()));
    }

    /// Whether the user gave none of these options.
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn named_options(&self) -> [NamedOption; 9] {
        let duration = self.duration.map(|duration| format_duration(duration).to_string());
        [
            NamedOption { option: "--nodes", key: "cluster.nodes", value: self.nodes.clone() },
            NamedOption { option: "--topology", key: "topology", value: self.topology.clone() },
            NamedOption { option: "--seed", key: "seed", value: self.seed.clone() },
            NamedOption { option: "--duration", key: "phases.measure", value: duration },
            NamedOption { option: "--rate", key: "workload.writes_per_second", value: self.rate.clone() },
            NamedOption {
                option: "--value-size",
                key: "cluster.value_bytes",
                value: self.value_size.clone(),
            },
            NamedOption {
                option: "--value-size",
                key: "workload.write_bytes",
                value: self.value_size.clone(),
            },
            NamedOption {
                option: "--state-size",
                key: "cluster.state_bytes",
                value: self.state_size.clone(),
            },
            NamedOption { option: "--writers", key: "workload.writers", value: self.writers.clone() },
        ]
    }
}

/// Whether a setting such as `seed=3` has this key.
fn has_key(setting: &str, key: &str) -> bool {
    setting.split_once('=').is_some_and(|(name, _)| name.trim() == key)
}

/// An option that sets one key of the scenario.
struct NamedOption {
    option: &'static str,
    key: &'static str,
    value: Option<String>,
}

/// A builder whose options can name files in the current directory.
pub(crate) fn new_builder(registry: &Registry) -> ScenarioBuilder {
    let mut builder = registry.builder();
    builder.read_files(Path::new(""), |_, name| read_text(Path::new(name)));
    builder
}

/// Applies a scenario file.
fn apply_file(builder: &mut ScenarioBuilder, path: &Path) -> Result<(), Error> {
    let name = path.display();
    if let Some(hint) = hint_for_other_file(path) {
        return Err(Error::BadInput(format!("{name} is not a scenario file, which is TOML: {hint}")));
    }
    let directory = path.parent().unwrap_or(Path::new(""));
    let text = read_scenario(path).map_err(|problem| {
        Error::BadInput(format!("{name}: {problem}; {}", hint_for_unreadable_file(path, builder)))
    })?;
    builder.read_files(directory, read_text_inside);
    let applied = builder.overlay(&text).map_err(|error| Error::BadInput(format!("{name}: {error}")));
    // Options name files in the current directory.
    builder.read_files(Path::new(""), |_, name| read_text(Path::new(name)));
    applied
}

/// The advice if the name of a file shows that it has no scenario.
fn hint_for_other_file(path: &Path) -> Option<String> {
    let scenario = path.with_file_name(SCENARIO);
    match path.extension()?.to_str()? {
        "html" | "json" | "csv" | "md" if scenario.exists() => Some(format!("give {}", scenario.display())),
        "html" | "csv" | "md" | "json" | "yaml" | "yml" | "js" | "py" | "lua" | "sh" => {
            Some("rumormill run --print shows one".to_owned())
        }
        _ => None,
    }
}

/// The advice if a scenario file cannot be read. Its name is often the value of an option.
fn hint_for_unreadable_file(path: &Path, builder: &ScenarioBuilder) -> String {
    let word = path.to_string_lossy();
    let option = if path.join(SCENARIO).exists() {
        return format!("give {}", path.join(SCENARIO).display());
    } else if presets().any(|preset| preset == word) {
        "--preset"
    } else if word.contains('=') {
        "--set"
    } else if word.split(',').all(|name| SyncStrategy::named(name).is_some()) {
        "--sync"
    } else if word.parse::<u32>().is_ok() {
        "--nodes"
    } else if path.extension().is_none() && builder.protocols().find(&word).is_ok() {
        "--protocol"
    } else if word.split(',').all(|name| !name.contains('.') && builder.protocols().find(name).is_ok()) {
        "compare --protocols"
    } else {
        return "give a scenario file, or one of rumormill run --list with --preset".to_owned();
    };
    format!("did you mean {option} {word}?")
}

/// Like [`set`], but commas make a list.
fn set_value_or_list(builder: &mut ScenarioBuilder, option: &str, setting: &str) -> Result<(), Error> {
    let (key, value) = setting.split_once('=').unwrap_or_default();
    let items = lists::items(value);
    let applied = if items.len() > 1 {
        lists::set(builder, option, key.trim(), &items)
    } else {
        set(builder, option, setting)
    };
    applied.map_err(|error| {
        let is_valid = |text: &str| builder.clone().set(&format!("{key}={text}")).is_ok();
        let numbers = items.iter().filter(|item| item.parse::<f64>().is_ok() && !is_valid(item));
        let mut with_units =
            numbers.flat_map(|number| ["ms", "s", "mbit"].map(|unit| format!("{number}{unit}")));
        match with_units.find(|text| is_valid(text)) {
            Some(example) => Error::BadInput(format!("{error}; add a unit, as in {example}")),
            None => error,
        }
    })
}

/// Applies a setting such as `seed=3`. An error begins with `option`, the words that the user typed.
pub(crate) fn set(builder: &mut ScenarioBuilder, option: &str, setting: &str) -> Result<(), Error> {
    tracing::debug!(option, setting, "sets a key of the scenario");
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
