use std::collections::{BTreeMap, BTreeSet};

use rumormill_protocol::{NodeId, Time};

use super::{Detection, FalseDeathSpan};
use crate::{
    AnomalyKind,
    time::micros,
    truth::{Faults, Pair, ZoneMap},
};

/// Pairs of an observer and a live member that the observer declared dead, from the beginning of the measured phase to the
/// end of the run. `FalseAlarms` counts members instead.
#[derive(Debug, Default)]
pub(super) struct FalseDeaths {
    /// The beginning of the measured phase.
    start: Time,
    /// By observer and member.
    pairs: BTreeMap<(NodeId, NodeId), FalseDeath>,
    /// Declarations about members that no fault hits.
    unprovoked: u64,
    /// The part of these by observers that no fault hits either.
    unprovoked_at_healthy: u64,
    /// False deaths between nodes that no partition separates, by the zones of observer and member.
    spans: BTreeMap<(Option<u8>, Option<u8>), DeadSpan>,
}

/// The false death of a member at one observer.
#[derive(Clone, Copy, Debug, Default)]
struct FalseDeath {
    /// Whether the observer was healthy at one of its declarations.
    at_healthy: bool,
    /// Whether no partition separated both nodes at the latest declaration.
    is_in_reach: bool,
    /// The time of the latest declaration.
    at: Time,
}

/// The time in which nodes of one zone considered live nodes of another zone dead.
#[derive(Debug)]
struct DeadSpan {
    from: Time,
    until: Time,
    persists: bool,
    members: BTreeSet<NodeId>,
}

impl FalseDeaths {
    pub(super) fn new(start: Time) -> Self {
        Self { start, ..Self::default() }
    }

    /// An observer declares a live member dead, or considers it dead when the measured phase begins. Returns what kind
    /// of anomaly this is.
    pub(super) fn record_declaration(
        &mut self,
        at: Time,
        Pair { observer, member }: Pair,
        faults: &Faults,
        zones: &ZoneMap,
    ) -> AnomalyKind {
        let healthy = !faults.disturb(observer, member, at);
        let is_in_reach = !faults.separate_now(observer, member);
        let death = self.pairs.entry((observer, member)).or_default();
        death.at_healthy |= healthy;
        death.is_in_reach = is_in_reach;
        death.at = at;
        if !is_in_reach {
            return AnomalyKind::DeathByPartition;
        }
        let is_healthy = !faults.ever_hits(member, observer);
        let are_both_healthy = is_healthy && !faults.ever_hits(observer, member);
        if is_healthy {
            self.unprovoked += 1;
        }
        if are_both_healthy {
            self.unprovoked_at_healthy += 1;
        }
        self.extend_span(at, Pair { observer, member }, zones);
        let is_by_fault = !healthy || faults.disturb(member, observer, at);
        if is_by_fault { AnomalyKind::DeathByFault } else { AnomalyKind::FalseDeath }
    }

    /// When the observer has last declared the live member dead.
    pub(super) fn declared_at(&self, Pair { observer, member }: Pair) -> Option<Time> {
        self.pairs.get(&(observer, member)).map(|death| death.at)
    }

    /// An observer gives up a false death.
    pub(super) fn record_end(&mut self, at: Time, pair: Pair, zones: &ZoneMap) {
        self.extend_span(at, pair, zones);
    }

    /// An observer considers a live member dead at the end.
    pub(super) fn record_persisting(&mut self, at: Time, pair: Pair, faults: &Faults, zones: &ZoneMap) {
        let Pair { observer, member } = pair;
        if let Some(span) = self.extend_span(at, pair, zones) {
            span.persists = true;
        } else if !faults.separate_now(observer, member) {
            // The partition that explained this death is over.
            if !faults.ever_hits(member, observer) {
                self.unprovoked += 1;
            }
        }
    }

    /// Adds a false death to the span of its zones. Returns `None` if a partition separated the nodes.
    fn extend_span(
        &mut self,
        at: Time,
        Pair { observer, member }: Pair,
        zones: &ZoneMap,
    ) -> Option<&mut DeadSpan> {
        self.pairs.get(&(observer, member)).filter(|death| death.is_in_reach)?;
        let new = DeadSpan { from: at, until: at, persists: false, members: BTreeSet::new() };
        let span = self.spans.entry((zones.zone_index(observer), zones.zone_index(member))).or_insert(new);
        span.from = span.from.min(at);
        span.until = span.until.max(at);
        span.members.insert(member);
        Some(span)
    }

    /// Declarations so far about members that no fault hits.
    pub(super) fn unprovoked_count(&self) -> u64 {
        self.unprovoked
    }

    /// Fills in the metrics about pairs and about members without faults.
    pub(super) fn detection(&self, zones: &ZoneMap, detection: &mut Detection) {
        detection.false_deaths_of_healthy = self.unprovoked;
        detection.false_deaths_of_healthy_at_healthy = self.unprovoked_at_healthy;
        for (&(observer, member), death) in &self.pairs {
            detection.false_dead_pairs += 1;
            if death.at_healthy {
                detection.false_dead_pairs_at_healthy += 1;
            }
            let observer_zone = zones.name(observer).and_then(|name| detection.by_zone.get_mut(name));
            if let Some((zone, member)) = observer_zone.zip(zones.name(member)) {
                *zone.false_dead_pairs.entry(member.to_owned()).or_default() += 1;
            }
        }
        for (&(observer_zone, member_zone), span) in &self.spans {
            detection.false_death_spans.push(FalseDeathSpan {
                by_zone: observer_zone.map(|zone| zones.names()[usize::from(zone)].clone()),
                of_zone: member_zone.map(|zone| zones.names()[usize::from(zone)].clone()),
                nodes: span.members.len() as u64,
                from_us: micros(span.from - self.start),
                until_us: (!span.persists).then(|| micros(span.until - self.start)),
            });
        }
    }
}
