//! Metrics about the member lists at the end of a run: their block of `result.json` and their rows of the catalogue.

mod collector;

use rumormill_protocol::Unit::Count;
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::{Higher, Lower},
    Family,
    Level::Full,
    MetricSpec, Section,
    field::field,
    metric_spec::MetricGroup,
};

pub(crate) use collector::MembershipCollector;

/// The member lists of live nodes at the end of the run. Counts pairs of an observer and a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MembershipResult {
    /// Nodes that were up at the end.
    pub observers: u64,
    /// Members whose state was compared.
    pub members: u64,
    /// Live members that the observer considers alive.
    pub alive_pairs: u64,
    /// Live members that the observer suspects.
    pub suspect_pairs: u64,
    /// Live members that the observer considers dead or gone.
    pub false_positive_pairs: u64,
    /// Live members that the observer does not know.
    pub unknown_pairs: u64,
    /// Dead or gone members that the observer considers alive or only suspects.
    pub phantom_pairs: u64,
    /// Restarted members that the observer knows only from before their restart.
    pub stale_generation_pairs: u64,
}

/// An interrupted run does not measure the block.
const ROW: MetricGroup = MetricGroup {
    is_measured: |variant| variant.membership.observers > 0,
    ..MetricGroup::new(Family::Membership, Basis::Times)
};

/// The row of `membership.suspect_pairs`.
#[rustfmt::skip]
pub const SUSPECT_PAIRS: MetricSpec = ROW
    .named("pairs-suspected", "Live, and suspected")
    .one(field!(membership.suspect_pairs), Count, Lower, Full);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("What nodes believed at the end, in pairs")
        .with(ROW.named("pairs-alive", "Live, and believed to be alive")
            .one(field!(membership.alive_pairs), Count, Higher, Full))
        .with(SUSPECT_PAIRS)
        .with(ROW.named("pairs-false-positive", "Live, and believed to be dead or gone")
            .one(field!(membership.false_positive_pairs), Count, Lower, Full))
        .with(ROW.named("pairs-unknown", "Live, and not known")
            .one(field!(membership.unknown_pairs), Count, Lower, Full))
        .with(ROW.named("pairs-phantom", "Gone, and believed to be alive")
            .one(field!(membership.phantom_pairs), Count, Lower, Full))
        .with(ROW.named("pairs-outdated", "Restarted, and not known to be")
            .one(field!(membership.stale_generation_pairs), Count, Lower, Full))
}
