//! Repeats a case with other seeds.

use std::time::Duration;

use rumormill_protocol::{Error, mix};

use crate::Case;

/// The fewest runs that give a useful standard deviation.
const REPETITIONS: u64 = 3;

/// Larger clusters and longer phases are expensive, and average over more samples within one run.
const MAX_REPEATED_NODES: usize = 300;

const MAX_REPEATED_DURATION: Duration = Duration::from_secs(300);

impl Case {
    /// The number of runs. The default is three for a small simulated or stepped cluster, otherwise one.
    pub fn repetition_count(&self) -> u64 {
        let is_cheap = !self.mode().is_real_time()
            && self.cluster.nodes <= MAX_REPEATED_NODES
            && self.phases.measure <= MAX_REPEATED_DURATION;
        self.repetitions.unwrap_or(if is_cheap { REPETITIONS } else { 1 })
    }

    /// The seed for a 0-based repetition. All sweep points share the same sequence of seeds.
    pub fn seed_of_repetition(&self, number: u64) -> u64 {
        // Drop one bit, because TOML integers are signed.
        if number == 0 { self.run.seed } else { mix(mix(self.run.seed) ^ number) >> 1 }
    }

    /// The scenario with the seed of another repetition. Repetition 0 is the scenario itself.
    ///
    /// # Errors
    /// If this seed makes more nodes leave than are available.
    pub fn repetition(&self, number: u64) -> Result<Self, Error> {
        if number == 0 {
            return Ok(self.clone());
        }
        self.derive(|scenario| scenario.run.seed = self.seed_of_repetition(number))
    }
}
