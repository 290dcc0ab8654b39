//! Expiry of members that left gracefully.
//!
//! A leave update carries its age, so all nodes drop the member and its keys from their messages and hashes
//! at about the same time. They retain only its last state as a dormant death certificate (Demers et al.,
//! PODC 1987, section 2.1), and send that to any peer that still lists the member, for example after an
//! outage.

use std::time::Duration;

use rumormill_protocol::{NodeId, Time};

/// Placeholder for an expiry time that hasn't been set.
const NEVER: u32 = u32::MAX;

/// Members that have left but not yet expired, at 8 bytes each.
#[derive(Debug, Default)]
pub(super) struct LeftMembers {
    /// Expiry times in seconds, sorted by member. The coarse resolution lets many members expire in one pass.
    expiries: Vec<(NodeId, u32)>,
    /// Lower bound on the next expiry time, in seconds.
    next: Option<u32>,
}

impl LeftMembers {
    pub(super) fn insert(&mut self, member: NodeId) {
        if let Err(index) = self.index(member) {
            self.expiries.insert(index, (member, NEVER));
        }
    }

    pub(super) fn remove(&mut self, member: NodeId) {
        if let Ok(index) = self.index(member) {
            self.expiries.remove(index);
        }
    }

    /// Sets a tracked member's expiry, rounded to the nearest second. It is due at once if `remaining` is
    /// zero.
    pub(super) fn set_expiry(&mut self, member: NodeId, now: Time, remaining: Duration) {
        let Ok(index) = self.index(member) else { return };
        let second =
            if remaining.is_zero() { 0 } else { (now + remaining - Time::ZERO).as_secs_f64().round() as u32 };
        self.expiries[index].1 = second;
        self.next = Some(self.next.map_or(second, |next| next.min(second)));
    }

    pub(super) fn expiry(&self, member: NodeId) -> Option<Time> {
        self.index(member).ok().map(|index| time(self.expiries[index].1))
    }

    #[inline]
    pub(super) fn next_expiry(&self) -> Option<Time> {
        self.next.map(time)
    }

    /// Removes and returns the expired members.
    pub(super) fn take_expired(&mut self, now: Time) -> Vec<NodeId> {
        let expired = self.expiries.extract_if(.., |(_, second)| time(*second) <= now);
        let members = expired.map(|(member, _)| member).collect();
        self.next = self.expiries.iter().map(|(_, second)| *second).min();
        members
    }

    pub(super) fn members(&self) -> impl Iterator<Item = NodeId> {
        self.expiries.iter().map(|(member, _)| *member)
    }

    fn index(&self, member: NodeId) -> Result<usize, usize> {
        self.expiries.binary_search_by_key(&member, |(left, _)| *left)
    }
}

fn time(second: u32) -> Time {
    Time::ZERO + Duration::from_secs(second.into())
}
