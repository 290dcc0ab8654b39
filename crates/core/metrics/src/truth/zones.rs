use std::{collections::BTreeMap, time::Duration};

use rumormill_metrics::{Awaited, ZoneConvergence, ZoneDetection};
use rumormill_protocol::NodeId;
use rumormill_scenario::Scenario;

/// The zone of each node. Empty if the scenario has no zones.
#[derive(Clone, Debug, Default)]
pub(crate) struct Zones {
    names: Vec<String>,
    /// The index of the zone in `names`, by node number.
    of: Vec<u8>,
    /// The number of nodes that start with the run. Others join later.
    residents: usize,
}

impl Zones {
    pub(crate) fn of_scenario(scenario: &Scenario) -> Self {
        Self {
            names: scenario.zones.iter().map(|zone| zone.name.clone()).collect(),
            of: scenario.zone_of_nodes(),
            residents: scenario.cluster.nodes,
        }
    }

    /// The name of a node's zone. `None` without zones.
    pub(crate) fn name(&self, node: NodeId) -> Option<&str> {
        self.number(node).map(|number| self.names[usize::from(number)].as_str())
    }

    /// The position of a node's zone in [`Zones::names`]. `None` without zones.
    pub(crate) fn number(&self, node: NodeId) -> Option<u8> {
        self.of.get(node.index()).copied().filter(|&number| usize::from(number) < self.names.len())
    }

    pub(crate) fn names(&self) -> &[String] {
        &self.names
    }

    /// Empty reports for all zones, with the number of nodes of each.
    pub(super) fn observers(&self) -> BTreeMap<String, ZoneDetection> {
        let mut all: BTreeMap<_, ZoneDetection> =
            self.names.iter().map(|name| (name.clone(), ZoneDetection::default())).collect();
        for node in 0..self.residents as u32 {
            if let Some(zone) = self.name(NodeId(node)).and_then(|name| all.get_mut(name)) {
                zone.nodes += 1;
            }
        }
        all
    }
}

/// The times that events at one node took to reach another node, by the zones of both nodes.
#[derive(Debug)]
pub(super) struct ZoneTimes<'a> {
    zones: &'a Zones,
    /// By zone of the receiver, then by zone of the origin. The key `None` has the times from all origins.
    times: BTreeMap<&'a str, BTreeMap<Option<&'a str>, Awaited>>,
    /// The times until events reached all nodes of a zone.
    of_all: BTreeMap<&'a str, Awaited>,
}

impl<'a> ZoneTimes<'a> {
    pub(super) const fn new(zones: &'a Zones) -> Self {
        Self { zones, times: BTreeMap::new(), of_all: BTreeMap::new() }
    }

    /// Adds the time `came` after which an event reached a node. `None` means that the event was still missing when the run ended,
    /// `waited` after its start.
    pub(super) fn add(&mut self, from: NodeId, to: NodeId, came: Option<Duration>, waited: Duration) {
        let Some(to) = self.zones.name(to) else { return };
        let of_zone = self.times.entry(to).or_default();
        for origin in [None, self.zones.name(from)] {
            let times = of_zone.entry(origin).or_default();
            match came {
                Some(time) => times.came(time),
                None => times.missing(waited),
            }
        }
    }

    /// Adds the time after which an event reached each of these nodes.
    pub(super) fn add_all(&mut self, from: NodeId, came: &[(NodeId, Option<Duration>)], waited: Duration) {
        let mut last = BTreeMap::<&str, Option<Duration>>::new();
        for &(to, came) in came {
            self.add(from, to, came, waited);
            if let Some(zone) = self.zones.name(to) {
                let last = last.entry(zone).or_insert(Some(Duration::ZERO));
                // One missing node decides.
                *last = last.zip(came).map(|(last, came)| last.max(came));
            }
        }
        for (zone, last) in last {
            let times = self.of_all.entry(zone).or_default();
            match last {
                Some(time) => times.came(time),
                None => times.missing(waited),
            }
        }
    }

    pub(super) fn convergence(&self) -> BTreeMap<String, ZoneConvergence> {
        let mut by_zone = BTreeMap::new();
        for (zone, times) in &self.times {
            let t100_us = self.of_all.get(zone).map(Awaited::summary).unwrap_or_default();
            let mut report = ZoneConvergence { t100_us, ..ZoneConvergence::default() };
            for (from, times) in times {
                match from {
                    Some(from) => drop(report.from.insert((*from).to_owned(), times.summary())),
                    None => report.pairs_us = times.summary(),
                }
            }
            by_zone.insert((*zone).to_owned(), report);
        }
        by_zone
    }

    /// Fills in the times from all origins.
    pub(super) fn detection(&self, by_zone: &mut BTreeMap<String, ZoneDetection>) {
        for (name, zone) in by_zone {
            let all = self.times.get(name.as_str()).and_then(|times| times.get(&None));
            zone.pairs_us = all.map(Awaited::summary).unwrap_or_default();
        }
    }
}
