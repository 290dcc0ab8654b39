//! The expiry of members that have left.
//!
//! A goodbye carries its age, so all nodes drop the member's name and keys at about the same time. After that,
//! no message or hash has them. Each node keeps only the member's last state, as a dormant death certificate
//! (Demers and others, PODC 1987, section 2.1). The node sends the certificate to a peer that still has
//! the member, such as after an outage.

use std::time::Duration;

use rumormill_protocol::{NodeId, Time};

/// The second of a goodbye whose expiry is not set.
const NEVER: u32 = u32::MAX;

/// The goodbyes that have not expired. Each one takes 8 bytes.
#[derive(Debug, Default)]
pub(super) struct LeftMembers {
    /// The second of each expiry, ascending by member. With whole seconds, many members expire in one pass.
    expiries: Vec<(NodeId, u32)>,
    /// No goodbye expires before this second.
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

    /// Sets the expiry of a present goodbye to the nearest second, or to the past if no time remains.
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

    /// Removes the goodbyes that have expired, and returns their members.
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
