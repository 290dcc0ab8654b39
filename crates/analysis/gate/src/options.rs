//! The options of a comparison of two versions.

use std::{path::PathBuf, process::ExitStatus, time::Duration};

use rumormill_harness::{Error, Interrupted, Registry};
use rumormill_metrics::{Limit, Metric};

/// The default of `--budget` for real programs and nodes.
const DEFAULT_BUDGET: Duration = Duration::from_secs(7 * 60);

/// The default of `--budget` in virtual time, and with `--hunt`.
const SIMULATED_BUDGET: Duration = Duration::from_secs(50);
const HUNT_BUDGET: Duration = Duration::from_secs(5 * 60);

/// The name of the simulator on the command line of a version.
const SIM: &str = "sim";

/// A request to compare two versions of a program.
pub struct Gate {
    /// The recipes or executables of the old and the new version. With `base`, only the new one. With `library`, none.
    pub programs: Vec<PathBuf>,
    /// The command that starts a library as all nodes. It runs in the directories of both versions, in virtual time.
    pub library: Option<String>,
    /// The commit of the old version. The new version is then the working tree.
    pub base: Option<String>,
    /// The shell command that builds a version in the current directory. It can be empty.
    pub build: String,
    /// The protocol of the nodes, if the versions are executables. `None` means the one that the program adds itself.
    pub protocol: Option<String>,
    /// The scenario file. It replaces `preset`.
    pub scenario: Option<PathBuf>,
    /// The name of a built-in scenario.
    pub preset: String,
    /// The number of nodes. It stays a text, because the versions validate it.
    pub nodes: Option<String>,
    /// The name of the backend, if the versions are executables.
    pub on: Option<String>,
    /// Settings of the scenario, such as `network.loss=0.01`.
    pub set: Vec<String>,
    /// Limits for the values of metrics, or for their growth.
    pub limits: Vec<Limit>,
    /// The metrics that count. Empty means the usual ones.
    pub only: Vec<Metric>,
    /// Whether to test both versions with many faults of one node as well.
    pub hunt: bool,
    /// The longest duration of all runs. `None` means 7 minutes, 50 s in virtual time, and 5 minutes with `hunt`.
    pub within: Option<Duration>,
    /// An empty directory for the results. `None` means a new one under `runs/`.
    pub out: Option<PathBuf>,
    /// The protocols that every executable has.
    pub built_in: Registry,
    /// Tells from the status of a version whether its run failed after the start. A full disk can be the reason then.
    pub has_failed: fn(ExitStatus) -> bool,
    /// Tells whether the user wants to end the comparison.
    pub interrupted: Interrupted,
}

impl Gate {
    /// Returns an error if the options contradict each other.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let problem = if self.limits.iter().filter_map(Limit::allowed_growth).any(|allowed| allowed < 0.0) {
            "--require: gate cannot demand an improvement: use diff"
        } else if self.value_limits().any(Limit::is_change) {
            "--require: gate takes no lower limit for a change: use diff"
        } else if self.hunt && !self.is_simulated() {
            "--hunt compares simulated nodes: add --on sim"
        } else {
            return Ok(());
        };
        Err(Error::BadInput(problem.to_owned()))
    }

    /// The limits that are not about growth, such as `detection <= 15s`.
    pub(crate) fn value_limits(&self) -> impl Iterator<Item = &Limit> {
        self.limits.iter().filter(|limit| limit.allowed_growth().is_none())
    }

    /// The name of the backend. `None` means the default of the scenario.
    pub(crate) fn backend(&self) -> Option<&str> {
        if self.library.is_some() { Some(SIM) } else { self.on.as_deref() }
    }

    /// Whether the versions run in virtual time.
    pub(crate) fn is_simulated(&self) -> bool {
        self.backend() == Some(SIM)
    }

    /// The longest duration of all runs.
    pub(crate) fn duration_max(&self) -> Duration {
        let usual = match self.is_simulated() {
            _ if self.hunt => HUNT_BUDGET,
            true => SIMULATED_BUDGET,
            false => DEFAULT_BUDGET,
        };
        self.within.unwrap_or(usual)
    }

    /// Returns an error if the user has interrupted the comparison.
    pub(crate) fn check_interruption(&self) -> Result<(), Error> {
        if (self.interrupted)() { Err(Error::Interrupted) } else { Ok(()) }
    }
}
