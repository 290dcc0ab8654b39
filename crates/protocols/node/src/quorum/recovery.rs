//! How a restarted node gets its vote back.
//!
//! The node has lost its promises and the values that it accepted. So it must not vote in any slot in which it may
//! have voted before. It asks a majority of voters for the greatest slot that they know, and votes in later
//! slots only. Its lost votes were part of other majorities. Each of them shares a member with this one,
//! and that member knows the slot. Viewstamped Replication recovers in the same way (Liskov, Cowling, 2012).
//! Ballots are bound to the generations of all members, so that no later vote counts together with a lost one.
//!
//! If a majority has restarted at the same time, the node asks all members instead, including those without a vote.
//!
//! The question is a ballot in a reserved slot, which never settles.
//! Voters answer with the greatest slot that they know, in place of an accepted value.

use std::sync::Arc;

use rumormill_protocol::{NodeId, Value};

use super::messages::Ballot;

/// The slot in which a restarted node asks a majority of voters.
pub(super) const RECOVERY: u64 = u64::MAX;

/// The slot in which a restarted node asks all members.
pub(super) const FULL_RECOVERY: u64 = u64::MAX - 1;

/// Whether a slot is reserved for the questions of restarted nodes.
pub(super) const fn is_recovery(slot: u64) -> bool {
    slot >= FULL_RECOVERY
}

/// The greatest known slot in the form of an accepted value. The greatest of all answers wins.
pub(super) fn recovery_value(latest: u64) -> (Ballot, Value) {
    (Ballot { number: latest, by: NodeId(0) }, Arc::from(latest.to_le_bytes()))
}
