//! Bursty packet loss.

use rand::RngExt;
use rumormill_protocol::Random;

/// The Gilbert model: a two-state Markov chain that loses every packet in one state and none in the other.
#[derive(Debug)]
pub(super) struct BurstLoss {
    enter: f64,
    leave: f64,
    is_in_burst: bool,
}

impl BurstLoss {
    /// Creates a model with long-run loss rate `loss` and mean burst length `burst`, which is raised to that
    /// of independent losses if necessary. The initial state is drawn from the stationary distribution.
    pub(super) fn new(loss: f64, burst: f64, random: &mut Random) -> Self {
        let leave = (1.0 - loss).min(1.0 / burst);
        let enter = if loss < 1.0 { leave * loss / (1.0 - loss) } else { 1.0 };
        Self { enter, leave, is_in_burst: chance(loss, random) }
    }

    /// Whether the next packet is lost.
    pub(super) fn next(&mut self, random: &mut Random) -> bool {
        let change = if self.is_in_burst { self.leave } else { self.enter };
        self.is_in_burst ^= chance(change, random);
        self.is_in_burst
    }
}

/// Returns `true` with the given probability. A probability of 0 consumes no randomness.
pub(super) fn chance(probability: f64, random: &mut Random) -> bool {
    probability > 0.0 && random.random::<f64>() < probability
}
