//! The variants of rumor spreading.

use strum::{EnumString, VariantNames};

/// Direction in which a rumor spreads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, VariantNames)]
#[strum(serialize_all = "kebab-case")]
pub enum Spread {
    /// From caller to callee.
    Push,
    /// From callee to caller.
    Pull,
    /// In both directions.
    PushPull,
}

/// How calls are scheduled. Time is measured in rounds, each one period of a node's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, VariantNames)]
#[strum(serialize_all = "kebab-case")]
pub enum CallSchedule {
    /// Synchronous rounds. A newly informed node starts spreading the rumor in the next round.
    Rounds,
    /// Each node follows an independent Poisson process, averaging one call per period.
    Poisson,
    /// Each node calls once per period, on a timer with a random phase.
    Periodic,
}

/// When a node stops spreading the rumor. These are the variants of rumor mongering (Demers et al. 1987,
/// section 1.4).
///
/// A cycle is one synchronous round, or the interval between two ticks of a node's own clock. After each
/// cycle, the node checks whether it sent a useful copy, meaning one whose receiver was uninformed at the
/// start of the round (or, with independent clocks, when it was sent). Only the blind rules count cycles
/// in which nothing was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, VariantNames)]
#[strum(serialize_all = "kebab-case")]
pub enum StopRule {
    /// Never. The epidemic ends when all nodes know the rumor.
    Never,
    /// After k consecutive rounds in which it informs no new node.
    FeedbackCounter,
    /// With probability 1/k after each round in which it informs no new node.
    FeedbackCoin,
    /// After k rounds.
    BlindCounter,
    /// With probability 1/k after each round.
    BlindCoin,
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
