//! Synthetic runs, and shortcuts for summarizing and rendering them.

use std::time::Duration;

use rumormill_metrics::{
    CensoredHistogram, Environment, Histogram, METHOD_VERSION, Measurement, Metric, Problem, RawData, Remedy,
    RunResult, SCHEMA_VERSION, Severity, Threshold, VariantResult, Verdict, WorkloadResult,
    convergence::TIME_TO_ALL,
};
use rumormill_report::{
    Collector, Detail, Layout, Report,
    summary::{Invocation, Point, RatioVariants},
    summary_files, terminal,
};
use rumormill_scenario::BackendKind;

/// A warning that affects neither the status nor the ratios.
pub(crate) const OVERFLOW: Problem = Problem::SendQueueOverflow { connections: 1, is_by_fault: false };
/// Invalidates all metrics.
pub(crate) const SATURATED: Problem =
    Problem::Lag { severity: Severity::Saturated, p99_us: 180_000, changes_bytes: true, remedy: REMEDY };
/// Invalidates only the latencies.
pub(crate) const BUSY: Problem =
    Problem::BusyCores { severity: Severity::Delayed, fraction: 1.0, remedy: REMEDY };

const REMEDY: Remedy = Remedy::FewerNodes { fitting_nodes: None };

/// A run of a cluster at a sweep point.
#[derive(Clone)]
pub(crate) struct Run {
    pub(crate) point: Point,
    pub(crate) result: RunResult,
    pub(crate) raw_data: RawData,
}

/// A valid run in which each node sends `bandwidth` B/s and 2% of the state changes per second.
pub(crate) fn run(name: &str, bandwidth: f64) -> Run {
    let mut variant = VariantResult {
        name: name.into(),
        protocol: "rumormill".into(),
        backend: Some(BackendKind::Sim),
        nodes: 100,
        measured_seconds: 30.0,
        workload: Some(WorkloadResult {
            changed_fraction_per_second: Some(0.02),
            ..WorkloadResult::default()
        }),
        ..VariantResult::default()
    };
    variant.bandwidth.wire_bytes_per_node_per_second.mean = bandwidth;
    variant.convergence.writes = 30;

    let result = RunResult {
        schema_version: SCHEMA_VERSION,
        method_version: METHOD_VERSION,
        tool: "rumormill 0.1.0".into(),
        seed: 1,
        backend: BackendKind::Sim,
        scenario: "synthetic".into(),
        scenario_toml: None,
        changed_settings: None,
        environment: Environment::default(),
        verdict: Verdict::default(),
        variants: vec![variant],
    };
    Run { point: Point::default(), result, raw_data: RawData::default() }
}

impl Run {
    pub(crate) fn with(mut self, change: impl FnOnce(&mut VariantResult)) -> Self {
        change(&mut self.result.variants[0]);
        self.result.verdict = self.result.variants[0].verdict.clone();
        self
    }

    pub(crate) fn problem(self, problem: Problem) -> Self {
        self.with(|variant| variant.verdict.add(problem))
    }

    /// Moves the run to a point such as `cluster.nodes=10, node.fanout=3`.
    pub(crate) fn at(mut self, point: &str) -> Self {
        let pairs = point.split(", ").map(|pair| pair.split_once('=').expect("key=value"));
        self.point = pairs.map(|(key, value)| (key, value.to_owned())).collect();
        self.result.changed_settings = Some(point.split(", ").map(str::to_owned).collect());
        self
    }

    /// Sets the writes, given as pairs of a count and a convergence latency in microseconds.
    pub(crate) fn writes(mut self, writes: &[(usize, u64)]) -> Self {
        let latencies = histogram(writes.iter().flat_map(|&(count, us)| vec![us; count]));
        let convergence = &mut self.result.variants[0].convergence;
        convergence.writes = latencies.count();
        convergence.reach_all_us = self.raw_data.histograms.insert_and_summarize(TIME_TO_ALL, latencies);
        self
    }

    /// Sets a single write that was still spreading when the run ended, `us` microseconds later.
    pub(crate) fn unfinished_write(mut self, us: u64) -> Self {
        let mut latencies = CensoredHistogram::default();
        latencies.record_censored(Duration::from_micros(us));
        let convergence = &mut self.result.variants[0].convergence;
        convergence.writes = 1;
        convergence.reach_all_us = self.raw_data.histograms.insert_and_summarize(TIME_TO_ALL, latencies);
        self
    }

    pub(crate) fn measurement(&self) -> Measurement {
        Measurement { result: self.result.clone(), raw_data: self.raw_data.clone() }
    }
}

pub(crate) fn histogram(times_us: impl IntoIterator<Item = u64>) -> Histogram {
    let mut histogram = Histogram::default();
    times_us.into_iter().for_each(|us| histogram.record(Duration::from_micros(us)));
    histogram
}

pub(crate) fn metric(name: &str) -> Metric {
    Metric::find(name).unwrap_or_else(|| panic!("unknown metric {name}"))
}

/// A collector that still awaits all of these runs. The runs of each row get the seeds 1, 2 and so on.
pub(crate) fn plan(runs: &[Run]) -> Collector {
    let rows: Vec<_> =
        runs.iter().map(|run| (run.point.clone(), run.result.variants[0].name.clone())).collect();
    let planned = rows.iter().enumerate().map(|(index, row)| {
        let seed = rows[..=index].iter().filter(|other| *other == row).count();
        (row.0.clone(), row.1.clone(), seed as u64)
    });
    let invocation = Invocation { machine: runs[0].result.environment.clone(), ..Invocation::default() };
    let mut collector = Collector::new(&runs[0].result.scenario, invocation, planned);
    collector.reference = Some(RatioVariants { baseline: "delta", headline: ["full", "delta"] });
    collector
}

pub(crate) fn collect(runs: &[Run]) -> Collector {
    let mut collector = plan(runs);
    for (index, run) in runs.iter().enumerate() {
        collector.add(index, run.measurement());
    }
    collector
}

pub(crate) fn report(runs: &[Run]) -> Report {
    collect(runs).report()
}

pub(crate) fn evaluate(runs: &[Run], threshold: &str) -> Report {
    let mut collector = collect(runs);
    collector.thresholds.push(Threshold::parse(threshold, false).expect("a threshold"));
    collector.report()
}

pub(crate) fn render(report: &Report, detail: Detail) -> String {
    terminal::render(&Layout::new(report, detail), &terminal::Options::default())
}

/// One of the files next to `summary.json`.
pub(crate) fn file(report: &Report, name: &str) -> String {
    let files = summary_files(report, &Layout::new(report, Detail::Summary));
    let file = files.into_iter().find(|file| file.name == name).expect("the file exists");
    String::from_utf8(file.content).expect("text")
}

/// The fields of a CSV column.
pub(crate) fn column(table: &str, name: &str) -> Vec<String> {
    let mut reader = csv::Reader::from_reader(table.as_bytes());
    let index = reader
        .headers()
        .expect("a header")
        .iter()
        .position(|other| other == name)
        .expect("the column exists");
    reader.records().map(|record| record.expect("valid CSV")[index].to_owned()).collect()
}

/// The cells after this label in the terminal, including those in continuation tables.
pub(crate) fn row<'a>(text: &'a str, label: &str) -> Vec<&'a str> {
    let lines = text.lines().filter_map(|line| line.trim_start().strip_prefix(label)?.strip_prefix("  "));
    let cells: Vec<_> =
        lines.flat_map(|line| line.split("  ")).map(str::trim).filter(|cell| !cell.is_empty()).collect();
    assert!(!cells.is_empty(), "no row {label:?} in\n{text}");
    cells
}
