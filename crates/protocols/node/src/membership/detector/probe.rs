use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{NodeId, Time};

use crate::util::earliest;

/// Limit for the simultaneous probes on behalf of other nodes. Beyond it, the oldest one is forgotten.
const MAX_RELAYS: usize = 64;

/// The numbers of probes stay below this limit, so that with a flag they take at most two bytes.
const SEQ_LIMIT: u16 = 1 << 13;

/// The number of a ping that belongs to no probe. Its ack only shows that the peer lives.
pub(super) const UNNUMBERED: u16 = SEQ_LIMIT;

/// The present probe of this node, and its probes for others.
#[derive(Debug, Default)]
pub(crate) struct Prober {
    seq: u16,
    current: Option<Probe>,
    relays: VecDeque<Relay>,
    /// The mean round trip of its probes. A new one counts for an eighth, as in TCP (RFC 6298). 0 before the first.
    round_trip: Duration,
    /// The first time at which this node reports a missing ack to another.
    next_nack: Option<Time>,
}

/// A probe without an ack.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Probe {
    pub(crate) target: NodeId,
    pub(crate) seq: u16,
    began_at: Time,
    /// The time to repeat the ping. `None` once the node has done it.
    repeat_at: Option<Time>,
    /// The time to ask helpers. `None` once the node has done it.
    indirect_probe_at: Option<Time>,
    fails_at: Time,
    /// Helpers, and those of them that reported a missing ack.
    helpers: u8,
    nacked: u8,
    /// Whether its failure means nothing, because this node could not have received an ack in time.
    excused: bool,
}

impl Probe {
    /// The number of helpers that did not answer at all.
    pub(crate) const fn missed_nacks(&self) -> u8 {
        self.helpers - self.nacked
    }
}

/// A probe for another node.
#[derive(Clone, Copy, Debug)]
struct Relay {
    seq: u16,
    target: NodeId,
    requester: NodeId,
    requester_seq: u16,
    /// The time to report a missing ack, if the requester wants that.
    nack_at: Option<Time>,
}

/// The probe that an ack belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AckTarget {
    /// This node's own probe. `round_trip` is the new mean.
    Own { round_trip: Duration },
    /// A probe that has ended.
    Nobody,
    /// A probe for another node.
    For { requester: NodeId, seq: u16 },
}

impl Prober {
    /// Starts a probe and returns its number.
    pub(crate) fn start(
        &mut self,
        now: Time,
        target: NodeId,
        repeat_at: Option<Time>,
        indirect_probe_at: Time,
        fails_at: Time,
    ) -> u16 {
        let seq = self.next_seq();
        let indirect_probe_at = Some(indirect_probe_at);
        self.current = Some(Probe {
            target,
            seq,
            began_at: now,
            repeat_at,
            indirect_probe_at,
            fails_at,
            helpers: 0,
            nacked: 0,
            excused: false,
        });
        seq
    }

    /// A member showed that it is alive.
    /// Returns the nodes that asked this node to probe the member, with the sequence numbers of their requests.
    pub(crate) fn resolve_as_alive(&mut self, member: NodeId) -> Vec<(NodeId, u16)> {
        self.current.take_if(|probe| probe.target == member);
        if self.relays.is_empty() {
            return Vec::new();
        }
        let relays = self.relays.iter().filter(|relay| relay.target == member);
        let requesters = relays.map(|relay| (relay.requester, relay.requester_seq)).collect();
        self.relays.retain(|relay| relay.target != member);
        self.update_next_nack();
        requesters
    }

    /// The probe whose ping must be repeated now.
    pub(crate) fn poll_ping_retry(&mut self, now: Time) -> Option<Probe> {
        let probe = self.current.as_mut()?;
        probe.repeat_at.take_if(|at| *at <= now)?;
        Some(*probe)
    }

    /// Ends the present probe without a verdict, if its target needs none.
    pub(crate) fn cancel_if(&mut self, needs_none: impl Fn(NodeId) -> bool) {
        self.current.take_if(|probe| needs_none(probe.target));
    }

    /// Whether the present probe may still receive an ack.
    pub(crate) fn is_waiting(&self, now: Time) -> bool {
        self.current.is_some_and(|probe| now < probe.fails_at)
    }

    /// This node could not have received an ack in time. It asks no helpers,
    /// and the failure of the probe means nothing. The probe still lasts its full time,
    /// so that the next one does not start early.
    pub(crate) const fn invalidate_probe(&mut self) {
        if let Some(probe) = &mut self.current {
            probe.repeat_at = None;
            probe.indirect_probe_at = None;
            probe.excused = true;
        }
    }

    /// The operating system blocked the ping, and sends it only now.
    /// The time until the node asks helpers starts now, as in memberlist. The end of the probe stays the same.
    pub(crate) fn restart_timeout(&mut self, now: Time, timeout: Duration) {
        let Some(probe) = &mut self.current else { return };
        for (at, time) in [(&mut probe.repeat_at, timeout / 2), (&mut probe.indirect_probe_at, timeout)] {
            *at = at.map(|at| (now + time).min(probe.fails_at).max(at));
        }
    }

    /// Ends the present probe. Returns it if it failed and the failure counts.
    pub(crate) fn finish(&mut self) -> Option<Probe> {
        self.current.take().filter(|probe| !probe.excused)
    }

    /// The probe for which this node must ask helpers now.
    pub(crate) fn poll_indirect_probe(&mut self, now: Time) -> Option<Probe> {
        let probe = self.current.as_mut()?;
        probe.indirect_probe_at.take_if(|at| *at <= now)?;
        Some(*probe)
    }

    /// Notes the number of helpers.
    pub(crate) const fn set_helpers(&mut self, helpers: usize) {
        if let Some(probe) = &mut self.current {
            probe.helpers = if helpers < u8::MAX as usize { helpers as u8 } else { u8::MAX };
        }
    }

    /// A helper reported a missing ack.
    pub(crate) fn record_nack(&mut self, seq: u16) {
        if let Some(probe) = self.current.as_mut().filter(|probe| probe.seq == seq) {
            probe.nacked = (probe.nacked + 1).min(probe.helpers);
        }
    }

    /// The next time for [`Self::poll_ping_retry`], [`Self::poll_indirect_probe`] or [`Self::poll_nack`].
    pub(crate) fn next_deadline(&self) -> Option<Time> {
        let probe = self.current.as_ref();
        let (repeat_at, indirect_probe_at) =
            probe.map_or((None, None), |probe| (probe.repeat_at, probe.indirect_probe_at));
        earliest([repeat_at, indirect_probe_at, self.next_nack])
    }

    fn update_next_nack(&mut self) {
        self.next_nack = self.relays.iter().filter_map(|relay| relay.nack_at).min();
    }

    /// Takes a due nack for a relayed probe without an ack: the requester and its sequence number. The ack may still come.
    pub(crate) fn poll_nack(&mut self, now: Time) -> Option<(NodeId, u16)> {
        if self.next_nack? > now {
            return None;
        }
        let relay = self.relays.iter_mut().find(|relay| relay.nack_at.is_some_and(|at| at <= now))?;
        relay.nack_at = None;
        let requester = (relay.requester, relay.requester_seq);
        self.update_next_nack();
        Some(requester)
    }

    /// Starts a probe for another node and returns its number.
    pub(crate) fn relay(
        &mut self,
        requester: NodeId,
        requester_seq: u16,
        target: NodeId,
        nack_at: Option<Time>,
    ) -> u16 {
        let seq = self.next_seq();
        if self.relays.len() >= MAX_RELAYS {
            self.relays.pop_front();
        }
        self.relays.push_back(Relay { seq, target, requester, requester_seq, nack_at });
        self.update_next_nack();
        seq
    }

    /// An ack arrived, from the member itself or from a helper.
    pub(crate) fn handle_ack(&mut self, now: Time, from: NodeId, seq: u16) -> AckTarget {
        if let Some(probe) = self.current.take_if(|probe| probe.seq == seq) {
            // An ack from a helper also includes the time before this node asked it. If that counted,
            // a node that reaches few members directly would ask its helpers later and later, and in the end too late.
            if from == probe.target {
                let took = now.since(probe.began_at);
                self.round_trip =
                    if self.round_trip.is_zero() { took } else { (self.round_trip * 7 + took) / 8 };
            }
            return AckTarget::Own { round_trip: self.round_trip };
        }
        let Some(at) = self.relays.iter().position(|relay| relay.seq == seq) else {
            return AckTarget::Nobody;
        };
        let relay = self.relays.remove(at).expect("the position was just found");
        self.update_next_nack();
        AckTarget::For { requester: relay.requester, seq: relay.requester_seq }
    }

    const fn next_seq(&mut self) -> u16 {
        self.seq = (self.seq + 1) % SEQ_LIMIT;
        self.seq
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ack_ends_its_own_probe_and_no_other() {
        let mut prober = Prober::default();
        let own = prober.start(Time(1), NodeId(1), Some(Time(3)), Time(5), Time(9));
        let other = prober.relay(NodeId(7), 99, NodeId(2), None);
        assert_eq!(
            prober.handle_ack(Time(2), NodeId(2), other),
            AckTarget::For { requester: NodeId(7), seq: 99 }
        );
        assert!(prober.poll_ping_retry(Time(2)).is_none() && prober.poll_ping_retry(Time(3)).is_some());
        assert!(prober.poll_ping_retry(Time(4)).is_none(), "the ping is repeated once");
        assert!(prober.poll_indirect_probe(Time(4)).is_none());
        assert!(prober.poll_indirect_probe(Time(5)).is_some());
        assert!(prober.poll_indirect_probe(Time(6)).is_none(), "helpers are asked once");
        assert!(prober.is_waiting(Time(8)) && !prober.is_waiting(Time(9)));
        assert!(matches!(prober.handle_ack(Time(9), NodeId(1), own), AckTarget::Own { .. }));
        assert!(prober.finish().is_none());
    }

    #[test]
    fn a_new_round_trip_counts_for_an_eighth_of_the_mean_unless_a_helper_sent_the_ack() {
        let mut prober = Prober::default();
        for (took, from, mean) in [(80, 1, 80), (160, 1, 90), (300, 7, 90), (10, 1, 80)] {
            let seq = prober.start(Time(100), NodeId(1), None, Time(500), Time(900));
            let round_trip = Duration::from_nanos(mean);
            assert_eq!(prober.handle_ack(Time(100 + took), NodeId(from), seq), AckTarget::Own { round_trip });
        }
    }

    #[test]
    fn a_delayed_ping_gets_its_full_time_but_the_probe_does_not_last_longer() {
        let timeout = Duration::from_secs(4);
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let mut prober = Prober::default();
        prober.start(Time(1), NodeId(1), None, at(4), at(9));
        prober.restart_timeout(at(4), timeout);
        assert!(prober.poll_indirect_probe(at(7)).is_none() && prober.is_waiting(at(8)));
        prober.restart_timeout(at(7), timeout);
        assert!(prober.poll_indirect_probe(at(8)).is_none());
        assert!(prober.poll_indirect_probe(at(9)).is_some() && !prober.is_waiting(at(9)));
        prober.restart_timeout(at(9), timeout);
        assert_eq!(prober.next_deadline(), None, "the node has asked its helpers");
    }

    #[test]
    fn a_member_that_shows_itself_answers_all_probes_of_it() {
        let mut prober = Prober::default();
        prober.start(Time(1), NodeId(2), None, Time(5), Time(9));
        let relays = [(7, 1, 2), (8, 2, 3), (9, 3, 2)];
        let seqs =
            relays.map(|(requester, seq, target)| prober.relay(NodeId(requester), seq, NodeId(target), None));
        assert_eq!(prober.resolve_as_alive(NodeId(2)), [(NodeId(7), 1), (NodeId(9), 3)]);
        assert!(prober.finish().is_none());
        assert_eq!(
            prober.handle_ack(Time(3), NodeId(2), seqs[2]),
            AckTarget::Nobody,
            "each requester gets one ack"
        );
        assert_eq!(
            prober.handle_ack(Time(3), NodeId(3), seqs[1]),
            AckTarget::For { requester: NodeId(8), seq: 2 }
        );
    }

    #[test]
    fn a_helper_reports_a_missing_ack_once_and_may_still_receive_it() {
        let mut prober = Prober::default();
        let first = prober.relay(NodeId(7), 9, NodeId(2), Some(Time(4)));
        prober.relay(NodeId(8), 5, NodeId(3), Some(Time(6)));
        assert_eq!(prober.next_deadline(), Some(Time(4)));
        assert_eq!(prober.poll_nack(Time(3)), None);
        assert_eq!(prober.poll_nack(Time(5)), Some((NodeId(7), 9)));
        assert_eq!((prober.poll_nack(Time(5)), prober.next_deadline()), (None, Some(Time(6))));
        assert_eq!(
            prober.handle_ack(Time(6), NodeId(2), first),
            AckTarget::For { requester: NodeId(7), seq: 9 }
        );
    }

    #[test]
    fn silent_helpers_are_counted() {
        let mut prober = Prober::default();
        let seq = prober.start(Time(1), NodeId(2), None, Time(5), Time(9));
        prober.set_helpers(3);
        prober.record_nack(seq + 1);
        assert_eq!(prober.current.map(|probe| probe.missed_nacks()), Some(3), "that was another probe");
        (0..2).for_each(|_| prober.record_nack(seq));
        assert_eq!(prober.finish().map(|probe| probe.missed_nacks()), Some(1));
    }

    #[test]
    fn probes_for_others_are_bounded() {
        let mut prober = Prober::default();
        for seq in 0..1000 {
            prober.relay(NodeId(1), seq, NodeId(2), None);
        }
        assert_eq!(prober.relays.len(), MAX_RELAYS);
    }
}
