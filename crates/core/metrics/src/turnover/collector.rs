use std::collections::BTreeMap;

use rumormill_metrics::{Awaited, Turnover as TurnoverReport};
use rumormill_protocol::{NodeId, Time};

use super::{lives::Lives, pending::Pending};

/// Tracks joins and leaves until all nodes know about them. Stores one bit for each pair of a joining or
/// leaving node and another node.
#[derive(Debug, Default)]
pub(super) struct Turnover {
    arrivals: BTreeMap<NodeId, Arrival>,
    goodbyes: BTreeMap<NodeId, (Time, Pending)>,
}

#[derive(Debug)]
struct Arrival {
    at: Time,
    /// Members that the new node has reported alive.
    knows: Pending,
    /// Whether the new node has gone down since its join.
    gone: bool,
}

impl Turnover {
    /// A new node joins.
    pub(super) fn joined(&mut self, at: Time, node: NodeId, lives: &Lives) {
        let knows = Pending::new(at, lives.count_throughout());
        self.arrivals.insert(node, Arrival { at, knows, gone: false });
    }

    /// A node leaves and already counts as down.
    pub(super) fn left(&mut self, at: Time, node: NodeId, lives: &Lives) {
        let mut missed = Pending::new(at, lives.count_throughout());
        // An observer that never heard of a new node does not report its leave.
        lives.unaware(node).for_each(|observer| missed.sign(at, observer, true));
        self.goodbyes.insert(node, (at, missed));
    }

    /// A node went down for any reason. `throughout` tells whether it was up for the whole run until now.
    pub(super) fn gone(&mut self, at: Time, node: NodeId, throughout: bool) {
        if let Some(arrival) = self.arrivals.get_mut(&node) {
            arrival.gone = true;
        }
        if throughout {
            let there = self.arrivals.values_mut().filter(|arrival| !arrival.gone);
            let arrivals = there.map(|arrival| &mut arrival.knows);
            let goodbyes = self.goodbyes.values_mut().map(|(_, missed)| missed);
            arrivals.chain(goodbyes).for_each(|pending| pending.gone(at, node));
        }
    }

    /// `observer` considers `member` alive.
    pub(super) fn knows(&mut self, at: Time, observer: NodeId, member: NodeId, lives: &Lives) {
        if let Some(arrival) = self.arrivals.get_mut(&observer) {
            arrival.knows.sign(at, member, lives.is_throughout(member));
        }
    }

    /// `observer` considers `member` dead or left.
    pub(super) fn misses(&mut self, at: Time, observer: NodeId, member: NodeId, lives: &Lives) {
        if let Some((_, missed)) = self.goodbyes.get_mut(&member) {
            missed.sign(at, observer, lives.is_throughout(observer));
        }
    }

    /// Whether a new node and all permanent nodes know each other. Also true if the new node has left.
    pub(super) fn is_integrated(&self, node: NodeId, lives: &Lives) -> bool {
        self.arrivals.get(&node).is_some_and(|arrival| {
            arrival.gone || arrival.knows.complete().is_some() && lives.is_known_again(node)
        })
    }

    /// Whether all joins and leaves have become known.
    pub(super) fn settled(&self, lives: &Lives) -> bool {
        self.arrivals.keys().all(|&node| self.is_integrated(node, lives))
            && self.goodbyes.values().all(|(_, missed)| missed.complete().is_some())
    }

    /// Computes the figures of a run that ended at `end`. Without standard errors, because nodes that join at
    /// the same time are not independent.
    pub(super) fn report(&self, end: Time, lives: &Lives) -> TurnoverReport {
        let [mut known, mut knows, mut missed] = [(); 3].map(|()| Awaited::default());
        for (&node, arrival) in &self.arrivals {
            let times = [(&mut known, lives.known_again_at(node)), (&mut knows, arrival.knows.complete())];
            for (times, at) in times {
                match at {
                    Some(at) => times.came(at - arrival.at),
                    None if !arrival.gone => times.missing(end - arrival.at),
                    None => {}
                }
            }
        }
        for (left, pending) in self.goodbyes.values() {
            match pending.complete() {
                Some(at) => missed.came(at - *left),
                None => missed.missing(end - *left),
            }
        }
        TurnoverReport {
            joined: self.arrivals.len() as u64,
            left: self.goodbyes.len() as u64,
            known_us: known.summary(),
            knows_us: knows.summary(),
            missed_us: missed.summary(),
            data_us: lives.data_times(end).summary(),
            ..TurnoverReport::default()
        }
    }
}
