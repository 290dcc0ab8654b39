//! Metrics about agreement on proposed values: their block of `result.json` and their rows of the catalogue.

mod collector;

use rumormill_protocol::Unit::Count;
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::{Higher, Lower, Neither},
    Family,
    Level::{Compared, Full, Judged},
    Percentiles, Section, Summary,
    field::field,
    metric_spec::MetricGroup,
};

pub(crate) use collector::ConsensusCollector;

/// Whether nodes agreed on one of the proposed values in each slot. A slot is one numbered decision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsensusResult {
    /// Slots for which nodes proposed values in the measured phase.
    pub proposals: u64,
    /// Slots whose agreed value reached all nodes that were up in the whole run. After a rolling restart of all nodes,
    /// the nodes that were up since the proposal count.
    pub decided: u64,
    /// For each settled slot, the time from the scheduled proposal until the value had reached all nodes that
    /// were up in the whole run.
    pub agreement_us: Summary,
    /// For each slot, the time until the first node acted on a value.
    pub first_us: Summary,
    /// Slots for which different values were acted on, by two nodes or by the same node.
    pub conflicting_decisions: u64,
    /// Slots for which no node acted on a value, grouped by reason.
    pub open: Vec<OpenSlots>,
}

/// Slots that stayed open for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OpenSlots {
    /// The reason.
    pub reason: OpenReason,
    /// Slot numbers in ascending order.
    pub slots: Vec<u64>,
}

/// The reason why a slot stayed open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OpenReason {
    /// All nodes that proposed a value went down afterwards.
    ProposersLost,
    /// At least half of the nodes went down after the proposal and lost their votes, so the slot cannot
    /// settle.
    VotesLost,
    /// The run ended before the slot settled.
    RunEnded,
}

const ROW: MetricGroup = MetricGroup::new(Family::Consensus, Basis::Times);

/// The row of `consensus.agreement_us`.
pub const AGREEMENT: Percentiles =
    ROW.named("decision", "All nodes act on a value").times(field!(consensus?.agreement_us), Judged, Full);

/// The row of `consensus.first_us`.
pub const FIRST: Percentiles =
    ROW.named("decision-first", "First node acts on a value").times(field!(consensus?.first_us), Full, Full);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Consensus")
        .with(ROW.named("proposals", "Slots (numbered decisions) with proposals")
            .one(field!(consensus?.proposals), Count, Neither, Full))
        .with(ROW.named("decided", "Slots that all nodes settled")
            .one(field!(consensus?.decided), Count, Higher, Compared))
        .with(AGREEMENT)
        .with(FIRST)
        .with(ROW.named("conflicting-decisions", "Slots in which nodes acted on different values")
            .one(field!(consensus?.conflicting_decisions), Count, Lower, Full))
}
