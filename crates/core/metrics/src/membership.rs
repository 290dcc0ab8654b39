//! Accuracy of the nodes' membership views at the end of a run.

mod collector;

use rumormill_protocol::Unit::Count;
use serde::{Deserialize, Serialize};

use crate::{
    Better::{Higher, Lower},
    Level::Full,
    MeasurementKind, MetricGroup, MetricSpec, Section,
    field::field,
    metric_spec::MetricDefaults,
};

pub(crate) use collector::MembershipCollector;

/// The live nodes' final membership views, counted in (observer, member) pairs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MembershipResult {
    /// Nodes that were up at the end.
    pub observers: u64,
    /// Members whose state was compared.
    pub members: u64,
    /// Live members that the observer considers alive.
    pub alive_entries: u64,
    /// Live members that the observer suspects.
    pub suspect_entries: u64,
    /// Live members that the observer considers dead or gone.
    pub false_positive_entries: u64,
    /// Live members that the observer does not know.
    pub unknown_entries: u64,
    /// Dead or gone members that the observer considers alive or only suspects.
    pub undetected_dead_entries: u64,
    /// Restarted members that the observer knows only from before their restart.
    pub stale_generation_entries: u64,
}

/// These metrics are missing from an interrupted run.
const DEFAULTS: MetricDefaults = MetricDefaults {
    is_measured: |variant| variant.membership.observers > 0,
    ..MetricDefaults::new(MetricGroup::Membership, MeasurementKind::Times)
};

/// The catalog entry for `membership.suspect_entries`.
#[rustfmt::skip]
pub const SUSPECT_PAIRS: MetricSpec = DEFAULTS
    .named("pairs-suspected", "Live, seen as suspect")
    .one(field!(membership.suspect_entries), Count, Lower, Full);

/// This group's metrics, in display order.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Final membership views, in observer-member pairs")
        .with(DEFAULTS.named("pairs-alive", "Live, seen as alive")
            .one(field!(membership.alive_entries), Count, Higher, Full))
        .with(SUSPECT_PAIRS)
        .with(DEFAULTS.named("pairs-false-positive", "Live, seen as dead or left")
            .one(field!(membership.false_positive_entries), Count, Lower, Full))
        .with(DEFAULTS.named("pairs-unknown", "Live, but unknown")
            .one(field!(membership.unknown_entries), Count, Lower, Full))
        .with(DEFAULTS.named("pairs-phantom", "Down, seen as alive")
            .one(field!(membership.undetected_dead_entries), Count, Lower, Full))
        .with(DEFAULTS.named("pairs-outdated", "Restarted, seen with an old generation")
            .one(field!(membership.stale_generation_entries), Count, Lower, Full))
}
