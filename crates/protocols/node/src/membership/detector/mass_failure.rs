//! Faster detection when many members fail at once.
//!
//! Probes are sequential, and Lifeguard slows them down with each failure, so a node with several dead neighbors takes
//! long to try them all. Once many members are suspect, it therefore pings all of its neighbors together.
//!
//! A member that has lost all of its neighbors is only found by its next ones. Suspecting it sooner would cause false
//! positives, because the dial that lets it refute may wait behind dials to the dead.

use rumormill_protocol::{Channel, MessageCategory, NodeId, Status, Time};

use super::{confirmation::SILENT_PERIODS, probe::NON_PROBE_PING_SEQ};
use crate::{context::Context, membership::Membership};

/// A mass failure takes at least this many suspects, and at least one per [`MEMBERS_PER_SUSPECT`] members.
const MIN_SUSPECTS: usize = 3;
const MEMBERS_PER_SUSPECT: usize = 20;

/// A check of all neighbors at once, which happens once per mass failure.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RollCall {
    since: Time,
    is_over: bool,
}

impl Membership {
    /// Looks for further failed members during a mass failure. Runs once per period.
    pub(crate) fn check_mass_failure(&mut self, cx: &mut Context) {
        if self.suspicions.count() >= MIN_SUSPECTS
            && cx.config.only_neighbors_confirm()
            && self.are_many_suspect(cx)
        {
            self.call_roll(cx);
        } else {
            self.roll_call = None;
        }
    }

    /// Whether many members were suspect at the start of this period.
    pub(super) const fn is_mass_failure(&self) -> bool {
        self.roll_call.is_some()
    }

    /// Local suspicions don't count, since the fault may be ours.
    fn are_many_suspect(&self, cx: &Context) -> bool {
        let needed = MIN_SUSPECTS.max(cx.members.count() / MEMBERS_PER_SUSPECT);
        let is_suspect = |member: &NodeId| cx.members.status(*member) == Status::Suspect;
        self.suspicions.count() >= needed
            && self.suspicions.members().filter(is_suspect).nth(needed - 1).is_some()
    }

    /// Pings all neighbors in parallel, and suspects those that stay silent.
    fn call_roll(&mut self, cx: &mut Context) {
        let call = self.roll_call.get_or_insert(RollCall { since: cx.now, is_over: false });
        if call.is_over {
            return;
        }

        let wait = (cx.config.protocol_period * SILENT_PERIODS).max(cx.round_trip * 5 / 2);
        call.is_over = cx.now.since(call.since) >= wait;
        let RollCall { since, is_over } = *call;
        for peer in cx.connected_neighbors() {
            if self.is_suspect_or_dead(cx, peer) || Self::last_heard_at(cx, peer) >= Some(since) {
                continue;
            }

            if !is_over {
                self.ping(cx, peer, Channel::Datagram, NON_PROBE_PING_SEQ, MessageCategory::Probe);
                if cx.now > since {
                    self.ping(cx, peer, Channel::Stream, NON_PROBE_PING_SEQ, MessageCategory::Probe);
                }
            } else if self.woke_late_at < since && !cx.stall.is_blocked() {
                self.suspect_locally(cx, peer);
                self.confirm(cx, peer);
            }
        }
    }
}
