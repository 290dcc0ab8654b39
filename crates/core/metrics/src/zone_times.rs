//! Latency histograms by source and destination zone.

use std::{collections::BTreeMap, time::Duration};

use rumormill_protocol::NodeId;

use crate::{CensoredHistogram, ZoneConvergence, ZoneDetection, truth::ZoneMap};

#[derive(Clone, Debug)]
pub(crate) struct ZoneTimes {
    zones: ZoneMap,
    /// By zone of the receiver, then by zone of the origin. The key `None` has the times from all origins.
    times: BTreeMap<u8, BTreeMap<Option<u8>, CensoredHistogram>>,
    /// The times until events reached all nodes of a zone.
    complete: BTreeMap<u8, CensoredHistogram>,
}

impl ZoneTimes {
    pub(crate) fn new(zones: &ZoneMap) -> Self {
        Self { zones: zones.clone(), times: BTreeMap::new(), complete: BTreeMap::new() }
    }

    /// Adds a sample. If `latency` is `None`, the event never arrived and the sample is censored at `waited`.
    pub(crate) fn add(&mut self, from: NodeId, to: NodeId, latency: Option<Duration>, waited: Duration) {
        let Some(to) = self.zones.zone_index(to) else { return };
        let by_origin = self.times.entry(to).or_default();
        for origin in [None, self.zones.zone_index(from)] {
            let times = by_origin.entry(origin).or_default();
            match latency {
                Some(time) => times.record_observed(time),
                None => times.record_censored(waited),
            }
        }
    }

    /// Adds the time after which an event reached each of these nodes.
    pub(crate) fn add_all(
        &mut self,
        from: NodeId,
        by_node: impl Iterator<Item = (NodeId, Option<Duration>)>,
        waited: Duration,
    ) {
        if self.zones.names().is_empty() {
            return;
        }

        let mut last = BTreeMap::<u8, Option<Duration>>::new();
        for (to, latency) in by_node {
            self.add(from, to, latency, waited);
            if let Some(zone) = self.zones.zone_index(to) {
                let last = last.entry(zone).or_insert(Some(Duration::ZERO));
                // The zone is complete when its last node has the event. If any node is missing it, the time
                // is `None`.
                *last = last.zip(latency).map(|(last, latency)| last.max(latency));
            }
        }

        for (zone, last) in last {
            let times = self.complete.entry(zone).or_default();
            match last {
                Some(time) => times.record_observed(time),
                None => times.record_censored(waited),
            }
        }
    }

    pub(crate) fn convergence(&self) -> BTreeMap<String, ZoneConvergence> {
        let mut by_zone = BTreeMap::new();
        for (&zone, times) in &self.times {
            let reach_all_us = self.complete.get(&zone).map(CensoredHistogram::summary).unwrap_or_default();
            let mut report = ZoneConvergence { reach_all_us, ..ZoneConvergence::default() };
            for (&from, times) in times {
                match from {
                    Some(from) => drop(report.by_writer_zone.insert(self.name(from), times.summary())),
                    None => report.delivery_latency_us = times.summary(),
                }
            }
            by_zone.insert(self.name(zone), report);
        }
        by_zone
    }

    fn name(&self, zone: u8) -> String {
        self.zones.names()[usize::from(zone)].clone()
    }

    /// Reports for all zones, with the number of their nodes and the times from all origins.
    pub(crate) fn detection(&self) -> BTreeMap<String, ZoneDetection> {
        let mut all: BTreeMap<_, ZoneDetection> =
            self.zones.names().iter().map(|name| (name.clone(), ZoneDetection::default())).collect();
        for node in 0..self.zones.initial_nodes as u32 {
            if let Some(zone) = self.zones.name(NodeId(node)).and_then(|name| all.get_mut(name)) {
                zone.nodes += 1;
            }
        }

        for (&zone, times) in &self.times {
            let latency = times.get(&None).map(CensoredHistogram::summary).unwrap_or_default();
            all.entry(self.name(zone)).or_default().detection_latency_us = latency;
        }
        all
    }
}
