//! Chooses the runs that the live page follows.

use std::sync::{Arc, Weak};

use indicatif::ProgressBar;
use parking_lot::Mutex;
use rumormill_coordinator::{LiveRun, Variant};
use rumormill_report::{
    Layout,
    answer::description,
    chart::{Timeline, Track, load::live_step_charts},
    export::Exposition,
    html::live_page,
    layout::{Fact, describe_clusters},
};
use rumormill_results::{Conditions, Summary, SummaryKind, Threshold};
use rumormill_scenario::{Boot, Case};

use super::metrics::{self, Latencies};
use crate::invocation;

/// What a command has measured so far. Pages are rendered on request, so it costs nothing without a browser.
pub(crate) struct Dashboard {
    header: Layout,
    thresholds: Vec<Threshold>,
    has_joined: bool,
    /// In the order of the final report, so that colors don't change at the end.
    variants: Vec<String>,
    /// The runs in progress and the most recently finished ones, oldest first.
    runs: Mutex<Vec<WatchedRun>>,
    /// The terminal's progress bar, which advances even when it is hidden.
    progress: ProgressBar,
    /// The finished steps of a load test.
    summary: Mutex<Summary>,
}

struct WatchedRun {
    variant: String,
    label: String,
    state: Arc<Mutex<LiveRun>>,
    /// The latencies of the finished runs that this one replaced.
    earlier: Latencies,
}

impl WatchedRun {
    fn is_running(&self) -> bool {
        Arc::strong_count(&self.state) > 1
    }

    fn add_latencies_to(&self, sum: &mut Latencies) {
        let state = self.state.lock();
        sum.add(&state.convergence, &state.detection);
        sum.add(&self.earlier.convergence, &self.earlier.detection);
    }

    fn has_data(&self) -> bool {
        self.state.lock().status.is_some()
    }
}

impl Dashboard {
    /// Creates the dashboard for the `variants` of all sweep points, given the first point's `scenario`.
    pub(crate) fn new(case: &Case, variants: &[&Variant], progress: ProgressBar) -> Self {
        let clusters: Vec<_> = variants.iter().map(|variant| planned_cluster(variant)).collect();
        let clusters: Vec<_> = clusters.iter().collect();
        let mut conditions = describe_clusters(&clusters);
        // The other conditions are measured, so they only appear in the final report.
        conditions.retain(|fact| ["cluster", "network", "gossip"].contains(&fact.label.as_str()));
        conditions.extend(case.thresholds.iter().map(|threshold| Fact::new("threshold", threshold)));

        let mut names = Vec::new();
        for variant in variants {
            if !names.contains(&variant.name) {
                names.push(variant.name.clone());
            }
        }

        Self {
            header: Layout {
                scenario: case.name.clone(),
                title: description(
                    "Live view of",
                    &Vec::from_iter(names.iter().map(String::as_str)),
                    &clusters,
                    &[],
                    &case.name,
                ),
                invocation: invocation::current(),
                conditions,
                ..Layout::default()
            },
            thresholds: case.thresholds.iter().flat_map(|text| Threshold::parse(text, false)).collect(),
            has_joined: case.cluster.boot == Boot::Join,
            variants: names,
            runs: Mutex::default(),
            progress,
            summary: Mutex::default(),
        }
    }

    /// Adds a run that is about to start, and drops the variant's finished ones.
    pub(crate) fn begin_run(&self, variant: &str, label: &str) -> Weak<Mutex<LiveRun>> {
        let state = Arc::default();
        let handle = Arc::downgrade(&state);

        let mut runs = self.runs.lock();
        let mut earlier = Latencies::default();
        for run in runs.extract_if(.., |run| run.variant == *variant && !run.is_running() && run.has_data()) {
            run.add_latencies_to(&mut earlier);
        }

        runs.push(WatchedRun { variant: variant.to_owned(), label: label.to_owned(), state, earlier });
        handle
    }

    pub(super) fn page(&self) -> String {
        let tracks = self.variants.iter().map(|variant| self.track(variant)).collect();
        let timeline = Timeline { tracks, thresholds: self.thresholds.clone(), ..Timeline::default() };

        let mut header = self.header.clone();
        self.progress.message().lines().next().unwrap_or_default().clone_into(&mut header.remark);

        // A search doesn't know how many steps it has left.
        let done = self.progress.position() as f64 / self.progress.length().unwrap_or(1) as f64;
        let summary = self.summary.lock().clone();
        let done = (summary.kind == SummaryKind::Runs).then_some(done);
        live_page(&header, done, &live_step_charts(&summary), &timeline)
    }

    pub(crate) fn update_summary(&self, summary: &Summary) {
        self.summary.lock().clone_from(summary);
    }

    /// The history of the variant's oldest run in progress, or else of a finished one.
    fn track(&self, variant: &str) -> Track {
        let runs = self.runs.lock();
        let followed = runs.iter().filter(|run| run.variant == *variant).min_by_key(|run| !run.is_running());
        let state = followed.map(|run| run.state.lock().clone()).unwrap_or_default();

        Track {
            variant: variant.to_owned(),
            label: followed.map_or(variant, |run| &run.label).to_owned(),
            intervals: state.series.intervals(),
            faults: state.faults,
            stage_starts_seconds: state.stage_starts_seconds,
            has_joined: self.has_joined,
            measured: state.measured,
            ..Track::default()
        }
    }

    /// The gauges of each variant's oldest run in progress and the latencies of all its runs, in the Prometheus
    /// text format.
    pub(super) fn metrics(&self) -> String {
        let runs = self.runs.lock();
        let mut exposition = Exposition::default();
        for variant in &self.variants {
            let followed = runs.iter().find(|run| run.variant == *variant && run.is_running());
            if let Some(status) = followed.and_then(|run| run.state.lock().status.clone()) {
                metrics::add(&mut exposition, &self.header.scenario, variant, &status);
            }

            let mut latencies = Latencies::default();
            for run in runs.iter().filter(|run| run.variant == *variant) {
                run.add_latencies_to(&mut latencies);
            }
            latencies.export(&mut exposition, &self.header.scenario, variant);
        }
        exposition.text()
    }
}

/// The conditions that are known before a variant runs.
fn planned_cluster(variant: &Variant) -> Conditions {
    let case = &variant.case;
    Conditions {
        program: variant.has_programs().then(|| variant.case.subject().name.clone()),
        ..Conditions::planned(case)
    }
}
