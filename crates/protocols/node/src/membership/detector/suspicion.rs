//! Suspicion timers with Lifeguard's dynamic timeout.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
    time::Duration,
};

use rumormill_protocol::{NodeId, Time};

use crate::{member_state::MemberState, util::SharedValues};

/// Number of independent confirmations that reduce the timeout to its minimum (Lifeguard's K).
const CONFIRMATIONS: usize = 3;

/// Open suspicions and their deadlines, at most one per member.
///
/// A refuted suspicion isn't removed until it expires, so the caller must check whether it still applies.
#[derive(Debug, Default)]
pub(crate) struct Suspicions {
    /// A mass failure raises thousands of suspicions at once, which differ only in the member.
    open: SharedValues<Suspicion>,
    /// The suspects by deadline. Stale entries are removed lazily, but the first one is always current.
    deadlines: BTreeMap<Time, BinaryHeap<Reverse<NodeId>>>,
    next: Option<Time>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Suspicion {
    end: Time,
    since: Time,
    suspected_as: MemberState,
    /// The first accuser, and those that confirmed it.
    accusers: [NodeId; CONFIRMATIONS + 1],
    accuser_count: u8,
    /// Number of confirmations at which the timeout reaches its minimum.
    confirmations_needed: u8,
    /// Whether this suspicion has already triggered a probe.
    checked: bool,
    /// Whether we have sent the final ping.
    has_last_ping: bool,
    /// The timeout when fully confirmed. `max` applies with no confirmations.
    min: Duration,
    max: Duration,
}

/// Bounds on a suspicion's timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timeouts {
    min: Duration,
    max: Duration,
    /// Number of confirmations at which the timeout reaches `min`. At most [`CONFIRMATIONS`].
    confirmations_needed: usize,
}

impl Timeouts {
    /// A constant timeout, as in plain SWIM.
    pub(crate) const fn fixed(timeout: Duration) -> Self {
        Self { min: timeout, max: timeout, confirmations_needed: 0 }
    }

    /// A timeout that shrinks with each confirmation, or a fixed one if the cluster is too small to confirm.
    pub(crate) fn until_confirmed(min: Duration, max: Duration, members: usize) -> Self {
        // Subtract the suspect and this node, which cannot confirm the suspicion.
        if members.saturating_sub(2) < CONFIRMATIONS {
            return Self::fixed(min);
        }
        Self { min, max, confirmations_needed: CONFIRMATIONS }
    }

    /// Caps the number of confirmations needed.
    pub(crate) fn with_max_confirmations(self, confirmations: usize) -> Self {
        Self { confirmations_needed: self.confirmations_needed.min(confirmations), ..self }
    }
}

/// Interpolates logarithmically from `max` with no confirmations to `min` with `enough` of them (Lifeguard,
/// section 4.2). Returns `min` if `enough` is 0.
fn timeout(min: Duration, max: Duration, confirmations: usize, enough: usize) -> Duration {
    if confirmations >= enough {
        return min;
    }
    let fraction = (confirmations as f64 + 1.0).ln() / (enough as f64 + 1.0).ln();
    max.saturating_sub(max.saturating_sub(min).mul_f64(fraction)).max(min)
}

/// Minimum time a suspicion stays open after it is broadcast. The rest of the `shortest` timeout may elapse
/// while it is still local.
pub(super) fn broadcast_timeout(shortest: Duration) -> Duration {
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
            end: now,
            since: now,
            suspected_as,
            accusers: [NodeId(0); CONFIRMATIONS + 1],
            accuser_count: 0,
            confirmations_needed: timeouts.confirmations_needed.min(CONFIRMATIONS) as u8,
            checked: false,
            has_last_ping: false,
            min: timeouts.min,
            max: timeouts.max,
        };
        if let Some(accuser) = accuser {
            suspicion.add_accuser(accuser);
        }

        suspicion.end = now + suspicion.timeout();
        self.store(member, suspicion);
    }

    /// Records a confirmation and shortens the timeout. Returns whether it counted and should be forwarded.
    pub(crate) fn confirm(
        &mut self,
        now: Time,
        member: NodeId,
        suspected_as: MemberState,
        accuser: NodeId,
    ) -> bool {
        let Some(mut suspicion) = self.get(member, suspected_as).copied() else { return false };
        if suspicion.is_confirmed() || suspicion.accusers().contains(&accuser) {
            return false;
        }

        suspicion.add_accuser(accuser);
        // The new deadline may already have passed.
        suspicion.end = (suspicion.since + suspicion.timeout()).max(now);
        self.store(member, suspicion);
        true
    }

    /// Caps a suspicion's timeout at `max`.
    pub(crate) fn cap_duration(
        &mut self,
        now: Time,
        member: NodeId,
        suspected_as: MemberState,
        max: Duration,
    ) {
        if let Some(&old) = self.get(member, suspected_as) {
            let end = old.end.min((old.since + max).max(now));
            let capped = Suspicion { min: old.min.min(max), max: old.max.min(max), end, ..old };
            if capped != old {
                self.store(member, capped);
            }
        }
    }

    /// Whether a suspicion is open for this incarnation of `member`.
    pub(crate) fn is_open(&self, member: NodeId, suspected_as: MemberState) -> bool {
        self.get(member, suspected_as).is_some()
    }

    /// Returns the accusers so far, unless the suspicion is already fully confirmed.
    pub(crate) fn accusers_if_unconfirmed(
        &self,
        member: NodeId,
        suspected_as: MemberState,
    ) -> Option<&[NodeId]> {
        let suspicion = self.get(member, suspected_as)?;
        (!suspicion.is_confirmed()).then(|| suspicion.accusers())
    }

    pub(crate) fn started_at(&self, member: NodeId) -> Option<Time> {
        self.open.get(member).map(|suspicion| suspicion.since)
    }

    /// Cancels a suspicion, returning whether there was one.
    pub(crate) fn forget(&mut self, member: NodeId) -> bool {
        let was_open = self.open.remove(member).is_some();
        self.drop_stale_deadlines();
        was_open
    }

    /// Number of open suspicions, including refuted ones that haven't expired yet.
    pub(crate) const fn count(&self) -> usize {
        self.open.len()
    }

    /// All suspects.
    pub(crate) fn members(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.open.iter().map(|(member, _)| member)
    }

    /// Returns whether `me` must probe a member because others suspect it.
    /// Marks the suspicion as checked, so this is true only once.
    pub(crate) fn try_start_confirmation(&mut self, me: NodeId, member: NodeId) -> bool {
        let Some(&old) = self.open.get(member).filter(|old| !old.checked) else { return false };
        self.store(member, Suspicion { checked: true, ..old });
        !old.accusers().contains(&me)
    }

    /// Returns the earliest deadline.
    pub(crate) const fn next(&self) -> Option<Time> {
        self.next
    }

    /// The suspect that [`pop`](Self::pop) would return.
    pub(crate) fn peek(&self, now: Time) -> Option<NodeId> {
        let (_, members) = self.deadlines.first_key_value().filter(|(end, _)| **end <= now)?;
        members.peek().map(|Reverse(member)| *member)
    }

    /// Moves the deadline to `end` to allow for a final ping. Succeeds only once per suspicion.
    pub(crate) fn try_start_last_ping(&mut self, member: NodeId, end: Time) -> bool {
        let Some(&old) = self.open.get(member).filter(|old| !old.has_last_ping) else { return false };
        self.store(member, Suspicion { has_last_ping: true, end, ..old });
        true
    }

    /// Removes an expired suspicion, returning the suspect, its suspected state and the start time.
    pub(crate) fn pop(&mut self, now: Time) -> Option<(NodeId, MemberState, Time)> {
        let member = self.peek(now)?;
        let suspicion = self.open.remove(member)?;
        self.drop_stale_deadlines();
        Some((member, suspicion.suspected_as, suspicion.since))
    }

    /// Marks a local suspicion as broadcast. It stays open for at least [`broadcast_timeout`] from now,
    /// regardless of confirmations.
    pub(crate) fn mark_broadcast(&mut self, now: Time, member: NodeId) {
        if let Some(&old) = self.open.get(member) {
            let counted = now.since(old.since).min(old.min - broadcast_timeout(old.min));
            let since = Time(now.nanos() - counted.as_nanos() as u64);
            self.store(member, Suspicion { since, end: old.end.max(since + old.min), ..old });
        }
    }

    /// Extends every deadline.
    pub(crate) fn postpone(&mut self, now: Time, by: Duration) {
        for suspicion in self.open.values_mut() {
            suspicion.since = (suspicion.since + by).min(now);
            suspicion.end += by;
        }

        self.deadlines.clear();
        for (member, suspicion) in self.open.iter() {
            self.deadlines.entry(suspicion.end).or_default().push(Reverse(member));
        }
        self.drop_stale_deadlines();
    }

    fn get(&self, member: NodeId, suspected_as: MemberState) -> Option<&Suspicion> {
        self.open.get(member).filter(|suspicion| suspicion.suspected_as == suspected_as)
    }

    /// Adds or replaces a suspicion.
    fn store(&mut self, member: NodeId, suspicion: Suspicion) {
        let old_end = self.open.get(member).map(|old| old.end);
        self.open.insert(member, suspicion);
        if old_end != Some(suspicion.end) {
            self.deadlines.entry(suspicion.end).or_default().push(Reverse(member));
            self.drop_stale_deadlines();
        }
    }

    /// Pops stale deadlines until the first one is current.
    fn drop_stale_deadlines(&mut self) {
        while self.open.len() > 0
            && let Some(mut first) = self.deadlines.first_entry()
        {
            let end = *first.key();
            match first.get().peek() {
                Some(&Reverse(member)) if self.open.get(member).is_some_and(|open| open.end == end) => {
                    self.next = Some(end);
                    return;
                }
                Some(_) => drop(first.get_mut().pop()),
                None => drop(first.remove()),
            }
        }

        // Release the allocations.
        *self = Self::default();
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

    fn timeout(&self) -> Duration {
        let confirmations = self.accuser_count.saturating_sub(1);
        timeout(self.min, self.max, usize::from(confirmations), usize::from(self.confirmations_needed))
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
        let [min, max] = [10, 60].map(Duration::from_secs);
        let after = |confirmations, enough| timeout(min, max, confirmations, enough);
        assert_eq!([after(0, 3), after(1, 3)], [60, 35].map(Duration::from_secs));
        assert!(after(2, 3).abs_diff(Duration::from_millis(20_376)) < Duration::from_millis(1));
        assert_eq!([after(3, 3), after(7, 3), after(0, 0)], [min; 3]);

        // memberlist's own test of its formula: K = 3, from 2 s to 30 s.
        let [min, max] = [2, 30].map(Duration::from_secs);
        let known = [30_000, 16_000, 7_810, 2_000, 2_000];
        for (confirmations, millis) in known.into_iter().enumerate() {
            let found = timeout(min, max, confirmations, 3);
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
        assert_eq!((suspicions.open.len(), suspicions.next(), suspicions.deadlines.len()), (0, None, 0));
    }

    #[test]
    fn local_pause_extends_suspicion_deadlines() {
        let mut suspicions = Suspicions::default();
        suspicions.raise(at(0), NodeId(9), SUSPECT, timeouts(), Some(NodeId(1)));
        suspicions.postpone(at(25), Duration::from_secs(20));
        assert_eq!(suspicions.next(), Some(at(80)));
        assert!(suspicions.confirm(at(26), NodeId(9), SUSPECT, NodeId(2)));
        assert_eq!(suspicions.next(), Some(at(55)));
    }

    #[test]
    fn late_confirmation_never_sets_a_past_deadline() {
        let mut suspicions = Suspicions::default();
        suspicions.raise(at(0), NodeId(9), SUSPECT, timeouts(), Some(NodeId(1)));
        assert!(suspicions.confirm(at(50), NodeId(9), SUSPECT, NodeId(2)));
        assert_eq!(suspicions.next(), Some(at(50)), "35 s have passed");
    }

    #[test]
    fn capped_suspicion_uses_the_swim_timeout() {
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
    fn small_cluster_uses_a_fixed_timeout() {
        let min = Duration::from_secs(10);
        assert_eq!(Timeouts::until_confirmed(min, 6 * min, 4), Timeouts::fixed(min));
        assert_eq!(Timeouts::until_confirmed(min, 6 * min, 5).max, Duration::from_secs(60));
    }
}
