//! Latency histograms by source and destination zone.

use std::{collections::BTreeMap, time::Duration};

use rumormill_protocol::NodeId;
use rumormill_results::{CensoredHistogram, Metric, Run, metric};

use crate::truth::ZoneMap;

#[derive(Clone, Debug, Default)]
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

    /// Sets `metric` in each zone to the times from all origins.
    pub(crate) fn report(&self, metric: Metric, run: &mut Run) {
        for (&zone, times) in &self.times {
            run.details
                .zones
                .entry(self.name(zone))
                .or_default()
                .metrics
                .set_distribution(metric, &times[&None]);
        }
    }

    pub(crate) fn report_writes(&self, run: &mut Run) {
        self.report(metric::DELIVERY, run);
        for (&index, complete) in &self.complete {
            let zone = run.details.zones.entry(self.name(index)).or_default();
            zone.metrics.set_distribution(metric::CONVERGENCE, complete);
            for (origin, times) in self.times[&index].iter().filter(|(_, times)| times.count() > 0) {
                let median = times.observed.quantile(0.5) as f64 / 1e6;
                zone.delivery_seconds.extend(origin.map(|origin| (self.name(origin), median)));
            }
        }
    }

    fn name(&self, zone: u8) -> String {
        self.zones.names()[usize::from(zone)].clone()
    }
}
