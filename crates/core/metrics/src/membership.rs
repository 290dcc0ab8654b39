//! Accuracy of the nodes' membership views at the end of a run.

mod collector;

use serde::{Deserialize, Serialize};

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
