//! The options of the commands that measure, and the scenario that they describe.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{ArgAction, Args, value_parser};
use humantime::format_duration;
use rumormill_harness::{Error, Registry};
use rumormill_metrics::{Limit, Metric};
use rumormill_report::Detail;
use rumormill_scenario::{Matrix, Scenario, ScenarioBuilder, import, presets};
use rumormill_sweep::files::{Existing, read_text};

use crate::{terminal::output, watch::WatchOption};

/// The source of a scenario. Options then change single keys.
#[derive(Debug, Default, PartialEq, Eq, Args)]
#[group(multiple = false)]
pub(crate) struct Source {
    /// Scenario file
    #[arg(value_name = "SCENARIO.toml")]
    pub(crate) file: Option<PathBuf>,
    /// Built-in scenario, such as idle, writes, crash or join
    #[arg(long, value_name = "NAME")]
    pub(crate) preset: Option<String>,
}

/// Options of all commands that measure. Numbers stay text, because the scenario validates them.
#[derive(Debug, Default, Args)]
pub(crate) struct Common {
    /// Number of nodes (cluster.nodes)
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) nodes: Option<String>,
    /// Backend of the nodes: local (real nodes on this machine), sim (virtual time) or fleet (many hosts) [default: local]
    #[arg(long, value_name = "BACKEND")]
    pub(crate) on: Option<String>,
    /// With --on local, number of processes among which the nodes are divided [default: 1]
    #[arg(long, hide_short_help = true, value_name = "P", value_parser = value_parser!(u16).range(1..=PROCESSES_MAX))]
    pub(crate) processes: Option<u16>,
    /// Unit of simulation: message, or quic for single QUIC packets [default: message]
    #[arg(long, hide_short_help = true, value_name = "WHAT", help_heading = OF_SIM)]
    pub(crate) fidelity: Option<String>,
    /// Encryption with --fidelity quic: null (a stand-in of the same size) or real (TLS) [default: null]
    #[arg(long, hide_short_help = true, value_name = "HOW", help_heading = OF_SIM)]
    pub(crate) crypto: Option<String>,
    /// Number of threads [default: one per 500 nodes, at most one per core. On a busy machine, one thread continues alone]
    #[arg(long, hide_short_help = true, value_name = "N", help_heading = OF_SIM, value_parser = value_parser!(u16).range(1..=SHARDS_MAX))]
    pub(crate) shards: Option<u16>,
    /// Built-in regions and their latencies, such as aws-6 or ethereum. `rumormill keys topology` lists them (topology)
    #[arg(long, value_name = "NAME")]
    pub(crate) topology: Option<String>,
    /// Price of 1 GB of traffic between zones, for the monthly cost (price_per_gb)
    #[arg(long, hide_short_help = true, value_name = "PRICE", allow_negative_numbers = true)]
    pub(crate) price_per_gb: Option<String>,
    /// Length of the measured phase in seconds (phases.measure)
    #[arg(long, value_name = "S", allow_negative_numbers = true)]
    pub(crate) seconds: Option<String>,
    /// Seed of the random numbers (seed)
    #[arg(long, value_name = "S", allow_negative_numbers = true)]
    pub(crate) seed: Option<String>,
    /// Runs everything R times, each time with a different seed (repetitions)
    #[arg(long, value_name = "R", allow_negative_numbers = true)]
    pub(crate) repetitions: Option<String>,
    /// Number of simulated variants and runs at the same time, one thread each [default: one per core, fewer if memory is short]
    #[arg(long, hide_short_help = true, value_name = "N", help_heading = OF_SIM, value_parser = value_parser!(u16).range(1..=SHARDS_MAX))]
    pub(crate) jobs: Option<u16>,
    /// Configuration file of Consul, Serf, Nomad, Redis or Valkey, such as agent.hcl. Its gossip settings apply, and --set replaces them
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Sets any key of the scenario, such as node.partners=12; may be repeated
    #[arg(long, value_name = "KEY=VALUE", action = ArgAction::Append)]
    pub(crate) set: Vec<String>,
    /// Ends with exit code 1 unless the result keeps this limit, such as 'detection-p99 <= 15s'; may be repeated
    #[arg(long, value_name = "LIMIT", action = ArgAction::Append)]
    pub(crate) require: Vec<String>,
    /// Directory for the result [default: runs/TIME-SCENARIO]
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Shows all metrics instead of the main ones
    #[arg(long)]
    pub(crate) full: bool,
    /// Replaces an existing result in the directory of --out. Your own files stay, but not your changes to its files
    #[arg(long, hide_short_help = true, conflicts_with = "resume")]
    pub(crate) overwrite: bool,
    /// Continues an interrupted series of runs in the directory of --out
    #[arg(long, hide_short_help = true, requires = "out")]
    pub(crate) resume: bool,
    /// Runs even if rumormill estimates that this machine is too slow, or has too little memory for a simulation
    #[arg(long, hide_short_help = true)]
    pub(crate) force: bool,
    /// Prints only the result, as JSON
    #[arg(long, hide_short_help = true)]
    pub(crate) json: bool,
    /// Shows no progress
    #[arg(long, hide_short_help = true)]
    pub(crate) quiet: bool,
    #[command(flatten)]
    pub(crate) watch: WatchOption,
}

const OF_SIM: &str = "Options of the backend sim";

/// The largest value of --processes.
pub(crate) const PROCESSES_MAX: i64 = 256;

/// The largest value of --shards.
const SHARDS_MAX: i64 = 1024;

impl Common {
    /// The treatment of an earlier result.
    pub(crate) const fn existing(&self) -> Existing {
        match (self.overwrite, self.resume) {
            (true, _) => Existing::Overwrite,
            (false, true) => Existing::Resume,
            (false, false) => Existing::Refuse,
        }
    }

    /// The metrics that the terminal shows.
    pub(crate) const fn detail(&self) -> Detail {
        if self.full { Detail::Full } else { Detail::Main }
    }

    /// The first given option that only affects the simulator.
    pub(crate) const fn option_of_sim(&self) -> Option<&'static str> {
        match self {
            Self { fidelity: Some(_), .. } => Some("--fidelity"),
            Self { crypto: Some(_), .. } => Some("--crypto"),
            Self { shards: Some(_), .. } => Some("--shards"),
            Self { jobs: Some(_), .. } => Some("--jobs"),
            _ => None,
        }
    }
}

/// Parses the limits of --require. Relative limits such as +10% are only valid if two results are compared.
pub(crate) fn limits(asked: &[String], compares: bool) -> Result<Vec<Limit>, Error> {
    let mut limits = Vec::new();
    for text in asked {
        let limit = Limit::parse(text, compares);
        limits.push(limit.map_err(|problem| Error::BadInput(format!("--require \"{text}\" {problem}")))?);
    }
    Ok(limits)
}

/// The metrics that an option names.
pub(crate) fn metrics(option: &str, names: &[String]) -> Result<Vec<Metric>, Error> {
    let mut metrics = Vec::new();
    for name in names {
        let unknown = || {
            Error::BadInput(format!("{option} {name}: give names of metrics, such as bandwidth,detection"))
        };
        metrics.push(Metric::find(name).ok_or_else(unknown)?);
    }
    Ok(metrics)
}

/// Returns the scenarios of a source with all options applied. `compared` names the protocols if several are
/// compared.
pub(crate) fn series(
    source: &Source,
    common: &Common,
    compared: &[String],
    registry: &Registry,
) -> Result<Matrix, Error> {
    let mut builder = registry.builder();
    builder.read_files(Path::new(""), read_text);
    match (&source.file, &source.preset) {
        (Some(path), _) => overlay(&mut builder, path)
            .map_err(|problem| Error::BadInput(format!("{}: {problem}", path.display())))?,
        (None, Some(name)) => builder.lay_preset(name)?,
        (None, None) => {
            return Err(Error::BadInput("either SCENARIO.toml, --preset or --list is missing".into()));
        }
    }
    builder.compare(compared)?;
    lay_options(&mut builder, common)?;
    Ok(builder.series()?)
}

/// Applies a scenario file.
pub(crate) fn overlay(builder: &mut ScenarioBuilder, path: &Path) -> Result<(), String> {
    let text = read_text(path).map_err(|problem| {
        let preset = presets().find(|name| path.as_os_str() == *name);
        let meant = preset.map(|name| format!("; did you mean --preset {name}?")).unwrap_or_default();
        problem + &meant
    })?;
    builder.read_files(path.parent().unwrap_or(Path::new("")), read_text);
    let laid = builder.overlay(&text).map_err(|error| error.to_string());
    // Options name files in the current directory.
    builder.read_files(Path::new(""), read_text);
    laid
}

/// Applies the options to a scenario: first the named ones, then the configuration file, then `--set` in the given order.
fn lay_options(builder: &mut ScenarioBuilder, common: &Common) -> Result<(), Error> {
    for (option, key, value) in [
        ("--on", "on", &common.on),
        ("--fidelity", "fidelity", &common.fidelity),
        ("--crypto", "crypto", &common.crypto),
        ("--nodes", "cluster.nodes", &common.nodes),
        ("--topology", "topology", &common.topology),
        ("--price-per-gb", "price_per_gb", &common.price_per_gb),
        ("--seed", "seed", &common.seed),
        ("--repetitions", "repetitions", &common.repetitions),
    ] {
        if let Some(value) = value {
            set(builder, &format!("{option} {value}"), &format!("{key}={value}"))?;
        }
    }
    if let Some(text) = &common.seconds {
        let option = format!("--seconds {text}");
        let Some(measure) = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok())
        else {
            return Err(Error::BadInput(format!("{option}: give a number of seconds, such as 30")));
        };
        set(builder, &option, &format!("phases.measure={}", format_duration(measure)))?;
    }
    if let Some(path) = &common.config {
        // Consul has different settings for each preset.
        for setting in common.set.iter().filter(|setting| setting.trim_start().starts_with("node.preset")) {
            set(builder, &format!("--set {setting}"), setting)?;
        }
        apply_config(builder, path)?;
    }
    for setting in &common.set {
        set(builder, &format!("--set {setting}"), setting)?;
    }
    Ok(())
}

/// Applies the gossip settings of the file of --config.
pub(crate) fn apply_config(builder: &mut ScenarioBuilder, path: &Path) -> Result<(), Error> {
    let path_text = path.display();
    let of_file = |problem: String| Error::BadInput(format!("--config {path_text}: {problem}"));
    let text = read_text(path).map_err(of_file)?;
    let imported = import::apply(builder, &text).map_err(|error| of_file(error.to_string()))?;
    if !imported.has_settings {
        let title = imported.product.title;
        output::complain(&format!("{path_text} has no gossip settings, so {title}'s defaults apply"));
    }
    Ok(())
}

pub(crate) fn set(builder: &mut ScenarioBuilder, option: &str, setting: &str) -> Result<(), Error> {
    builder.set(setting).map_err(|error| Error::BadInput(format!("{option}: {error}")))
}

/// Returns an error if the scenario is an epidemic and the command needs a cluster.
pub(crate) fn refuse_epidemic(scenario: &Scenario, command: &str) -> Result<(), Error> {
    if scenario.epidemic.is_none() {
        return Ok(());
    }
    let problem = format!("spread makes the scenario an epidemic, and {command} is for clusters: use run");
    Err(Error::BadInput(problem))
}
