//! Counts false positives per observer.

use std::num::NonZeroU64;

use rumormill_protocol::{NodeId, NodeMap, Time};
use rumormill_results::{Run, metric};

use crate::truth::{Faults, Pair, ZoneMap};

/// The (observer, member) pairs with a false positive since the measured phase began. `FalsePositives` counts
/// distinct members instead.
#[derive(Debug, Default)]
pub(super) struct FalsePositivePairs {
    /// The latest declaration, by observer and member.
    pairs: NodeMap<NodeMap<Declaration>>,
    /// Declarations about healthy members.
    of_healthy: u64,
    /// Those among them that came from healthy observers.
    of_healthy_at_healthy: u64,
}

/// A time, followed by a bit for whether the two nodes were on the same side of all partitions, and a set bit.
#[derive(Clone, Copy, Debug)]
struct Declaration(NonZeroU64);

impl Declaration {
    fn new(at: Time, is_reachable: bool) -> Self {
        Self(NonZeroU64::MIN | (at.nanos() << 2) | (u64::from(is_reachable) << 1))
    }

    const fn at(self) -> Time {
        Time(self.0.get() >> 2)
    }

    const fn is_reachable(self) -> bool {
        self.0.get() & 2 != 0
    }
}

impl FalsePositivePairs {
    /// Records a false positive.
    pub(super) fn record_declaration(&mut self, at: Time, Pair { observer, member }: Pair, faults: &Faults) {
        let is_reachable = !faults.are_partitioned(observer, member);
        self.pairs.get_or_default(observer).insert(member, Declaration::new(at, is_reachable));
        if !is_reachable {
            return;
        }

        if !faults.ever_targets(member, observer) {
            self.of_healthy += 1;
            if !faults.ever_targets(observer, member) {
                self.of_healthy_at_healthy += 1;
            }
        }
    }

    /// When the observer last declared the member dead.
    pub(super) fn declared_at(&self, Pair { observer, member }: Pair) -> Option<Time> {
        self.get(observer, member).map(Declaration::at)
    }

    fn get(&self, observer: NodeId, member: NodeId) -> Option<Declaration> {
        self.pairs.get(observer)?.get(member).copied()
    }

    /// Records a false positive that persists at the end. One that was excused by a partition counts now if
    /// that partition has healed.
    pub(super) fn record_persisting(&mut self, Pair { observer, member }: Pair, faults: &Faults) {
        let is_counted = self.get(observer, member).is_some_and(Declaration::is_reachable);
        if !is_counted && !faults.are_partitioned(observer, member) && !faults.ever_targets(member, observer)
        {
            self.of_healthy += 1;
        }
    }

    /// Fills in the metrics about members without faults, and the pairs of each zone.
    pub(super) fn report(&self, zones: &ZoneMap, run: &mut Run) {
        run.metrics.set(metric::FALSE_POSITIVES_HEALTHY, self.of_healthy);
        run.metrics.set(metric::FALSE_POSITIVES_BOTH_HEALTHY, self.of_healthy_at_healthy);
        for (observer, members) in self.pairs.iter() {
            let Some(observer) = zones.name(observer) else { continue };
            for member in members.keys().filter_map(|member| zones.name(member)) {
                let zone = run.details.zones.entry(observer.to_owned()).or_default();
                *zone.false_positives.entry(member.to_owned()).or_default() += 1;
            }
        }
    }
}
