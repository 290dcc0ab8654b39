//! The options that choose and configure a backend.

use clap::Args;

use crate::option_values::count_up_to;

const SIM_HEADING: &str = "Simulator";

/// The largest value of --processes.
const MAX_PROCESSES: usize = 256;

/// The largest value of --threads and --jobs.
const MAX_THREADS: usize = 1024;

/// Where and how the nodes run.
#[derive(Debug, Default, Args)]
pub(crate) struct BackendOptions {
    /// Backend: local (real nodes), sim or fleet [default: local]
    ///
    /// `local` runs real nodes on this machine, `sim` simulates them in virtual time, and `fleet` spreads
    /// real nodes over many hosts. --hosts and --engine imply `fleet`. `run` and `compare` default to `sim`
    /// where the `full` strategy runs on more than 300 nodes. A list such as sim,local compares backends.
    #[arg(long, alias = "backend", value_name = "BACKEND,...")]
    pub(crate) on: Option<String>,

    /// Clock for real nodes
    ///
    /// The stepped clock advances only when all nodes are idle, so a slow machine doesn't distort latencies.
    /// It is the default, except with programs, hosts or --processes. Sets `clock`.
    #[arg(long, hide_short_help = true, value_name = "real|stepped")]
    pub(crate) clock: Option<String>,
    /// Split local nodes across this many processes [default: 1]
    #[arg(long, hide_short_help = true, value_name = "P", value_parser = count_up_to(MAX_PROCESSES))]
    pub(crate) processes: Option<usize>,
    /// Run even if this machine looks too slow or too short of memory
    #[arg(long, hide_short_help = true)]
    pub(crate) force: bool,
    /// Simulate whole messages or individual QUIC packets [default: auto]
    ///
    /// `auto` uses QUIC packets where they change a figure, unless a run would take over five CPU-minutes.
    #[arg(long, hide_short_help = true, value_name = "auto|message|quic", help_heading = SIM_HEADING)]
    pub(crate) fidelity: Option<String>,
    /// Threads per simulation, at most one per core
    ///
    /// Defaults to one per 500 nodes, and falls back to a single thread on a busy machine.
    #[arg(
        long,
        hide_short_help = true,
        value_name = "N",
        help_heading = SIM_HEADING,
        value_parser = count_up_to(MAX_THREADS)
    )]
    pub(crate) threads: Option<usize>,
    #[command(flatten)]
    pub(crate) parallel: JobsOption,
}

impl BackendOptions {
    /// Returns the name of the first simulator-only option that was passed.
    pub(crate) const fn first_sim_option(&self) -> Option<&'static str> {
        match self {
            Self { fidelity: Some(_), .. } => Some("--fidelity"),
            Self { threads: Some(_), .. } => Some("--threads"),
            _ => None,
        }
    }
}

#[derive(Debug, Default, Args)]
pub(crate) struct JobsOption {
    /// Number of simulated or stepped runs to execute in parallel [default: one per core, fewer if memory is
    /// short]
    #[arg(short, long, hide_short_help = true, value_name = "N", value_parser = count_up_to(MAX_THREADS))]
    pub(crate) jobs: Option<usize>,
}

impl JobsOption {
    /// Applies the limit process-wide.
    pub(crate) fn apply(&self) {
        if let Some(jobs) = self.jobs {
            rumormill_coordinator::set_jobs(jobs);
        }
    }
}
