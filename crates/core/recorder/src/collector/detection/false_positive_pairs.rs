//! Counts false positives per observer.

use std::collections::BTreeMap;

use rumormill_protocol::{NodeId, Time};
use rumormill_results::{Run, metric};

use crate::truth::{Faults, Pair, ZoneMap};

/// The (observer, member) pairs with a false positive since the measured phase began. `FalsePositives` counts
/// distinct members instead.
#[derive(Debug, Default)]
pub(super) struct FalsePositivePairs {
    /// The latest declaration, by observer and member.
    pairs: BTreeMap<(NodeId, NodeId), Declaration>,
    /// Declarations about healthy members.
    of_healthy: u64,
    /// Those among them that came from healthy observers.
    of_healthy_at_healthy: u64,
}

#[derive(Clone, Copy, Debug)]
struct Declaration {
    at: Time,
    /// Whether the two nodes were on the same side of all partitions.
    is_reachable: bool,
}

impl FalsePositivePairs {
    /// Records a false positive.
    pub(super) fn record_declaration(&mut self, at: Time, Pair { observer, member }: Pair, faults: &Faults) {
        let is_reachable = !faults.are_partitioned(observer, member);
        self.pairs.insert((observer, member), Declaration { at, is_reachable });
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
        self.pairs.get(&(observer, member)).map(|declaration| declaration.at)
    }

    /// Records a false positive that persists at the end. One that was excused by a partition counts now if
    /// that partition has healed.
    pub(super) fn record_persisting(&mut self, Pair { observer, member }: Pair, faults: &Faults) {
        let is_counted =
            self.pairs.get(&(observer, member)).is_some_and(|declaration| declaration.is_reachable);
        if !is_counted && !faults.are_partitioned(observer, member) && !faults.ever_targets(member, observer)
        {
            self.of_healthy += 1;
        }
    }

    /// Fills in the metrics about members without faults, and the pairs of each zone.
    pub(super) fn report(&self, zones: &ZoneMap, run: &mut Run) {
        run.metrics.set(metric::FALSE_POSITIVES_HEALTHY, self.of_healthy);
        run.metrics.set(metric::FALSE_POSITIVES_BOTH_HEALTHY, self.of_healthy_at_healthy);
        for &(observer, member) in self.pairs.keys() {
            if let Some((observer, member)) = zones.name(observer).zip(zones.name(member)) {
                let zone = run.details.zones.entry(observer.to_owned()).or_default();
                *zone.false_positives.entry(member.to_owned()).or_default() += 1;
            }
        }
    }
}
