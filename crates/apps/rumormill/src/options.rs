//! The options that several commands share.
//! An option has the same name and meaning in each command, because it is defined only here.
//!
//! A command flattens the groups that it can use. [`RunOptions`] joins all of them for the commands that keep results of runs.

mod lists;
mod scenario;
pub(crate) mod value_file;
pub(crate) mod values;

use std::path::PathBuf;

use clap::Args;
use rumormill_harness::{Error, Registry};
use rumormill_metrics::{Metric, Threshold};
use rumormill_node::SyncStrategy;
use rumormill_report::Detail;
use rumormill_scenario::{Matrix, RUMORMILL, Scenario, ScenarioBuilder};
use rumormill_sweep::files::Existing;

use crate::{junit::JunitOption, watch::WatchOption};
pub(crate) use scenario::{ScenarioOptions, Source, new_builder, set_if_given};
use values::count_up_to;

const SIM_HEADING: &str = "Options of the backend sim";

/// The largest value of --processes.
pub(crate) const PROCESSES_MAX: usize = 256;

/// The largest value of --threads and --jobs.
const THREADS_MAX: usize = 1024;

/// The place where the nodes run.
#[derive(Debug, Default, Args)]
pub(crate) struct BackendOptions {
    /// Backend of the nodes: local (real nodes on this machine), sim (virtual time) or fleet (many hosts)
    /// [default: local, or fleet with --hosts or --engine]
    #[arg(long, alias = "backend", value_name = "BACKEND")]
    pub(crate) on: Option<String>,
    /// The recipe of `run --program`, as a scenario names it.
    #[arg(skip)]
    pub(crate) recipe: Option<String>,
    /// Clock of real nodes: real, or stepped, which waits for the nodes
    /// [default: stepped, or real with programs, hosts or --processes] (clock)
    #[arg(long, hide_short_help = true, value_name = "real|stepped")]
    pub(crate) clock: Option<String>,
    /// With --on local, number of processes among which the nodes are divided [default: 1]
    #[arg(long, hide_short_help = true, value_name = "P", value_parser = count_up_to(PROCESSES_MAX))]
    pub(crate) processes: Option<usize>,
    /// Runs even if rumormill estimates that this machine is too slow, or has too little memory for a simulation
    #[arg(long, hide_short_help = true)]
    pub(crate) force: bool,
    /// Unit of simulation: message, or quic for single QUIC packets [default: message]
    #[arg(long, hide_short_help = true, value_name = "WHAT", help_heading = SIM_HEADING)]
    pub(crate) fidelity: Option<String>,
    /// Number of threads [default: one per 500 nodes, at most one per core. On a busy machine, one thread continues alone]
    #[arg(long, hide_short_help = true, value_name = "N", help_heading = SIM_HEADING, value_parser = count_up_to(THREADS_MAX))]
    pub(crate) threads: Option<usize>,
    #[command(flatten)]
    pub(crate) parallel: JobsOption,
}

impl BackendOptions {
    /// The first given option that only affects the simulator.
    pub(crate) const fn first_sim_option(&self) -> Option<&'static str> {
        match self {
            Self { fidelity: Some(_), .. } => Some("--fidelity"),
            Self { threads: Some(_), .. } => Some("--threads"),
            _ => None,
        }
    }
}

/// The number of simulations at the same time.
#[derive(Debug, Default, Args)]
pub(crate) struct JobsOption {
    /// Number of simulated or stepped runs at a time [default: one per core, fewer if memory is short]
    #[arg(short, long, hide_short_help = true, value_name = "N", value_parser = count_up_to(THREADS_MAX))]
    pub(crate) jobs: Option<usize>,
}

impl JobsOption {
    /// Limits all simulations of this process.
    pub(crate) fn apply(&self) {
        if let Some(jobs) = self.jobs {
            rumormill_harness::set_jobs(jobs);
        }
    }
}

/// The place of the result, and what the terminal shows.
#[derive(Debug, Default, Args)]
pub(crate) struct OutputOptions {
    /// Directory for the result [default: a new one in runs/]
    #[arg(short, long, alias = "output", value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Prints the summary as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Shows no progress
    #[arg(short, long, hide_short_help = true)]
    pub(crate) quiet: bool,
}

/// Shows the scenario instead of running it.
#[derive(Debug, Default, Args)]
pub(crate) struct PrintOption {
    /// Prints the scenario as a file and runs nothing
    #[arg(long, hide_short_help = true, conflicts_with = "json")]
    pub(crate) print: bool,
}

/// The options of the commands that measure a scenario and keep its results.
#[derive(Debug, Default, Args)]
pub(crate) struct RunOptions {
    /// Sync strategy of our node, or several to compare (node.sync)
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_parser = values::sync_strategy)]
    pub(crate) sync: Vec<SyncStrategy>,
    #[command(flatten)]
    pub(crate) source: Source,
    #[command(flatten)]
    pub(crate) scenario: ScenarioOptions,
    #[command(flatten)]
    pub(crate) backend: BackendOptions,
    /// Price of 1 GB of traffic between zones, for the monthly cost (price_per_gb)
    #[arg(long, hide_short_help = true, value_name = "PRICE", allow_negative_numbers = true)]
    pub(crate) price_per_gb: Option<String>,
    /// Runs everything R times, each time with a different seed
    /// [default: 3 for simulated or stepped runs of at most 300 nodes and 5 minutes, otherwise 1] (repetitions)
    #[arg(long, alias = "runs", value_name = "R", allow_negative_numbers = true)]
    pub(crate) repetitions: Option<String>,
    /// Fails (exit code 1) unless every row meets this threshold, such as 'detection-p99 <= 15s'; may be repeated
    ///
    /// A selector restricts it to some rows, as in 'bandwidth{variant=delta} < 2kB/s'. Thresholds are saved with the
    /// scenario, and rumormill keys metrics lists their metrics.
    #[arg(long = "threshold", value_name = "THRESHOLD")]
    pub(crate) thresholds: Vec<String>,
    #[command(flatten)]
    pub(crate) junit: JunitOption,
    #[command(flatten)]
    pub(crate) output: OutputOptions,
    /// Prints every metric after the summary
    #[arg(long)]
    pub(crate) all_metrics: bool,
    /// Replaces an existing result in the directory of --out. Your own files stay, but not your changes to its files
    #[arg(long, hide_short_help = true, conflicts_with = "resume")]
    pub(crate) overwrite: bool,
    /// Reuses the finished runs in the directory of --out, also after extending a list or raising --repetitions
    #[arg(long, hide_short_help = true, requires = "out")]
    pub(crate) resume: bool,
    #[command(flatten)]
    pub(crate) preview: PrintOption,
    #[command(flatten)]
    pub(crate) watch: WatchOption,
}

impl RunOptions {
    /// The source with all options applied. `protocols` names the protocols that the user chose.
    pub(crate) fn builder(
        &self,
        protocols: &[String],
        registry: &Registry,
    ) -> Result<ScenarioBuilder, Error> {
        self.reject_misplaced_values()?;
        let mut builder = new_builder(registry);
        self.source.apply(&mut builder)?;
        builder.compare(protocols)?;
        for (option, key, value) in [
            ("--on", "on", &self.backend.on),
            ("--fidelity", "fidelity", &self.backend.fidelity),
            ("--clock", "clock", &self.backend.clock),
            ("--price-per-gb", "price_per_gb", &self.price_per_gb),
            ("--repetitions", "repetitions", &self.repetitions),
        ] {
            set_if_given(&mut builder, option, key, value.as_deref())?;
        }
        self.scenario.apply_with_lists(&mut builder)?;
        self.apply_sync(&mut builder)?;
        for threshold in &self.thresholds {
            builder.add_threshold(threshold.trim())?;
        }
        Ok(builder)
    }

    /// Turns a list of `node.sync` values into variants, as if `--sync` had named them.
    pub(crate) fn adopt_sync_list(&mut self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        let names = builder.take_list("node.sync");
        self.sync.extend(names.iter().filter_map(|name| SyncStrategy::named(name)));
        set_if_given(builder, "--sync", "node.sync", names.first().map(String::as_str))
    }

    /// Records the compared strategies in a matrix, so that its saved scenario repeats all of them.
    pub(crate) fn save_sync_list(&self, matrix: &mut Matrix) {
        if self.sync.len() > 1 {
            matrix.restore_list("node.sync", &self.sync.iter().map(|sync| sync.name()).collect::<Vec<_>>());
        }
    }

    /// Gives the scenario the first strategy of `--sync`. Each further one becomes a variant of that scenario.
    fn apply_sync(&self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        let Some(first) = self.sync.first() else { return Ok(()) };
        if self.scenario.sets("node.sync") {
            return Err(Error::BadInput(
                "--sync and --set node.sync set the same key: use only one".to_owned(),
            ));
        }

        let protocols = builder.protocol_names();
        if !protocols.is_empty() && protocols.iter().all(|name| name != RUMORMILL) {
            return Err(Error::BadInput(format!(
                "--sync applies only to the protocol {RUMORMILL}, not to {}: leave it out",
                protocols[0]
            )));
        }
        set_if_given(builder, "--sync", "node.sync", Some(first.name()))
    }

    /// Returns an error for values that belong to another option. The errors of the scenario would not name it.
    fn reject_misplaced_values(&self) -> Result<(), Error> {
        let port = self.source.file.as_ref().and_then(|file| file.to_str()?.parse::<u16>().ok());
        if self.watch.watch.is_some()
            && let Some(port) = port
        {
            return Err(Error::BadInput(format!(
                "--watch takes its port after an equals sign: use --watch={port}"
            )));
        }
        if let Some(backends) = self.backend.on.as_ref().filter(|on| on.contains(',')) {
            return Err(Error::BadInput(format!(
                "--on takes one backend: use compare --backends {backends}"
            )));
        }
        Ok(())
    }

    /// The treatment of an earlier result.
    pub(crate) const fn existing_policy(&self) -> Existing {
        match (self.overwrite, self.resume) {
            (true, _) => Existing::Overwrite,
            (false, true) => Existing::Resume,
            (false, false) => Existing::Reject,
        }
    }

    /// The metrics that the terminal shows.
    pub(crate) const fn detail(&self) -> Detail {
        if self.all_metrics { Detail::AllMetrics } else { Detail::Summary }
    }
}

/// Parses thresholds. A relative one such as `+10%` needs `allows_change`.
pub(crate) fn thresholds(texts: &[String], allows_change: bool) -> Result<Vec<Threshold>, Error> {
    texts.iter().map(|text| Threshold::parse(text, allows_change).map_err(Error::bad_input)).collect()
}

/// The metrics that an option names.
pub(crate) fn metrics(option: &str, names: &[String]) -> Result<Vec<Metric>, Error> {
    let mut metrics = Vec::new();
    for name in names {
        let Some(metric) = Metric::find(name) else {
            return Err(Error::BadInput(format!(
                "{option} {name}: give names of metrics, such as bandwidth,detection; rumormill keys metrics lists all"
            )));
        };
        metrics.push(metric);
    }
    Ok(metrics)
}

/// Returns an error if the user gave a shared option whose value the command chooses itself.
pub(crate) fn reject_option<T>(option: &str, value: Option<T>, hint: &str) -> Result<(), Error> {
    value.map_or(Ok(()), |_| Err(Error::BadInput(format!("{option} cannot be set, because {hint}"))))
}

/// Returns an error if the scenario is an epidemic and the command needs a cluster.
pub(crate) fn reject_epidemic(scenario: &Scenario, command: &str) -> Result<(), Error> {
    if scenario.epidemic.is_none() {
        return Ok(());
    }
    let problem = format!("spread makes the scenario an epidemic, and {command} is for clusters: use run");
    Err(Error::BadInput(problem))
}
