//! Configuration for a cluster of programs, and its record of unexpected exits.
//!
//! A program is an unmodified third-party executable, such as Serf, that runs as a node.

use std::{path::PathBuf, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rumormill_coordinator::Interrupted;
use rumormill_net::NetworkConfig;
use rumormill_results::Problem;

use crate::recipe::Recipe;

/// Configuration for [`launch`](crate::launch).
pub struct ProgramClusterSpec {
    /// How to run the program.
    pub recipe: Arc<Recipe>,
    /// Number of nodes, including those that join later.
    pub nodes: usize,
    /// Seed of the modeled network.
    pub seed: u64,
    /// The modeled network.
    pub network: NetworkConfig,
    /// The Linux name of the TCP congestion control algorithm.
    pub congestion_control: &'static str,
    /// Directory for node logs. Each line is prefixed with the run time in seconds.
    pub logs: PathBuf,
    /// Wall time after which all programs are killed.
    pub time_limit: Duration,
    /// Whether the user interrupted the run.
    pub interrupted: Interrupted,
}

/// The one congestion control algorithm that is available in every Linux network namespace.
pub(crate) const RENO: &str = "reno";

/// An interrupt check that never fires.
pub(crate) fn never_interrupted() -> Interrupted {
    Arc::new(|| false)
}

/// Programs that exited without the scenario stopping them.
#[derive(Clone, Debug, Default)]
pub struct UnexpectedExits(Arc<Mutex<Vec<Problem>>>);

impl UnexpectedExits {
    /// Returns one problem per exit, including the tail of the log.
    pub fn problems(&self) -> Vec<Problem> {
        self.0.lock().clone()
    }

    pub(crate) fn add(&self, problem: Problem) {
        self.0.lock().push(problem);
    }
}
