//! Live metrics for Prometheus.

use rumormill_coordinator::{LiveStatus, Phase};
use rumormill_report::export::Exposition;
use rumormill_results::Histogram;

/// The media type of Prometheus's text format.
pub(super) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// A variant's latencies over all its runs. A run often ends between two scrapes, right after it has detected
/// its crashes.
#[derive(Default)]
pub(super) struct Latencies {
    pub(super) convergence: Histogram,
    pub(super) detection: Histogram,
}

impl Latencies {
    pub(super) fn add(&mut self, convergence: &Histogram, detection: &Histogram) {
        self.convergence.add(convergence);
        self.detection.add(detection);
    }

    pub(super) fn export(&self, exposition: &mut Exposition, case: &str, variant: &str) {
        let labels = [("scenario", case), ("variant", variant)];
        let help = "Time until a write reached all live nodes.";
        exposition.add_latencies("rumormill_live_convergence_seconds", help, &labels, &self.convergence);

        let help = "Time until all live nodes detected a crash.";
        exposition.add_latencies("rumormill_live_detection_seconds", help, &labels, &self.detection);
    }
}

/// Adds the gauges of a running variant.
pub(super) fn add(exposition: &mut Exposition, case: &str, variant: &str, snapshot: &LiveStatus) {
    let labels = [("scenario", case), ("variant", variant)];
    for phase in [Phase::Boot, Phase::Settle, Phase::WarmUp, Phase::Measure, Phase::CoolDown, Phase::Crashes]
    {
        let labels = [labels[0], labels[1], ("phase", phase.name())];
        let is_current = f64::from(u8::from(snapshot.phase == phase));
        exposition.add("rumormill_phase", "1 for the current phase, 0 for others.", &labels, is_current);
    }

    for (name, help, value) in [
        (
            "rumormill_phase_seconds",
            "Time since the start of the current phase.",
            Some(snapshot.elapsed.as_secs_f64()),
        ),
        (
            "rumormill_left_seconds",
            "Upper bound on the remaining run time, in cluster time.",
            snapshot.left.map(|left| left.as_secs_f64()),
        ),
        ("rumormill_nodes_up", "Nodes that have not crashed.", Some(snapshot.nodes_up as f64)),
        (
            "rumormill_nodes_agreed",
            "Nodes whose membership view matches the set of live nodes.",
            Some(snapshot.nodes_with_full_membership as f64),
        ),
        ("rumormill_links_up", "Established connections.", Some(snapshot.open_connections as f64)),
        (
            "rumormill_live_wire_bytes_per_node_per_second",
            "Wire bytes sent per live node per second since the last update.",
            Some(snapshot.wire_bytes_per_node_per_second),
        ),
        (
            "rumormill_live_offered_writes_per_second",
            "Writes scheduled per second of cluster time since the last update.",
            snapshot.writes.map(|writes| writes.offered_per_second),
        ),
        (
            "rumormill_live_delivered_writes_per_second",
            "Writes delivered per second of cluster time since the last update.",
            snapshot.writes.map(|writes| writes.delivered_per_second),
        ),
        (
            "rumormill_live_scheduler_lag_seconds",
            "99th percentile of scheduler lag since the last update.",
            Some(snapshot.lag_p99_us as f64 / 1e6),
        ),
    ] {
        if let Some(value) = value {
            exposition.add(name, help, &labels, value);
        }
    }
}
