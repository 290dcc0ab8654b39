use std::{
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use rumormill_harness::Interrupted;
use rumormill_metrics::Problem;
use rumormill_net::NetworkConfig;

use crate::recipe::Recipe;

/// The description of a cluster of programs.
pub struct Spec {
    /// How to run the program.
    pub recipe: Arc<Recipe>,
    /// Number of nodes, including those that join later.
    pub nodes: usize,
    /// Seed of the modelled network.
    pub seed: u64,
    /// The modelled network.
    pub network: NetworkConfig,
    /// TCP's congestion control, by its name in Linux.
    pub congestion_control: &'static str,
    /// Directory for the logs of nodes. Each line begins with the time of the run in seconds.
    pub logs: PathBuf,
    /// After this real time, all programs are killed.
    pub time_limit: Duration,
    /// Whether the user interrupted the run.
    pub interrupted: Interrupted,
}

/// The congestion control that each Linux has, and each network namespace can use.
pub(crate) const RENO: &str = "reno";

/// For programs that Ctrl-C ends without the help of this crate.
pub(crate) fn never() -> Interrupted {
    Arc::new(|| false)
}

/// Programs that ended without a fault of the scenario.
#[derive(Clone, Debug, Default)]
pub struct UnexpectedExits(Arc<Mutex<Vec<Problem>>>);

impl UnexpectedExits {
    /// One problem each, with the last lines of the log.
    pub fn problems(&self) -> Vec<Problem> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn add(&self, problem: Problem) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(problem);
    }
}
