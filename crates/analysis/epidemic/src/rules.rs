//! The variants of rumor spreading.

use rumormill_protocol::choices;

choices! {
    /// Direction in which a rumor spreads.
    pub enum Spread {
        /// From caller to callee.
        Push = "push",
        /// From callee to caller.
        Pull = "pull",
        /// In both directions.
        PushPull = "push-pull",
    }
}

choices! {
    /// How calls are scheduled. Time is measured in rounds, each one period of a node's clock.
    pub enum CallSchedule {
        /// Synchronous rounds. A newly informed node starts spreading the rumor in the next round.
        Rounds = "rounds",
        /// Each node follows an independent Poisson process, averaging one call per period.
        Poisson = "poisson",
        /// Each node calls once per period, on a timer with a random phase.
        Periodic = "periodic",
    }
}

choices! {
    /// When a node stops spreading the rumor. These are the variants of rumor mongering (Demers et al. 1987,
    /// section 1.4).
    ///
    /// A cycle is one synchronous round, or the interval between two ticks of a node's own clock. After each
    /// cycle, the node checks whether it sent a useful copy, meaning one whose receiver was uninformed at the
    /// start of the round (or, with independent clocks, when it was sent). Only the blind rules count cycles
    /// in which nothing was sent.
    pub enum StopRule {
        /// Never. The epidemic ends when all nodes know the rumor.
        Never = "never",
        /// After k consecutive rounds in which it informs no new node.
        FeedbackCounter = "feedback-counter",
        /// With probability 1/k after each round in which it informs no new node.
        FeedbackCoin = "feedback-coin",
        /// After k rounds.
        BlindCounter = "blind-counter",
        /// With probability 1/k after each round.
        BlindCoin = "blind-coin",
    }
}

impl StopRule {
    /// Whether the rule depends on the usefulness of sent copies.
    pub(crate) const fn is_feedback(self) -> bool {
        matches!(self, Self::FeedbackCounter | Self::FeedbackCoin)
    }

    /// Whether the rule counts cycles rather than flipping a coin.
    pub(crate) const fn is_counter(self) -> bool {
        matches!(self, Self::FeedbackCounter | Self::BlindCounter)
    }
}
