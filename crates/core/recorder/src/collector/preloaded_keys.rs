//! Checks that the new and restarted nodes of a library or program get the initial keys.
//!
//! We can't read their state, so we follow the writes that they report.

use std::collections::{BTreeMap, BTreeSet};

use rumormill_protocol::{Dot, Key, NodeId, Time};
use rumormill_results::{Run, metric};

use crate::{
    collector::{Collector, End, Observation},
    truth::GroundTruth,
};

#[derive(Debug, Default)]
pub(crate) struct PreloadedKeysCollector {
    /// Each writer's initial keys, in the order in which it wrote them.
    keys: Vec<Vec<Key>>,
    /// The writes that each live node has reported since it joined or restarted.
    reported: BTreeMap<NodeId, BTreeSet<Dot>>,
}

impl Collector for PreloadedKeysCollector {
    #[inline]
    fn observe(&mut self, _: Time, observation: &Observation<'_>, _: &GroundTruth) {
        match *observation {
            _ if self.keys.is_empty() => {}
            Observation::Up(node) => drop(self.reported.insert(node, BTreeSet::new())),
            Observation::Down(departure) => drop(self.reported.remove(&departure.node)),
            Observation::Wrote { node, dot, .. } => self.record(node, dot),
            Observation::Applied { dot, arrivals } => {
                arrivals.iter().for_each(|(node, _)| self.record(*node, dot));
            }
            _ => {}
        }
    }

    fn is_settled(&self, truth: &GroundTruth) -> bool {
        self.count_missing(truth) == 0
    }

    /// A zero would claim more than we have checked, so it isn't reported.
    fn finish(&self, end: &End<'_>, run: &mut Run) {
        let is_impaired =
            end.truth.faults.all().iter().any(|fault| fault.is_active() && fault.impairs_nodes());
        let missing = self.count_missing(end.truth);
        if missing > 0 && !end.is_cut_off && !is_impaired {
            run.metrics.set(metric::LOST_KEYS, missing);
        }
    }
}

impl PreloadedKeysCollector {
    pub(crate) const fn new(keys: Vec<Vec<Key>>) -> Self {
        Self { keys, reported: BTreeMap::new() }
    }

    fn record(&mut self, node: NodeId, dot: Dot) {
        if let Some(dots) = self.reported.get_mut(&node) {
            dots.insert(dot);
        }
    }

    /// The number of initial keys that one live node has and another lacks.
    fn count_missing(&self, truth: &GroundTruth) -> u64 {
        let has_survivor = truth.generations.count_always_up() > 0;
        let writers = (0..self.keys.len() as u32).map(NodeId);
        let mut missing = 0;
        for writer in writers.filter(|writer| !truth.writes.may_expire(*writer, Time::ZERO)) {
            let held: Vec<_> =
                self.reported.values().map(|dots| self.held_keys(writer, dots, truth)).collect();
            for key in &self.keys[writer.index()] {
                let holders = held.iter().filter(|keys| keys.contains(key)).count();
                missing += u64::from(holders < held.len() && (has_survivor || holders > 0));
            }
        }
        missing
    }

    /// A writer's keys for which `dots` contain some value.
    fn held_keys<'a>(
        &'a self,
        writer: NodeId,
        dots: &BTreeSet<Dot>,
        truth: &'a GroundTruth,
    ) -> BTreeSet<&'a Key> {
        let own = dots.range(Dot { writer, counter: 0 }..=Dot { writer, counter: u64::MAX });
        let version = own.clone().next_back().map_or(0, |dot| dot.counter);
        let mut held: BTreeSet<_> = own.filter_map(|dot| truth.writes.key(*dot)).collect();

        let counters = (1..=truth.writes.last_initial(writer)).rev();
        for (key, counter) in self.keys[writer.index()].iter().rev().zip(counters) {
            if dots.contains(&Dot { writer, counter }) || truth.writes.are_ordered() && counter <= version {
                held.insert(key);
            }
        }
        held
    }
}
