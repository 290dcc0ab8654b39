//! Keeps jitter from reordering packets to the same destination.

use rumormill_protocol::{NodeId, Time};

/// Tables smaller than this aren't worth pruning.
const MIN_PRUNE_THRESHOLD: usize = 8;

/// The last scheduled arrival for each destination, which later packets must not precede.
///
/// Usually all of them are in the past, in which case the lookup is skipped.
#[derive(Debug, Default)]
pub(super) struct ArrivalOrder {
    /// Sorted by destination.
    times: Vec<(Option<NodeId>, Time)>,
    /// The maximum of `times`.
    latest: Time,
    /// The size at which past entries are next pruned.
    prune_threshold: usize,
}

impl ArrivalOrder {
    /// The earliest time that a packet may arrive at `to`. Anything up to `now` means there is no constraint.
    pub(super) fn earliest_arrival(&self, now: Time, to: Option<NodeId>) -> Time {
        if self.latest <= now {
            return Time::ZERO;
        }
        self.index(to).map_or(Time::ZERO, |position| self.times[position].1)
    }

    /// Records a packet's scheduled arrival.
    pub(super) fn raise(&mut self, now: Time, to: Option<NodeId>, arrival: Time) {
        if self.latest <= now {
            self.times.clear();
        } else if self.times.len() >= self.prune_threshold {
            self.times.retain(|(_, bound)| *bound > now);
            self.prune_threshold = (2 * self.times.len()).max(MIN_PRUNE_THRESHOLD);
        }

        match self.index(to) {
            Ok(position) => self.times[position].1 = arrival,
            Err(position) => self.times.insert(position, (to, arrival)),
        }
        self.latest = self.latest.max(arrival);
    }

    fn index(&self, to: Option<NodeId>) -> Result<usize, usize> {
        self.times.binary_search_by_key(&to, |(known, _)| *known)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::RngExt;
    use rumormill_protocol::seeded_rng;

    use super::*;

    #[test]
    fn matches_a_reference_map() {
        let mut random = seeded_rng(1);
        let mut arrival_order = ArrivalOrder::default();
        let mut model = BTreeMap::new();
        let mut now = Time(1);
        let mut constrained = 0;

        for _ in 0..10_000 {
            now.0 += random.random_range(0..3);
            let id: u32 = random.random_range(0..40);
            let to = if id > 0 { Some(NodeId(id)) } else { None };

            let ahead = |bound: &Time| *bound > now;
            let found = arrival_order.earliest_arrival(now, to);
            let future_bound = if ahead(&found) { Some(found) } else { None };
            assert_eq!(future_bound, model.get(&to).copied().filter(ahead));
            constrained += usize::from(ahead(&found));

            // Sometimes so much time passes that all earlier packets have arrived.
            now.0 += if random.random_bool(0.02) { 100 } else { 0 };
            let arrival = Time(now.0 + random.random_range(1..40)).max(found);
            arrival_order.raise(now, to, arrival);
            model.insert(to, arrival);
        }

        assert!(constrained > 1_000, "{constrained}");
        assert!(arrival_order.times.len() <= 40);
    }
}
