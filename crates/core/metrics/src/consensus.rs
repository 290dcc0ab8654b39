//! Consensus metrics.

mod collector;

use rumormill_protocol::Unit::Count;
use serde::{Deserialize, Serialize};

use crate::{
    Better::{Higher, Lower, Neither},
    DistributionSpec,
    Level::{Compared, Full, Validated},
    MeasurementKind, MetricGroup, Section, Summary,
    field::field,
    metric_spec::MetricDefaults,
};

pub(crate) use collector::ConsensusCollector;

/// Whether nodes agreed on one of the proposed values in each slot. A slot is one numbered decision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsensusResult {
    /// Slots for which nodes proposed values in the measured phase.
    pub proposals: u64,
    /// Slots whose agreed value reached all nodes that were up in the whole run. After a rolling restart of
    /// all nodes, the nodes that were up since the proposal count.
    pub decided: u64,
    /// For each decided slot, the time from the scheduled proposal until the value reached every node that
    /// was up for the whole run.
    pub agreement_us: Summary,
    /// Slots with more than one decided value, whether at different nodes or the same one.
    pub conflicting_decisions: u64,
    /// Slots for which no node decided a value, grouped by reason.
    pub undecided: Vec<OpenSlots>,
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

/// Why a slot stayed open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OpenReason {
    /// All nodes that proposed a value went down afterwards.
    ProposersLost,
    /// At least half of the nodes went down after the proposal and lost their votes, so the slot can't be
    /// decided.
    VotesLost,
    /// The run ended before the slot was decided.
    RunEnded,
}

const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::Consensus, MeasurementKind::Times);

/// The catalog entry for `consensus.agreement_us`.
pub const AGREEMENT: DistributionSpec = DEFAULTS.named("decision", "Decision latency (all nodes)").times(
    field!(consensus?.agreement_us),
    Validated,
    Full,
);

/// This group's metrics, in display order.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Consensus")
        .with(DEFAULTS.named("proposals", "Slots with proposals")
            .one(field!(consensus?.proposals), Count, Neither, Full))
        .with(DEFAULTS.named("decided", "Slots decided by all nodes")
            .one(field!(consensus?.decided), Count, Higher, Compared))
        .with(AGREEMENT)
        .with(DEFAULTS.named("conflicting-decisions", "Slots with conflicting decisions")
            .one(field!(consensus?.conflicting_decisions), Count, Lower, Full))
}
