//! Diskless recovery of a restarted Paxos acceptor.
//!
//! A restarted node has lost its promises and accepted values, so it must not vote in any slot where it may
//! have voted before. It asks a majority of voters for the highest slot they know, and only votes in later
//! ones. Any quorum that included one of its lost votes intersects this majority, so some respondent knows
//! that slot. Viewstamped Replication recovers the same way (Liskov and Cowling, 2012). Ballots are tied to
//! all members' generations, so a lost vote is never counted together with a later one.
//!
//! In case a majority restarted at once, the node also queries all members, including recovering ones.
//!
//! The query is a ballot in a reserved slot that is never decided. Respondents return their highest slot in
//! place of an accepted value.

use std::sync::Arc;

use rumormill_protocol::{NodeId, Value};

use crate::wire::Ballot;

/// Reserved slot for querying a majority of voters.
pub(super) const RECOVERY: u64 = u64::MAX;

/// Reserved slot for querying all members.
pub(super) const FULL_RECOVERY: u64 = u64::MAX - 1;

pub(super) const fn is_recovery(slot: u64) -> bool {
    slot >= FULL_RECOVERY
}

/// Encodes the highest known slot as an accepted value, so that aggregating replies yields the maximum.
pub(super) fn recovery_value(latest: u64) -> (Ballot, Value) {
    (Ballot { number: latest, proposer: NodeId(0) }, Arc::from(latest.to_le_bytes()))
}
