//! Slows down all handshakes while they can't finish in time.
//!
//! A handshake that times out on a full link has still sent several kilobytes. Backing off from that one peer doesn't
//! help, because others are waiting to be dialed, and so handshakes can keep every link full for good. Instead, each
//! stalled handshake takes one of the node's dial slots for a while, and for longer if others are taken too.
//!
//! A dial that gets no answer at all is no sign of that, or crashed peers would delay the dials to their replacements.

use std::time::Duration;

use rumormill_protocol::{NodeId, PoolConfig, Time};

/// A round trip this long is due to a queue. Without one, a handshake has just lost its packets, and waiting won't help.
pub(super) const QUEUED_ROUND_TRIP: Duration = Duration::from_secs(1);

/// The first stall takes its slot for as long as a peer is left alone after this many failed dials.
const FIRST_BACK_OFF: u32 = 3;

/// One stalled handshake may be due to its peer's link.
const CONGESTED_SLOTS: usize = 2;

#[derive(Debug, Default)]
pub(super) struct Stalls {
    /// When each taken slot becomes free.
    taken_until: Vec<Time>,
}

impl Stalls {
    /// Takes a slot, and returns when it becomes free.
    pub(super) fn take_slot(&mut self, now: Time, config: &PoolConfig, me: NodeId) -> Time {
        let failures = FIRST_BACK_OFF + self.taken_slots() as u32;
        let until = now + config.back_off(failures, now.nanos() ^ u64::from(me.0));
        self.taken_until.push(until);
        until
    }

    pub(super) fn release(&mut self, now: Time) {
        self.taken_until.retain(|until| *until > now);
    }

    pub(super) const fn taken_slots(&self) -> usize {
        self.taken_until.len()
    }

    pub(super) const fn is_congested(&self) -> bool {
        self.taken_slots() >= CONGESTED_SLOTS
    }

    pub(super) fn next_release(&self) -> Option<Time> {
        self.taken_until.iter().copied().min()
    }
}
