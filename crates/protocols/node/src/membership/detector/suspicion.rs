use std::{cmp::Reverse, collections::BinaryHeap, time::Duration};

use rumormill_protocol::{NodeId, Time};

use crate::{membership::MemberState, util::MemberMap};

/// Independent confirmations after which a suspicion lasts only as long as in plain SWIM (Lifeguard's K).
const CONFIRMATIONS: usize = 3;

/// The present suspicions, at most one for each member, and the times at which they become deaths.
///
/// A refuted suspicion stays until its time. The caller then finds that it is out of date.
#[derive(Debug, Default)]
pub(crate) struct Suspicions {
    open: MemberMap<Suspicion>,
    /// The times of each suspicion. This list is separate, because most searches in `open` do not need the times.
    clocks: MemberMap<SuspicionClock>,
    /// The ends of all suspicions. If an end has changed, its old value is also here. The first value is always valid.
    ends: BinaryHeap<Reverse<(Time, NodeId)>>,
    next: Option<Time>,
}

/// A suspicion. Several fit into a cache line.
#[derive(Clone, Copy, Debug)]
struct Suspicion {
    suspected_as: MemberState,
    /// The first accuser, and those that confirmed it.
    accusers: [NodeId; CONFIRMATIONS + 1],
    accuser_count: u8,
    /// The number of confirmations after which the suspicion has its shortest length.
    confirmations_needed: u8,
    /// Whether this node has planned to probe the member because of the suspicion.
    checked: bool,
    /// Whether this node has sent the member its last ping.
    has_last_ping: bool,
}

#[derive(Clone, Copy, Debug)]
struct SuspicionClock {
    since: Time,
    end: Time,
    /// The length with enough confirmations, and without any.
    min: Duration,
    max: Duration,
}

/// The length of a suspicion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timeouts {
    min: Duration,
    max: Duration,
    /// The number of confirmations after which it lasts `min`, at most [`CONFIRMATIONS`].
    confirmations_needed: usize,
}

impl Timeouts {
    /// Plain SWIM: the length never changes.
    pub(crate) const fn fixed(timeout: Duration) -> Self {
        Self { min: timeout, max: timeout, confirmations_needed: 0 }
    }

    /// Lifeguard: confirmations shorten the suspicion. A cluster with too few members to confirm it uses plain SWIM.
    pub(crate) fn until_confirmed(min: Duration, max: Duration, members: usize) -> Self {
        // Subtract the suspect and this node, which cannot confirm the suspicion.
        if members.saturating_sub(2) < CONFIRMATIONS {
            return Self::fixed(min);
        }
        Self { min, max, confirmations_needed: CONFIRMATIONS }
    }

    /// The same suspicion if at most `confirmations` can arrive.
    pub(crate) fn with_at_most(self, confirmations: usize) -> Self {
        Self { confirmations_needed: self.confirmations_needed.min(confirmations), ..self }
    }
}

/// The length of a suspicion after `confirmations` of at most `enough` (section 4.2 of Lifeguard): `max` at first, and `min` with
/// enough confirmations. If `enough` is 0, nobody can confirm it, and it lasts `min`.
fn length(min: Duration, max: Duration, confirmations: usize, enough: usize) -> Duration {
    if confirmations >= enough {
        return min;
    }
    let fraction = (confirmations as f64 + 1.0).ln() / (enough as f64 + 1.0).ln();
    max.saturating_sub(max.saturating_sub(min).mul_f64(fraction)).max(min)
}

/// The part of the shortest suspicion for which all nodes know it. The partners of the member know it earlier.
pub(super) fn published_length(shortest: Duration) -> Duration {
    shortest * 3 / 4
}

impl Suspicions {
    /// Starts a suspicion.
    pub(crate) fn raise(
        &mut self,
        now: Time,
        member: NodeId,
        suspected_as: MemberState,
        timeouts: Timeouts,
        accuser: Option<NodeId>,
    ) {
        let mut suspicion = Suspicion {
            suspected_as,
            accusers: [NodeId(0); CONFIRMATIONS + 1],
            accuser_count: 0,
            confirmations_needed: timeouts.confirmations_needed.min(CONFIRMATIONS) as u8,
            checked: false,
            has_last_ping: false,
        };
        if let Some(accuser) = accuser {
            suspicion.add_accuser(accuser);
        }
        let end = now + suspicion.length(timeouts.min, timeouts.max);
        self.open.insert(member, suspicion);
        self.clocks.insert(member, SuspicionClock { since: now, end, min: timeouts.min, max: timeouts.max });
        self.ends.push(Reverse((end, member)));
        self.drop_stale_deadlines();
    }

    /// Records a confirmation, which shortens the suspicion. Only the first confirmations count.
    /// Returns whether other nodes need to receive this confirmation.
    pub(crate) fn confirm(
        &mut self,
        now: Time,
        member: NodeId,
        suspected_as: MemberState,
        accuser: NodeId,
    ) -> bool {
        let Some(suspicion) = self.open.get_mut(member) else { return false };
        if suspicion.suspected_as != suspected_as
            || suspicion.is_confirmed()
            || suspicion.accusers().contains(&accuser)
        {
            return false;
        }
        suspicion.add_accuser(accuser);
        let Some(clock) = self.clocks.get_mut(member) else { return false };
        // If the new end has passed already, the suspicion ends now.
        clock.end = (clock.since + suspicion.length(clock.min, clock.max)).max(now);
        self.ends.push(Reverse((clock.end, member)));
        self.drop_stale_deadlines();
        true
    }

    /// Limits the length of a suspicion to `max`.
    pub(crate) fn cap_duration(
        &mut self,
        now: Time,
        member: NodeId,
        suspected_as: MemberState,
        max: Duration,
    ) {
        if self.holds(member, suspected_as)
            && let Some(clock) = self.clocks.get_mut(member)
        {
            clock.min = clock.min.min(max);
            clock.max = clock.max.min(max);
            let end = (clock.since + max).max(now);
            if end < clock.end {
                clock.end = end;
                self.ends.push(Reverse((end, member)));
                self.drop_stale_deadlines();
            }
        }
    }

    /// Whether there is this suspicion.
    pub(crate) fn holds(&self, member: NodeId, suspected_as: MemberState) -> bool {
        self.open.get(member).is_some_and(|suspicion| suspicion.suspected_as == suspected_as)
    }

    /// The accusers of this suspicion, while further confirmations would shorten it.
    pub(crate) fn accusers_if_unconfirmed(
        &self,
        member: NodeId,
        suspected_as: MemberState,
    ) -> Option<&[NodeId]> {
        let suspicion = self.open.get(member).filter(|suspicion| suspicion.suspected_as == suspected_as)?;
        (!suspicion.is_confirmed()).then(|| suspicion.accusers())
    }

    /// The start of the suspicion of a member.
    pub(crate) fn started_at(&self, member: NodeId) -> Option<Time> {
        self.clocks.get(member).map(|clock| clock.since)
    }

    /// Ends a suspicion without a verdict. Returns whether there was one.
    pub(crate) fn forget(&mut self, member: NodeId) -> bool {
        let was_open = self.open.remove(member).is_some();
        self.clocks.remove(member);
        self.drop_stale_deadlines();
        was_open
    }

    /// The number of suspicions, including those that are out of date.
    pub(crate) const fn count(&self) -> usize {
        self.open.len()
    }

    /// All suspects.
    pub(crate) fn members(&self) -> Vec<NodeId> {
        self.open.members().collect()
    }

    /// Returns whether `me` must probe a member because others suspect it.
    /// Marks the suspicion as checked, so this is true only once.
    pub(crate) fn claim_check(&mut self, me: NodeId, member: NodeId) -> bool {
        let Some(suspicion) = self.open.get_mut(member) else { return false };
        !std::mem::replace(&mut suspicion.checked, true) && !suspicion.accusers().contains(&me)
    }

    /// The next time at which a suspicion runs out.
    pub(crate) const fn next(&self) -> Option<Time> {
        self.next
    }

    /// The suspect that [`pop`](Self::pop) would return.
    pub(crate) fn peek(&self, now: Time) -> Option<NodeId> {
        self.ends.peek().filter(|Reverse((end, _))| *end <= now).map(|Reverse((_, member))| *member)
    }

    /// Extends a suspicion until `end`, so that the member can answer a last ping. Returns true only once for each suspicion.
    pub(crate) fn claim_last_ping(&mut self, member: NodeId, end: Time) -> bool {
        let Some((suspicion, clock)) = self.open.get_mut(member).zip(self.clocks.get_mut(member)) else {
            return false;
        };
        if std::mem::replace(&mut suspicion.has_last_ping, true) {
            return false;
        }
        clock.end = end;
        self.ends.push(Reverse((end, member)));
        self.drop_stale_deadlines();
        true
    }

    /// Removes a suspicion that has run out. Returns the suspect, its state at that time, and the start of the suspicion.
    pub(crate) fn pop(&mut self, now: Time) -> Option<(NodeId, MemberState, Time)> {
        if self.next()? > now {
            return None;
        }
        let Reverse((_, member)) = self.ends.pop()?;
        let suspicion = self.open.remove(member)?;
        let clock = self.clocks.remove(member)?;
        self.drop_stale_deadlines();
        Some((member, suspicion.suspected_as, clock.since))
    }

    /// A suspicion becomes known to all nodes.
    /// From now on, it lasts at least its [`published_length`], even if others confirm it.
    pub(crate) fn publish(&mut self, now: Time, member: NodeId) {
        if let Some(clock) = self.clocks.get_mut(member) {
            let counted = now.since(clock.since).min(clock.min - published_length(clock.min));
            clock.since = Time(now.nanos() - counted.as_nanos() as u64);
            clock.end = clock.end.max(clock.since + clock.min);
            self.ends.push(Reverse((clock.end, member)));
            self.drop_stale_deadlines();
        }
    }

    /// Lengthens all suspicions.
    pub(crate) fn postpone(&mut self, now: Time, by: Duration) {
        self.ends.clear();
        for (member, clock) in self.clocks.iter_mut() {
            clock.since = (clock.since + by).min(now);
            clock.end += by;
            self.ends.push(Reverse((clock.end, member)));
        }
        self.drop_stale_deadlines();
    }

    /// Removes outdated ends until the first one is valid.
    fn drop_stale_deadlines(&mut self) {
        while let Some(Reverse((end, member))) = self.ends.peek()
            && self.clocks.get(*member).is_none_or(|clock| clock.end != *end)
        {
            self.ends.pop();
        }
        self.next = self.ends.peek().map(|Reverse((end, _))| *end);
        if self.ends.is_empty() {
            // A node without suspicions uses no memory for them.
            *self = Self::default();
        }
    }
}

impl Suspicion {
    const fn add_accuser(&mut self, accuser: NodeId) {
        self.accusers[self.accuser_count as usize] = accuser;
        self.accuser_count += 1;
    }

    const fn is_confirmed(&self) -> bool {
        self.accuser_count > self.confirmations_needed || self.confirmations_needed == 0
    }

    fn accusers(&self) -> &[NodeId] {
        &self.accusers[..self.accuser_count as usize]
    }

    fn length(&self, min: Duration, max: Duration) -> Duration {
        let confirmations = self.accuser_count.saturating_sub(1);
        length(min, max, usize::from(confirmations), usize::from(self.confirmations_needed))
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::Status;

    use super::*;

    const SUSPECT: MemberState = MemberState::alive(1).with(Status::Suspect);

    fn at(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    fn timeouts() -> Timeouts {
        Timeouts::until_confirmed(Duration::from_secs(10), Duration::from_secs(60), 100)
    }

    /// Computed by hand from the paper's formula. With Min 10 s, Max 60 s and K = 3, log(2)/log(4) = 1/2 and
    /// log(3)/log(4) = 0.79248.
    #[test]
    fn a_suspicion_shrinks_with_the_logarithm_of_its_confirmations() {
        let [least, most] = [10, 60].map(Duration::from_secs);
        let after = |confirmations, enough| length(least, most, confirmations, enough);
        assert_eq!([after(0, 3), after(1, 3)], [60, 35].map(Duration::from_secs));
        assert!(after(2, 3).abs_diff(Duration::from_millis(20_376)) < Duration::from_millis(1));
        assert_eq!([after(3, 3), after(7, 3), after(0, 0)], [least; 3]);
        // memberlist's own test of its formula: K = 3, from 2 s to 30 s.
        let [least, most] = [2, 30].map(Duration::from_secs);
        let known = [30_000, 16_000, 7_810, 2_000, 2_000];
        for (confirmations, millis) in known.into_iter().enumerate() {
            let found = length(least, most, confirmations, 3);
            assert!(found.abs_diff(Duration::from_millis(millis)) < Duration::from_millis(1), "{found:?}");
        }
    }

    #[test]
    fn each_further_accuser_shortens_a_suspicion_once() {
        let mut suspicions = Suspicions::default();
        suspicions.raise(at(0), NodeId(9), SUSPECT, timeouts(), Some(NodeId(1)));
        assert_eq!(suspicions.next(), Some(at(60)));
        assert!(!suspicions.confirm(at(1), NodeId(9), SUSPECT, NodeId(1)), "the first accuser");
        assert!(suspicions.confirm(at(1), NodeId(9), SUSPECT, NodeId(2)));
        assert!(!suspicions.confirm(at(1), NodeId(9), SUSPECT, NodeId(2)));
        assert_eq!(suspicions.next(), Some(at(35)));
        assert!(suspicions.confirm(at(1), NodeId(9), SUSPECT, NodeId(3)));
        assert!(suspicions.confirm(at(1), NodeId(9), SUSPECT, NodeId(4)));
        assert!(!suspicions.confirm(at(1), NodeId(9), SUSPECT, NodeId(5)), "three are enough");
        assert!(!suspicions.confirm(at(1), NodeId(8), SUSPECT, NodeId(5)), "nobody suspects this member");
        assert_eq!(suspicions.pop(at(9)), None);
        assert_eq!(suspicions.pop(at(10)), Some((NodeId(9), SUSPECT, at(0))));
        assert_eq!((suspicions.open.len(), suspicions.next()), (0, None));
    }

    #[test]
    fn a_refuted_suspicion_has_no_timer() {
        let mut suspicions = Suspicions::default();
        let again = MemberState::alive(2).with(Status::Suspect);
        suspicions.raise(at(0), NodeId(9), SUSPECT, timeouts(), Some(NodeId(1)));
        suspicions.raise(at(1), NodeId(8), SUSPECT, timeouts(), Some(NodeId(1)));
        suspicions.raise(at(5), NodeId(9), again, timeouts(), Some(NodeId(1)));
        assert!(!suspicions.confirm(at(5), NodeId(9), SUSPECT, NodeId(2)), "the member refuted it");
        assert_eq!(suspicions.next(), Some(at(61)), "and not at 60 s");
        assert!(suspicions.confirm(at(6), NodeId(9), again, NodeId(2)));
        assert_eq!(suspicions.pop(at(40)), Some((NodeId(9), again, at(5))));
        assert_eq!(suspicions.pop(at(61)), Some((NodeId(8), SUSPECT, at(1))));
        assert_eq!((suspicions.open.len(), suspicions.next(), suspicions.ends.capacity()), (0, None, 0));
    }

    #[test]
    fn time_asleep_does_not_count() {
        let mut suspicions = Suspicions::default();
        suspicions.raise(at(0), NodeId(9), SUSPECT, timeouts(), Some(NodeId(1)));
        suspicions.postpone(at(25), Duration::from_secs(20));
        assert_eq!(suspicions.next(), Some(at(80)));
        assert!(suspicions.confirm(at(26), NodeId(9), SUSPECT, NodeId(2)));
        assert_eq!(suspicions.next(), Some(at(55)));
    }

    #[test]
    fn a_late_confirmation_ends_a_suspicion_now_and_not_in_the_past() {
        let mut suspicions = Suspicions::default();
        suspicions.raise(at(0), NodeId(9), SUSPECT, timeouts(), Some(NodeId(1)));
        assert!(suspicions.confirm(at(50), NodeId(9), SUSPECT, NodeId(2)));
        assert_eq!(suspicions.next(), Some(at(50)), "35 s have passed");
    }

    #[test]
    fn a_hastened_suspicion_lasts_only_as_long_as_in_swim() {
        let mut suspicions = Suspicions::default();
        suspicions.raise(at(0), NodeId(9), SUSPECT, timeouts(), Some(NodeId(1)));
        let refuted = MemberState::alive(2).with(Status::Suspect);
        suspicions.cap_duration(at(1), NodeId(9), refuted, Duration::from_secs(10));
        assert_eq!(suspicions.next(), Some(at(60)), "that was another incarnation");
        suspicions.cap_duration(at(1), NodeId(9), SUSPECT, Duration::from_secs(10));
        assert_eq!(suspicions.next(), Some(at(10)));
        assert!(suspicions.confirm(at(2), NodeId(9), SUSPECT, NodeId(2)));
        assert_eq!(suspicions.next(), Some(at(10)), "a confirmation does not shorten it again");
    }

    #[test]
    fn with_too_few_members_to_confirm_it_a_suspicion_lasts_as_in_swim() {
        let least = Duration::from_secs(10);
        assert_eq!(Timeouts::until_confirmed(least, 6 * least, 4), Timeouts::fixed(least));
        assert_eq!(Timeouts::until_confirmed(least, 6 * least, 5).max, Duration::from_secs(60));
    }
}
