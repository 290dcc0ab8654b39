use rand::RngExt;
use rumormill_protocol::Random;

/// Bursts of packet loss (Gilbert model). The model has one state in which all packets are lost, and one
/// without loss. The state can change between two packets.
#[derive(Debug)]
pub(super) struct BurstLoss {
    enter: f64,
    leave: f64,
    is_in_burst: bool,
}

impl BurstLoss {
    /// Creates the model. `loss` is the long-term share of lost packets, and `burst` the mean length of a
    /// burst. Bursts are at least as long as those of independent losses. The first state is random with the
    /// long-term probabilities.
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

/// True with this probability. For a probability of 0, no random number is used.
pub(super) fn chance(probability: f64, random: &mut Random) -> bool {
    probability > 0.0 && random.random::<f64>() < probability
}
