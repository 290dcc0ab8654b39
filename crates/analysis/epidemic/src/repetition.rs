//! One run of an epidemic.

use rumormill_protocol::{RandomStream, derive_seed, mix, seeded_rng};

use crate::{Trajectory, clocks, population::Population, settings::Epidemic};

impl Epidemic {
    /// Runs one independent repetition. The result depends only on `run_seed` and `number`.
    ///
    /// # Panics
    /// If a field is out of range.
    pub fn repetition(&self, run_seed: u64, number: u64) -> Trajectory {
        assert!(
            (1..self.nodes).contains(&self.fanout),
            "the fanout must be between 1 and the number of other nodes"
        );
        assert!(self.k >= 1, "k must be at least 1");

        let seed = mix(derive_seed(run_seed, RandomStream::Protocol, None) ^ number);
        let mut random = seeded_rng(seed);
        let mut population = Population::new(self, &mut random);
        clocks::run(self.calls, &mut population, &mut random);
        population.into_trajectory()
    }
}
