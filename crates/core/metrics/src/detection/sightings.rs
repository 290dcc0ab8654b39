use std::collections::BTreeMap;

use rumormill_metrics::{Concern, ConcernKind};
use rumormill_protocol::{NodeId, NodeSet, Time};

/// Maximum number of concerns in a result.
const CONCERNS_MAX: usize = 10;

/// Maximum number of members whose concerns are kept. In a broken cluster, every pair of nodes can have one.
const MEMBERS_MAX: usize = 100;

/// The members of which other nodes had a wrong opinion.
#[derive(Debug, Default)]
pub(super) struct Concerns(BTreeMap<(ConcernKind, NodeId), Sighting>);

#[derive(Debug)]
struct Sighting {
    at: Time,
    first: NodeId,
    nodes: NodeSet,
    count: u64,
}

impl Concerns {
    /// `observer` has a wrong opinion of `member`. `at` is the time when the first node had it, or of the event that it missed.
    pub(super) fn note(&mut self, kind: ConcernKind, member: NodeId, at: Time, observer: NodeId) {
        let is_full = match kind {
            // A partition separates many pairs, and all have the same reason.
            ConcernKind::DeathByPartition => self.0.keys().any(|(known, _)| *known == kind),
            _ => self.0.len() >= MEMBERS_MAX,
        };
        if is_full && !self.0.contains_key(&(kind, member)) {
            return;
        }
        let new = || Sighting { at, first: observer, nodes: NodeSet::default(), count: 0 };
        let sighting = self.0.entry((kind, member)).or_insert_with(new);
        if !sighting.nodes.contains(observer) {
            sighting.nodes.insert(observer);
            sighting.count += 1;
        }
    }

    /// The worst concerns, together with others. The measured phase began at `start`.
    pub(super) fn report(&self, start: Time, others: Vec<Concern>) -> Vec<Concern> {
        let mut all = others;
        all.extend(self.0.iter().map(|(&(kind, member), sighting)| Concern {
            kind,
            at_us: since(start, sighting.at),
            node: member.0,
            first: sighting.first.0,
            nodes: sighting.count,
            write: None,
        }));
        all.sort_by_key(|concern| (concern.kind, concern.at_us, concern.node));
        all.truncate(CONCERNS_MAX);
        all
    }
}

/// The time since the start of the measured phase, in microseconds. Negative before it.
pub(super) fn since(start: Time, at: Time) -> i64 {
    (at.0 as i64 - start.0 as i64) / 1_000
}
