use serde::{Deserialize, Serialize};

use crate::Summary;

/// Whether there was exactly one leader. A node leads from its own announcement until it steps down or
/// crashes, except while it is paused. Times cover the measured phase and the cool-down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Election {
    /// How often all live nodes followed a new live leader, or the same leader in a new term.
    pub elections: u64,
    /// For each election, the time in which not all live nodes followed the same live leader. After a crash
    /// of the leader, it starts at the crash and not at its detection.
    pub agreement_us: Summary,
    /// Time without a leader.
    pub without_leader_us: u64,
    /// Time with more than one leader.
    pub two_leaders_us: u64,
    /// Live nodes that did not follow the leader at the end. Without a leader, these are all live nodes.
    pub not_following: u64,
}
