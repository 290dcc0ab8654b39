//! The command `tune`: settings that keep the limits and cost little, found in virtual time.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use rumormill_harness::{Error, Registry};
use rumormill_scenario::ScenarioBuilder;
use rumormill_sweep::SweepProgress;
use rumormill_tune::Tune;

use crate::{
    exit_code::{DONE, LIMIT_BROKEN},
    monitor::Monitor,
    options::{apply_config, apply_file, set},
    sweep::COMMIT,
    terminal::output,
};

/// The key of `--stress` for nodes that stop for a while, each of them once an hour.
const PAUSE: &str = "pause";

/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(30);

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill tune --protocol consul --nodes 900 --detect-within 20s --stress loss=2%,pause=3s
  rumormill tune --config /etc/consul.d/consul.hcl --nodes 900 --detect-within 20s
  rumormill tune incident.toml --detect-within 60s --false-deaths-per-incident 0.1
  rumormill tune zone-fails.toml --protocol redis

If the scenario has a fault that happens once, tune finds the shortest suspicion that prevents false deaths. The slowest detection
then keeps --detect-within. The directories now and proposed have the results with the current and the proposed settings.
For Redis and Valkey, tune compares three values of cluster-node-timeout.

Exit codes: 0 settings found, 1 no settings keep the limits, 2 bad input, 3 interrupted.";

#[derive(Debug, Args)]
pub(crate) struct TuneArgs {
    /// Scenario file. Without it, the options describe the cluster
    #[arg(value_name = "SCENARIO.toml")]
    file: Option<PathBuf>,
    /// Product, such as consul, swarm, loki or redis, or the protocol memberlist [default: consul]
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    /// Start from the gossip settings of a file: the product's configuration, its command line, or its environment variables
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Number of nodes of the cluster [default: 100]
    #[arg(long, value_name = "N")]
    nodes: Option<String>,
    /// Limit for the time until all nodes know of a dead node (p99), or until all slots of Redis are served again
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    detect_within: Option<Duration>,
    /// Limit for the number of live nodes that are declared dead per hour, in the whole cluster [default: 1]
    #[arg(long, value_name = "N")]
    false_deaths_per_hour: Option<f64>,
    /// The same for each run of the scenario. Replaces the limit per hour if a fault happens once [default: 0.1]
    #[arg(long, value_name = "N", conflicts_with = "false_deaths_per_hour")]
    false_deaths_per_incident: Option<f64>,
    /// Three built-in zones a, b and c: three-zones or three-regions
    #[arg(long, value_name = "NAME")]
    topology: Option<String>,
    /// Conditions of the network, as keys of [network], such as loss=5%. With pause=5s, each node also stops for 5 s once an hour
    #[arg(long, value_name = "KEY=VALUE,...", value_delimiter = ',')]
    stress: Vec<String>,
    /// Seed of the random numbers
    #[arg(long, value_name = "S")]
    seed: Option<String>,
    /// Directory for the report [default: runs/TIME-tune]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Shows no progress
    #[arg(long)]
    quiet: bool,
}

/// Searches, prints the recommendation, and returns the exit code.
pub(crate) fn run(args: &TuneArgs, registry: &Registry) -> Result<u8, Error> {
    let tune = Tune {
        registry,
        pause: pause(args)?,
        builder: builder(args, registry)?,
        detect_within: args.detect_within,
        false_deaths_per_hour: args.false_deaths_per_hour,
        false_deaths_per_incident: args.false_deaths_per_incident,
        out: args.out.as_deref(),
        commit: COMMIT,
    };
    let mut monitor = Monitor::open(args.quiet)?;
    let recommendation = tune.run(&mut monitor)?;
    monitor.clear();
    // The terminal shows the answer even if its files cannot be saved.
    output::print(&recommendation.text)?;
    let page = recommendation.save()?;
    output::print(&format!("\nReport with other settings: {}\n", page.display()))?;
    Ok(if recommendation.keeps_limits { DONE } else { LIMIT_BROKEN })
}

/// The duration of the pauses in `--stress`.
fn pause(args: &TuneArgs) -> Result<Option<Duration>, Error> {
    for condition in &args.stress {
        let Some((PAUSE, value)) = condition.split_once('=') else { continue };
        let problem = match humantime::parse_duration(value) {
            Ok(pause) if pause <= PAUSE_MAX => return Ok(Some(pause).filter(|pause| !pause.is_zero())),
            Ok(_) => format!("give at most {}s", PAUSE_MAX.as_secs()),
            Err(error) => format!("{error}; pause takes a time such as 2s"),
        };
        return Err(Error::BadInput(format!("--stress {condition}: {problem}")));
    }
    Ok(None)
}

/// The scenario with the current settings.
fn builder(args: &TuneArgs, registry: &Registry) -> Result<ScenarioBuilder, Error> {
    let mut builder = registry.builder();
    match &args.file {
        Some(path) => apply_file(&mut builder, path)?,
        None => builder.set("protocol=consul")?,
    }
    builder.set("on=sim")?;
    for (option, key, value) in [
        ("--protocol", "protocol", &args.protocol),
        ("--nodes", "cluster.nodes", &args.nodes),
        ("--topology", "topology", &args.topology),
        ("--seed", "seed", &args.seed),
    ] {
        if let Some(value) = value {
            set(&mut builder, &format!("{option} {value}"), &format!("{key}={value}"))?;
        }
    }
    if let Some(path) = &args.config {
        apply_config(&mut builder, path)?;
    }
    for condition in &args.stress {
        let option = format!("--stress {condition}");
        let Some((key, value)) = condition.split_once('=') else {
            let problem = format!("{option} is not of the form key=value, such as loss=5%");
            return Err(Error::BadInput(problem));
        };
        if key != PAUSE {
            set(&mut builder, &option, &format!("network.{key}={}", without_percent(value)))?;
        }
    }
    Ok(builder)
}

/// Turns a percentage such as `5%` into a share.
fn without_percent(value: &str) -> String {
    let percent = value.strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok());
    percent.map_or_else(|| value.to_owned(), |percent| (percent / 100.0).to_string())
}
