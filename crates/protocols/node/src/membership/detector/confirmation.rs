//! The partners of a suspect check it at the same time.
//!
//! A node makes one probe after the other, and waits longer for each if many fail. After a mass crash,
//! confirmations would wait for these probes. So a node pings all its suspected partners in each period,
//! and confirms the suspicion of those that stay silent.

use std::time::Duration;

use rumormill_protocol::{Cause, Channel, NodeId, Status};

use super::probe::UNNUMBERED;
use crate::{membership::Membership, node::Context};

/// The number of protocol periods for which a suspect must be silent before a partner confirms the suspicion.
/// It has missed a ping by then.
const SILENT_PERIODS: u32 = 2;

/// The number of protocol periods after a late wake-up in which a node confirms nothing.
const RECOVERY_PERIODS: u32 = 3;

/// The shortest time that a suspect has to answer its last ping.
const LAST_PING_WAIT_MIN: Duration = Duration::from_millis(10);

/// The number of silent peers that a node pings to learn whether a cut has ended.
const WITNESSES: usize = 3;
/// The number of mean round trips that a suspect has to answer its last ping.
const LAST_PING_ROUND_TRIPS: u32 = 3;

impl Membership {
    /// Pings each suspected partner.
    /// The ping tells it of the suspicion, and does not wait for the stream's back-off after an outage.
    pub(crate) fn check_suspects(&mut self, cx: &mut Context) {
        if self.suspicions.next().is_none() || !cx.config.neighbors_decide() {
            return;
        }
        for peer in cx.connected_neighbors() {
            if self.suspects(cx, peer) {
                self.ping(cx, peer, Channel::Datagram, UNNUMBERED, Cause::Probe);
                if self.has_stayed_silent(cx, peer) {
                    self.confirm(cx, peer);
                }
            }
        }
    }

    /// Pings a suspect just before the verdict, and extends the suspicion for the answer. Returns whether it did.
    /// An outage may have ended since the last period, and the member would then be declared dead although
    /// it is reachable. Without a connection to the suspect, this node pings other silent peers,
    /// whose answers would show the end of the outage.
    pub(super) fn send_last_ping(&mut self, cx: &mut Context, member: NodeId) -> bool {
        if !cx.config.neighbors_decide() || !self.suspects(cx, member) {
            return false;
        }
        let targets = if cx.links.is_up(member) { vec![member] } else { self.witnesses(cx) };
        let wait =
            (LAST_PING_ROUND_TRIPS * cx.round_trip).max(LAST_PING_WAIT_MIN).min(cx.config.probe_timeout);
        if targets.is_empty() || !self.suspicions.claim_last_ping(member, cx.now + wait) {
            return false;
        }
        // Many suspicions can end together.
        let has_asked = !cx.links.is_up(member) && self.witnesses_pinged_at.replace(cx.now) == Some(cx.now);
        if !has_asked {
            for target in targets {
                self.ping(cx, target, Channel::Datagram, UNNUMBERED, Cause::Probe);
            }
        }
        true
    }

    /// Some connected peers that this node suspects or has declared dead. Empty unless there are several, which points to a cut.
    pub(super) fn witnesses(&self, cx: &Context) -> Vec<NodeId> {
        let silent: Vec<NodeId> =
            cx.links.peers().filter(|peer| self.is_suspect_or_dead(cx, *peer)).take(WITNESSES).collect();
        if silent.len() > 1 { silent } else { Vec::new() }
    }

    /// Pings each dead member whose connection has not ended. After a short outage, it then refutes its death within one period.
    pub(crate) fn check_recently_dead(&mut self, cx: &mut Context) {
        if cx.reconnect.is_empty() || !cx.config.is_sticky() {
            return;
        }
        let dead: Vec<NodeId> =
            cx.links.peers().filter(|peer| cx.members.status(*peer) == Status::Dead).collect();
        for peer in dead {
            self.ping(cx, peer, Channel::Datagram, UNNUMBERED, Cause::Reconnect);
        }
    }

    /// Whether this node suspects a member, openly or among the partners of the member.
    pub(super) fn suspects(&self, cx: &Context, member: NodeId) -> bool {
        cx.members.status(member) == Status::Suspect || self.locally_suspected_as(cx, member).is_some()
    }

    /// Whether a suspect has sent nothing since the suspicion began, although this node could have received it.
    fn has_stayed_silent(&self, cx: &Context, member: NodeId) -> bool {
        let period = cx.config.protocol_period;
        let Some(since) = self.suspicions.started_at(member) else { return false };
        Self::last_heard_at(cx, member).is_some_and(|heard_at| heard_at < since)
            && cx.now.since(since) >= SILENT_PERIODS * period
            && cx.now.since(self.woke_late_at) >= RECOVERY_PERIODS * period
            && !cx.stall.is_blocked()
    }

    /// Confirms a suspicion. If another node agrees, the suspected partners of the member count as confirmations
    /// too, because they cannot send any (the implicit alerts of Rapid, ATC 2018, section 4.2).
    fn confirm(&mut self, cx: &mut Context, member: NodeId) {
        let suspect = cx.members.state(member).with(Status::Suspect);
        let me = cx.start.me;
        let Some(accusers) = self.suspicions.accusers_if_unconfirmed(member, suspect) else { return };
        if !accusers.contains(&me) {
            self.suspect_locally(cx, member);
        }
        if self.suspicions.accusers_if_unconfirmed(member, suspect).is_some_and(|accusers| accusers.len() > 1)
        {
            for neighbor in cx.neighbors_of(member) {
                if cx.members.status(neighbor) == Status::Suspect {
                    self.suspicions.confirm(cx.now, member, suspect, neighbor);
                }
            }
        }
    }
}
