use std::collections::BTreeMap;

use rumormill_protocol::{NodeId, Time};

use super::Detection;
use crate::{
    AnomalyKind,
    truth::{Faults, Pair, ZoneMap},
};

/// Pairs of an observer and a live member that the observer declared dead, from the beginning of the measured phase to the
/// end of the run. `FalsePositives` counts members instead.
#[derive(Debug, Default)]
pub(super) struct FalsePositivePairs {
    /// The latest declaration, by observer and member.
    pairs: BTreeMap<(NodeId, NodeId), Declaration>,
    /// Declarations about members that no fault hits.
    of_healthy: u64,
    /// The part of these by observers that no fault hits either.
    of_healthy_at_healthy: u64,
}

#[derive(Clone, Copy, Debug)]
struct Declaration {
    at: Time,
    /// Whether no partition separated both nodes.
    is_in_reach: bool,
}

impl FalsePositivePairs {
    /// An observer declares a live member dead, or considers it dead when the measured phase begins. Returns what kind
    /// of anomaly this is.
    pub(super) fn record_declaration(
        &mut self,
        at: Time,
        Pair { observer, member }: Pair,
        faults: &Faults,
    ) -> AnomalyKind {
        let is_in_reach = !faults.separate_now(observer, member);
        self.pairs.insert((observer, member), Declaration { at, is_in_reach });
        if !is_in_reach {
            return AnomalyKind::DeclaredDeadByPartition;
        }
        if !faults.ever_hits(member, observer) {
            self.of_healthy += 1;
            if !faults.ever_hits(observer, member) {
                self.of_healthy_at_healthy += 1;
            }
        }
        let is_by_fault = faults.disturb(observer, member, at) || faults.disturb(member, observer, at);
        if is_by_fault { AnomalyKind::DeclaredDeadByFault } else { AnomalyKind::FalsePositive }
    }

    /// When the observer has last declared the live member dead.
    pub(super) fn declared_at(&self, Pair { observer, member }: Pair) -> Option<Time> {
        self.pairs.get(&(observer, member)).map(|declaration| declaration.at)
    }

    /// An observer considers a live member dead at the end. This counts if a partition explained the declaration, and is over.
    pub(super) fn record_persisting(&mut self, Pair { observer, member }: Pair, faults: &Faults) {
        let is_counted =
            self.pairs.get(&(observer, member)).is_some_and(|declaration| declaration.is_in_reach);
        if !is_counted && !faults.separate_now(observer, member) && !faults.ever_hits(member, observer) {
            self.of_healthy += 1;
        }
    }

    /// Fills in the metrics about members without faults, and the pairs of each zone.
    pub(super) fn fill_in(&self, zones: &ZoneMap, detection: &mut Detection) {
        detection.false_positives_of_healthy = self.of_healthy;
        detection.false_positives_of_healthy_at_healthy = self.of_healthy_at_healthy;
        for &(observer, member) in self.pairs.keys() {
            let observer_zone = zones.name(observer).and_then(|name| detection.by_zone.get_mut(name));
            if let Some((zone, member)) = observer_zone.zip(zones.name(member)) {
                *zone.false_positive_pairs.entry(member.to_owned()).or_default() += 1;
            }
        }
    }
}
