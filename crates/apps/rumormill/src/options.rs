//! Options shared between commands, defined once so that they mean the same everywhere.
//!
//! Each command flattens the groups it supports. [`RunOptions`] combines all of them for `run`, `compare` and
//! `load`.

mod lists;
mod scenario;
mod source;

use std::path::PathBuf;

use crate::{backends::options::BackendOptions, junit::JunitOption, option_values, watch::WatchOption};
use clap::Args;
use rumormill_coordinator::Registry;
use rumormill_node::SyncStrategy;
use rumormill_protocol::Error;
use rumormill_results::{Metric, Threshold};
use rumormill_scenario::ScenarioBuilder;
use rumormill_sweep::files::OverwritePolicy;
pub(crate) use source::{Source, new_builder};

pub(crate) use scenario::{ScenarioOptions, set_if_given};

/// Where the result is saved and what is printed.
#[derive(Debug, Default, Args)]
pub(crate) struct OutputOptions {
    /// Output directory [default: a new one in runs/]
    #[arg(short, long, alias = "output", value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Print the summary as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Don't show progress
    #[arg(short, long, hide_short_help = true)]
    pub(crate) quiet: bool,
}

#[derive(Debug, Default, Args)]
pub(crate) struct PrintOption {
    /// Print the scenario as TOML and exit
    #[arg(long, hide_short_help = true, conflicts_with = "json")]
    pub(crate) print: bool,
}

/// The options shared by `run`, `compare` and `load`.
#[derive(Debug, Default, Args)]
pub(crate) struct RunOptions {
    /// Sync strategies to run, such as full,digest,delta
    ///
    /// `run` defaults to delta. Only applies to the `rumormill` protocol. Sets `node.sync`.
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_parser = option_values::sync_strategy)]
    pub(crate) sync: Vec<SyncStrategy>,
    #[command(flatten)]
    pub(crate) source: Source,
    #[command(flatten)]
    pub(crate) scenario: ScenarioOptions,
    #[command(flatten)]
    pub(crate) backend: BackendOptions,
    /// Repeat each run with R different seeds
    ///
    /// Defaults to 3 for simulated or stepped runs of up to 300 nodes and 5 minutes, and to 1 otherwise. Sets
    /// `repetitions`.
    #[arg(long, visible_alias = "runs", value_name = "R", allow_negative_numbers = true)]
    pub(crate) repetitions: Option<String>,
    /// Fail unless this holds, such as 'detection-p99 <= 15s'
    ///
    /// Exits with code 1 if any row misses the threshold. To check only some rows, add a selector, as in
    /// 'bandwidth{variant=delta} < 2kB/s'. Any threshold also requires undelivered, diverged and lost-keys to be zero,
    /// unless they have their own. Thresholds may be repeated and are saved with the scenario. See
    /// `rumormill keys metrics` for the metric names.
    #[arg(long = "threshold", value_name = "THRESHOLD")]
    pub(crate) thresholds: Vec<String>,
    #[command(flatten)]
    pub(crate) junit: JunitOption,
    #[command(flatten)]
    pub(crate) output: OutputOptions,
    /// Print every metric after the summary
    #[arg(long, hide_short_help = true)]
    pub(crate) all_metrics: bool,
    /// Replace an existing result in --out
    ///
    /// Unrelated files are preserved, but edits to the result's own files are lost.
    #[arg(long, hide_short_help = true, conflicts_with = "resume")]
    pub(crate) overwrite: bool,
    /// Reuse the finished runs in --out, even after extending a sweep or raising --repetitions
    #[arg(long, hide_short_help = true, requires = "out")]
    pub(crate) resume: bool,
    /// Show what would run and what it needs, and start nothing
    ///
    /// Prints the conditions, the number of runs, and the memory, file descriptors, ports and cores that the
    /// largest run needs. With -v, also prints the commands that would launch the agents on other hosts. Exits
    /// with code 2 if the input is invalid or a run doesn't fit on this machine.
    #[arg(long, conflicts_with_all = ["json", "print"])]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) preview: PrintOption,
    #[command(flatten)]
    pub(crate) watch: WatchOption,
}

impl RunOptions {
    /// Loads the scenario and applies all options to it. `protocols` and `on` override those of the scenario.
    pub(crate) fn builder(
        &self,
        protocols: &[String],
        on: Option<&str>,
        registry: &Registry,
    ) -> Result<ScenarioBuilder, Error> {
        self.reject_misplaced_values()?;

        let mut builder = new_builder(registry);
        self.source.apply(&mut builder)?;
        match &Vec::from_iter(protocols.iter().map(String::as_str))[..] {
            [] => {}
            [only] => builder.set_value("protocol", (*only).into())?,
            several => builder.set_axis("protocol", several)?,
        }

        for (option, key, value) in [
            ("--on", "on", on),
            ("--fidelity", "fidelity", self.backend.fidelity.as_deref()),
            ("--clock", "clock", self.backend.clock.as_deref()),
            ("--repetitions", "repetitions", self.repetitions.as_deref()),
        ] {
            if let Some(value) = value {
                scenario::set_value_or_list(
                    &mut builder,
                    &format!("{option} {value}"),
                    &format!("{key}={value}"),
                )?;
            }
        }

        self.scenario.apply_with_lists(&mut builder)?;
        self.scenario.apply_sync(&mut builder, &self.sync)?;
        for threshold in &self.thresholds {
            builder.add_threshold(threshold.trim())?;
        }
        Ok(builder)
    }

    /// Whether an option sets the number of runs.
    pub(crate) fn sets_repetitions(&self) -> bool {
        self.repetitions.is_some()
            || self.scenario.set.iter().any(|setting| setting.starts_with("repetitions"))
    }

    /// Catches values that were meant for another option, which scenario validation couldn't point to.
    fn reject_misplaced_values(&self) -> Result<(), Error> {
        let port = self.source.file.as_ref().and_then(|file| file.to_str()?.parse::<u16>().ok());
        if self.watch.watch.is_some()
            && let Some(port) = port
        {
            return Err(Error::input("`--watch` requires an equals sign before its port")
                .hint(format!("use `--watch={port}`")));
        }

        Ok(())
    }

    /// What to do if the output directory already contains a result.
    pub(crate) const fn existing_policy(&self) -> OverwritePolicy {
        match (self.overwrite, self.resume) {
            (true, _) => OverwritePolicy::Overwrite,
            (false, true) => OverwritePolicy::Resume,
            (false, false) => OverwritePolicy::Reject,
        }
    }
}

/// Parses thresholds. A relative one such as `+10%` needs `allows_change`.
pub(crate) fn thresholds(texts: &[String], allows_change: bool) -> Result<Vec<Threshold>, Error> {
    texts.iter().map(|text| Threshold::parse(text, allows_change)).collect()
}

/// Looks up the metric names passed to `option`.
pub(crate) fn metrics(option: &str, names: &[String]) -> Result<Vec<Metric>, Error> {
    let mut metrics = Vec::new();
    for name in names {
        let Some(metric) = Metric::find(name.trim()) else {
            return Err(Error::input(format!("unknown metric `{name}` for `{option}`"))
                .hint("expected a name such as `bandwidth`; `rumormill keys metrics` lists them"));
        };
        metrics.push(metric);
    }
    Ok(metrics)
}

/// Rejects a shared option that the command doesn't support, if it was passed.
pub(crate) fn reject_option<T>(option: &str, value: Option<T>, hint: &str) -> Result<(), Error> {
    value.map_or(Ok(()), |_| Err(Error::input(format!("this command doesn't support `{option}`")).hint(hint)))
}
