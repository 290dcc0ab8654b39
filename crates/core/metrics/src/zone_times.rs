use std::{collections::BTreeMap, time::Duration};

use rumormill_protocol::NodeId;

use crate::{CensoredHistogram, ZoneConvergence, ZoneDetection, truth::ZoneMap};

/// The times that events at one node took to reach another node, by the zones of both nodes.
#[derive(Debug)]
pub(crate) struct ZoneTimes<'a> {
    zones: &'a ZoneMap,
    /// By zone of the receiver, then by zone of the origin. The key `None` has the times from all origins.
    times: BTreeMap<&'a str, BTreeMap<Option<&'a str>, CensoredHistogram>>,
    /// The times until events reached all nodes of a zone.
    of_all: BTreeMap<&'a str, CensoredHistogram>,
}

impl<'a> ZoneTimes<'a> {
    pub(crate) const fn new(zones: &'a ZoneMap) -> Self {
        Self { zones, times: BTreeMap::new(), of_all: BTreeMap::new() }
    }

    /// Adds the time `came` after which an event reached a node. `None` means that the event was still missing when the run ended,
    /// `waited` after its start.
    pub(crate) fn add(&mut self, from: NodeId, to: NodeId, came: Option<Duration>, waited: Duration) {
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
    pub(crate) fn add_all(&mut self, from: NodeId, came: &[(NodeId, Option<Duration>)], waited: Duration) {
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

    pub(crate) fn convergence(&self) -> BTreeMap<String, ZoneConvergence> {
        let mut by_zone = BTreeMap::new();
        for (zone, times) in &self.times {
            let t100_us = self.of_all.get(zone).map(CensoredHistogram::summary).unwrap_or_default();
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

    /// Reports for all zones, with the number of their nodes and the times from all origins.
    pub(crate) fn detection(&self) -> BTreeMap<String, ZoneDetection> {
        let mut all: BTreeMap<_, ZoneDetection> =
            self.zones.names().iter().map(|name| (name.clone(), ZoneDetection::default())).collect();
        for node in 0..self.zones.residents as u32 {
            if let Some(zone) = self.zones.name(NodeId(node)).and_then(|name| all.get_mut(name)) {
                zone.nodes += 1;
            }
        }
        for (name, zone) in &mut all {
            let times = self.times.get(name.as_str()).and_then(|times| times.get(&None));
            zone.pairs_us = times.map(CensoredHistogram::summary).unwrap_or_default();
        }
        all
    }
}
