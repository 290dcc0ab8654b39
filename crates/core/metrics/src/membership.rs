use serde::{Deserialize, Serialize};

/// The member lists of live nodes at the end of the run. Counts pairs of an observer and a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Membership {
    /// Nodes that were up at the end.
    pub observers: u64,
    /// Members whose state was compared.
    pub members: u64,
    /// Live members that the observer considers alive.
    pub alive_pairs: u64,
    /// Live members that the observer suspects.
    pub suspect_pairs: u64,
    /// Live members that the observer considers dead or gone.
    pub wrongly_gone_pairs: u64,
    /// Live members that the observer does not know.
    pub unknown_pairs: u64,
    /// Dead or gone members that the observer considers alive or only suspects.
    pub phantom_pairs: u64,
    /// Restarted members that the observer knows only from before their restart.
    pub old_life_pairs: u64,
}
