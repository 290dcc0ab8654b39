//! Rate limiting for membership floods.

use std::time::Duration;

use rand::RngExt;
use rumormill_protocol::{Random, Status, Time};

use crate::{member_state::MemberState, util::TokenBucket};

/// Long-term rate limit, with enough capacity for the `Suspect` and `Dead` updates of one mass failure.
const SUSTAINED: Limit = Limit { capacity: 20.0, cost: 0.7 };
/// Paces floods within a burst so that each carries several updates.
const PEAK: Limit = Limit { capacity: 0.45, cost: 0.15 };
/// The cost of a flood without urgent updates, in protocol periods.
const ROUTINE_COST: f64 = 1.0;

/// Number of rings used to flood isolated failures. The first connects the zones, and the second makes the
/// hop count logarithmic in the cluster size.
const NARROW_RINGS: usize = 2;
/// We assume a mass failure above this many suspects, or above one per [`MEMBERS_PER_SUSPECT`] members.
const FEW_SUSPECTS: usize = 16;
const MEMBERS_PER_SUSPECT: usize = 50;

#[derive(Clone, Copy)]
struct Limit {
    /// The size of the token bucket, in protocol periods.
    capacity: f64,
    /// The tokens for one flood, in protocol periods.
    cost: f64,
}

/// Decides when to flood updates to neighbors, and on how many rings.
///
/// A lone update is forwarded immediately, while two token buckets make a burst of updates share a few
/// messages. Updates sent along with probes and acks aren't rate limited.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Flood {
    sustained: TokenBucket,
    peak: TokenBucket,
    /// The most urgent update since the last flood.
    waiting: Option<Urgency>,
    /// Whether a refutation, join or leave is pending.
    needs_all_rings: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    /// A join or leave. Can't use the half of the tokens that is reserved for urgent updates.
    Routine,
    /// A `Suspect` or `Dead` update, or a refutation. Restarts count as refutations.
    Urgent,
}

impl Flood {
    /// Records that an update with this state was queued.
    pub(crate) fn add(&mut self, state: MemberState) {
        self.needs_all_rings |= !state.is_suspect_or_dead();
        let is_routine = state == MemberState::first_of_generation(0) || state.status() == Status::Left;
        self.waiting = self.waiting.max(Some(if is_routine { Urgency::Routine } else { Urgency::Urgent }));
    }

    /// When the next flood is due, possibly in the past.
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

    /// Returns how many rings the next flood should use, or `None` for all. A mass failure needs them all,
    /// because it leaves gaps in the rings and updates wait for a token at every hop.
    pub(crate) fn rings(&self, suspects: usize, members: usize) -> Option<usize> {
        let is_mass_failure = suspects > FEW_SUSPECTS.min(members / MEMBERS_PER_SUSPECT);
        if self.needs_all_rings || is_mass_failure { None } else { Some(NARROW_RINGS) }
    }

    /// Spends the tokens for a flood.
    ///
    /// The cost is jittered. All nodes see the same updates, so their buckets would otherwise refill in
    /// lockstep and an update would wait a full token interval at every hop.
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

    /// Cancels the pending flood, because its updates went out with other messages.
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
    fn join_floods_do_not_starve_suspicions() {
        let now = Time::ZERO + 100 * PERIOD;
        let joined = MemberState::first_of_generation(0);
        let mut flood = Flood::default();
        let mut random = rumormill_protocol::seeded_rng(1);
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
