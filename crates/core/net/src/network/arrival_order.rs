use rumormill_protocol::{NodeId, Time};

/// Minimum number of entries before outdated ones are removed.
const PRUNE_THRESHOLD_MIN: usize = 8;

/// The earliest possible arrival of later packets for each destination, so that packets stay in order. Times
/// in the past have no effect. Usually all are in the past, and no lookup is needed.
#[derive(Debug, Default)]
pub(super) struct ArrivalOrder {
    /// In ascending order of destinations.
    times: Vec<(Option<NodeId>, Time)>,
    /// The latest of all times.
    latest: Time,
    /// Number of entries at which outdated ones are removed.
    prune_threshold: usize,
}

impl ArrivalOrder {
    /// The earliest arrival at a destination. `now` or earlier if there is no restriction.
    pub(super) fn earliest_arrival(&self, now: Time, to: Option<NodeId>) -> Time {
        if self.latest <= now {
            return Time::ZERO;
        }
        self.index(to).map_or(Time::ZERO, |position| self.times[position].1)
    }

    /// Records the arrival of a packet.
    pub(super) fn raise(&mut self, now: Time, to: Option<NodeId>, arrival: Time) {
        if self.latest <= now {
            self.times.clear();
        } else if self.times.len() >= self.prune_threshold {
            self.times.retain(|(_, floor)| *floor > now);
            self.prune_threshold = (2 * self.times.len()).max(PRUNE_THRESHOLD_MIN);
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
    use rumormill_protocol::generator;

    use super::*;

    #[test]
    fn floors_equal_a_map_without_past_times() {
        let mut random = generator(1);
        let mut arrival_order = ArrivalOrder::default();
        let mut model = BTreeMap::new();
        let mut now = Time(1);
        let mut standing = 0;
        for _ in 0..10_000 {
            now.0 += random.random_range(0..3);
            let id: u32 = random.random_range(0..40);
            let to = if id > 0 { Some(NodeId(id)) } else { None };
            let ahead = |floor: &Time| *floor > now;
            let found = arrival_order.earliest_arrival(now, to);
            let future_floor = if ahead(&found) { Some(found) } else { None };
            assert_eq!(future_floor, model.get(&to).copied().filter(ahead));
            standing += usize::from(ahead(&found));
            // Sometimes so much time passes that all earlier packets have arrived.
            now.0 += if random.random_bool(0.02) { 100 } else { 0 };
            let arrival = Time(now.0 + random.random_range(1..40)).max(found);
            arrival_order.raise(now, to, arrival);
            model.insert(to, arrival);
        }
        assert!(standing > 1_000 && arrival_order.times.len() <= 40, "{standing}");
    }
}
