use rumormill_protocol::{Purpose, choices, generator, mix, stream};

use crate::{Course, clocks, population::Population};

/// Maximum number of nodes.
pub const NODES_MAX: u32 = 10_000_000;

/// A rumor that one random node knows, and the rules for spreading it.
///
/// Every node can call all others, and no message is lost. At each tick of its clock, a node calls `fanout`
/// different nodes. Each call transfers at most one copy of the rumor:
///
/// * In `push`, the caller sends a copy if it spreads the rumor.
/// * In `pull`, the called node sends a copy if it spreads the rumor. It does so even if the caller already
///   knows the rumor, because the caller does not say what it knows.
/// * In `push-pull`, the caller sends a copy if it spreads the rumor. Otherwise the called node does, if it
///   spreads the rumor.
///
/// A node spreads the rumor from when it learns it until it stops. See [`Stop`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Epidemic {
    /// Number of nodes, from 2 to [`NODES_MAX`].
    pub nodes: u32,
    /// Direction in which the rumor spreads.
    pub spread: Spread,
    /// Number of other nodes that a node calls per tick, from 1 to all of them.
    pub fanout: u32,
    /// When nodes call others.
    pub clock: Clock,
    /// When nodes stop spreading the rumor.
    pub stop: Stop,
    /// Parameter k of the stop rule, at least 1. Has no effect with `never`.
    pub k: u32,
}

choices! {
    /// Direction in which a rumor spreads.
    pub enum Spread {
        /// From the caller to the called node.
        Push = "push",
        /// From the called node to the caller.
        Pull = "pull",
        /// In both directions.
        PushPull = "push-pull",
    }
}

choices! {
    /// When nodes call others. Times are in rounds, which are the periods of a node's clock.
    pub enum Clock {
        /// All nodes call at the same time. A node that learns the rumor spreads it from the next round on.
        Rounds = "rounds",
        /// Each node calls at the events of its own Poisson process, once per period on average.
        Poisson = "poisson",
        /// Each node calls once per period, at a random phase, as a timer does.
        Periodic = "periodic",
    }
}

choices! {
    /// When a node stops spreading the rumor. These are the variants of rumor mongering (Demers et al. 1987,
    /// section 1.4).
    ///
    /// A cycle is one round, or the time between two ticks of a node's own clock. At its end, the node checks
    /// the copies that it sent. A copy is useful if the receiver did not know the rumor at the beginning of
    /// the round. If nodes have own clocks, the time of sending counts instead. Cycles without any copy count
    /// only for the blind rules.
    pub enum Stop {
        /// Never. The epidemic ends when all nodes know the rumor.
        Never = "never",
        /// After k cycles without a useful copy. A useful cycle resets the count.
        FeedbackCounter = "feedback-counter",
        /// With probability 1/k after each cycle without a useful copy.
        FeedbackCoin = "feedback-coin",
        /// After k cycles.
        BlindCounter = "blind-counter",
        /// With probability 1/k after each cycle.
        BlindCoin = "blind-coin",
    }
}

impl Epidemic {
    /// Runs one repetition. The result depends only on the seed of the run and the number. Repetitions are
    /// independent of each other.
    ///
    /// # Panics
    /// If a field is out of range.
    pub fn repetition(&self, run_seed: u64, number: u64) -> Course {
        self.repetition_unless(run_seed, number, &|| false).expect("there is no interruption")
    }

    /// Like [`repetition`](Self::repetition), but can be interrupted. A repetition can take hours, so it
    /// calls `is_interrupted` many times per second.
    ///
    /// # Panics
    /// If a field is out of range.
    pub fn repetition_unless(
        &self,
        run_seed: u64,
        number: u64,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Option<Course> {
        assert!((2..=NODES_MAX).contains(&self.nodes), "an epidemic has 2 to {NODES_MAX} nodes");
        assert!(
            (1..self.nodes).contains(&self.fanout),
            "the fanout must be between 1 and the number of other nodes"
        );
        assert!(self.k >= 1, "k must be at least 1");
        let seed = mix(stream(run_seed, Purpose::Protocol, None) ^ number);
        let mut random = generator(seed);
        let mut population = Population::new(self, &mut random, is_interrupted);
        clocks::run(self.clock, &mut population, &mut random);
        population.into_course()
    }
}

impl Stop {
    /// Whether the rule depends on the usefulness of sent copies.
    pub const fn is_feedback(self) -> bool {
        matches!(self, Self::FeedbackCounter | Self::FeedbackCoin)
    }

    /// Whether the rule counts cycles. Otherwise it is random.
    pub const fn is_counter(self) -> bool {
        matches!(self, Self::FeedbackCounter | Self::BlindCounter)
    }
}
