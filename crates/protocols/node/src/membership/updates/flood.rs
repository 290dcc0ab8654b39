use std::time::Duration;

use rand::RngExt;
use rumormill_protocol::{Random, Status, Time};

use crate::{membership::MemberState, util::TokenBucket};

/// Limits the long-term rate of floods. The capacity lasts for the suspicions and the deaths of one mass crash.
const SUSTAINED: Limit = Limit { capacity: 20.0, cost: 0.7 };
/// Spaces the floods of a burst, so that each of them carries several updates.
const PEAK: Limit = Limit { capacity: 0.45, cost: 0.15 };
/// The cost of a flood without urgent updates, in protocol periods.
const ROUTINE_COST: f64 = 1.0;

/// The number of rings that carry the floods of single failures. The first ring connects the zones.
/// With the second one, the number of hops grows only with the logarithm of the cluster's size.
const NARROW_RINGS: usize = 2;
/// A mass failure has more suspects than this number, or more than one among [`MEMBERS_PER_SUSPECT`] members.
const FEW_SUSPECTS: usize = 16;
const MEMBERS_PER_SUSPECT: usize = 50;

#[derive(Clone, Copy)]
struct Limit {
    /// The size of the token bucket, in protocol periods.
    capacity: f64,
    /// The tokens for one flood, in protocol periods.
    cost: f64,
}

/// Decides when a node sends its updates to its partners, and on how many rings.
///
/// A single update crosses the cluster immediately. Two token buckets limit the floods,
/// so many updates together cost no more messages than a few. Probes and acks carry updates without a token.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Flood {
    sustained: TokenBucket,
    peak: TokenBucket,
    /// The most urgent update since the last flood.
    waiting: Option<Urgency>,
    /// Whether a refutation, a join or a goodbye waits.
    needs_all_rings: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    /// A member joins or leaves. The flood leaves half of the tokens for urgent ones.
    Routine,
    /// A suspicion, a death or a refutation. A restart refutes the death of the earlier generation.
    Urgent,
}

impl Flood {
    /// An update with this state waits for the partners.
    pub(crate) fn add(&mut self, state: MemberState) {
        self.needs_all_rings |= !state.is_refutable();
        let is_routine = state == MemberState::first_of_generation(0) || state.status() == Status::Left;
        self.waiting = self.waiting.max(Some(if is_routine { Urgency::Routine } else { Urgency::Urgent }));
    }

    /// The time of the next flood. It can be in the past.
    pub(crate) fn deadline(&self, period: Duration) -> Option<Time> {
        let ready_at = |bucket: TokenBucket, limit: Limit| {
            bucket.ready_at(period.mul_f64(limit.capacity), period.mul_f64(limit.cost))
        };
        Some(match self.waiting? {
            Urgency::Routine => {
                ready_at(self.sustained, Limit { cost: SUSTAINED.capacity / 2.0, ..SUSTAINED })
            }
            Urgency::Urgent => ready_at(self.sustained, SUSTAINED).max(ready_at(self.peak, PEAK)),
        })
    }

    /// The number of rings for the next flood. `None` means all.
    /// A mass failure needs all, because it leaves gaps in the rings, and updates wait for a token at each hop.
    pub(crate) fn rings(&self, suspects: usize, members: usize) -> Option<usize> {
        let is_mass_failure = suspects > FEW_SUSPECTS.min(members / MEMBERS_PER_SUSPECT);
        if self.needs_all_rings || is_mass_failure { None } else { Some(NARROW_RINGS) }
    }

    /// Spends the tokens for a flood that leaves now. The cost varies at random.
    /// All nodes see the same updates, so their buckets would otherwise regain tokens at the same moments.
    /// An update would then wait for a whole token at each hop.
    pub(crate) fn start(&mut self, now: Time, period: Duration, random: &mut Random) {
        self.needs_all_rings = false;
        let is_urgent = self.waiting.take() == Some(Urgency::Urgent);
        let cost = if is_urgent { SUSTAINED.cost } else { ROUTINE_COST };
        let unit = period.mul_f64(random.random_range(0.5..1.5));
        self.sustained.spend(now, unit.mul_f64(cost));
        if is_urgent {
            self.peak.spend(now, unit.mul_f64(PEAK.cost));
        }
    }

    /// All partners have received the updates in other messages.
    pub(crate) const fn cancel(&mut self) {
        self.waiting = None;
        self.needs_all_rings = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PERIOD: Duration = Duration::from_secs(1);

    #[test]
    fn joins_leave_tokens_for_a_suspicion() {
        let now = Time::ZERO + 100 * PERIOD;
        let joined = MemberState::first_of_generation(0);
        let mut flood = Flood::default();
        let mut random = rumormill_protocol::generator(1);
        let is_due = |flood: &Flood, now| flood.deadline(PERIOD).is_some_and(|at| at <= now);
        flood.add(joined);
        assert!(is_due(&flood, now));
        while is_due(&flood, now) {
            flood.start(now, PERIOD, &mut random);
            assert_eq!(flood.deadline(PERIOD), None);
            flood.add(joined);
        }
        flood.add(joined.with(Status::Suspect));
        assert!(is_due(&flood, now + PERIOD / 4));
    }
}
