//! Synthetic runs, and shortcuts for summarizing and rendering them.

use std::time::Duration;

use rumormill_report::{Detail, Layout, summary_files, terminal};
use rumormill_results::{
    CensoredHistogram, Conditions, Histogram, Invocation, Metric, Problem, RatioVariants, Report, Run,
    Severity, SummaryBuilder, Threshold, metric,
};
use rumormill_scenario::BackendKind;

/// A warning that affects neither the status nor the ratios.
pub(crate) fn overflow(connections: u64) -> Problem {
    let text = format!(
        "{connections} connections were closed because their send queues overflowed. Reduce the state size \
         or sync less often."
    );
    Problem::new(Severity::Warning, "gossip-backlog", text)
}

/// Invalidates all metrics.
pub(crate) fn saturated() -> Problem {
    let text = "Scheduler lag was 180 ms (p99), so both latency and bandwidth depend on this machine. Run \
                fewer nodes.";
    Problem::new(Severity::Saturated, "cpu-overload", text)
}

/// Invalidates only the latencies.
pub(crate) fn busy() -> Problem {
    let text =
        "The machine's CPU utilization was 100%, which leaves no headroom for bursts. Run fewer nodes.";
    Problem::new(Severity::Delayed, "cpu-overload", text)
}

/// A valid run in which each node sends `bandwidth` B/s and 2% of the state changes per second.
pub(crate) fn run(name: &str, bandwidth: f64) -> Run {
    let mut run = Run::default();
    run.labels.scenario = "synthetic".into();
    run.labels.variant = name.into();
    run.conditions =
        Conditions { backend: BackendKind::Sim, nodes: 100, measured_seconds: 30.0, ..Conditions::default() };
    run.metrics.set(metric::STATE_CHANGES, 0.02);
    run.metrics.set(metric::BANDWIDTH, bandwidth);
    run.metrics.set(metric::WRITES, 30);
    run
}

/// Builds up a synthetic run.
pub(crate) trait Synthetic: Sized {
    fn with(self, change: impl FnOnce(&mut Run)) -> Run;

    fn problem(self, problem: Problem) -> Run {
        self.with(|run| run.verdict.add(problem))
    }

    /// Moves the run to a point such as `cluster.nodes=10, node.fanout=2`.
    fn at(self, point: &str) -> Run {
        let pairs = point.split(", ").map(|pair| pair.split_once('=').expect("key=value"));
        self.with(|run| {
            run.labels.point = pairs.map(|(key, value)| (key, value.to_owned())).collect();
            run.conditions
                .list_settings(&Vec::from_iter(point.split(", ").map(|pair| pair.to_owned().into())));
        })
    }

    /// Sets the writes, given as counts and their convergence latency in microseconds.
    fn writes(self, writes: &[(usize, u64)]) -> Run {
        let latencies = histogram(writes.iter().flat_map(|&(count, us)| vec![us; count]));
        self.with(|run| {
            run.metrics.set(metric::WRITES, latencies.count());
            run.set_distribution(metric::CONVERGENCE, latencies);
        })
    }

    fn unfinished_write(self, us: u64) -> Run {
        let mut latencies = CensoredHistogram::default();
        latencies.record_censored(Duration::from_micros(us));
        self.with(|run| {
            run.metrics.set(metric::WRITES, 1);
            run.set_distribution(metric::CONVERGENCE, latencies);
        })
    }
}

impl Synthetic for Run {
    fn with(mut self, change: impl FnOnce(&mut Run)) -> Run {
        change(&mut self);
        self.mark_invalid_metrics();
        self
    }
}

pub(crate) fn histogram(times_us: impl IntoIterator<Item = u64>) -> Histogram {
    let mut histogram = Histogram::default();
    times_us.into_iter().for_each(|us| histogram.record(Duration::from_micros(us)));
    histogram
}

pub(crate) fn named(name: &str) -> Metric {
    Metric::find(name).unwrap_or_else(|| panic!("unknown metric {name}"))
}

/// A builder that still awaits all of these runs. The runs of each row get the seeds 1, 2 and so on.
pub(crate) fn plan(runs: &[Run]) -> SummaryBuilder {
    let rows: Vec<_> =
        runs.iter().map(|run| (run.labels.point.clone(), run.labels.variant.clone())).collect();
    let planned = rows.iter().enumerate().map(|(index, row)| {
        let seed = rows[..=index].iter().filter(|other| *other == row).count();
        (row.0.clone(), row.1.clone(), seed as u64)
    });
    let invocation = Invocation { machine: runs[0].origin.machine.clone(), ..Invocation::default() };
    let mut builder = SummaryBuilder::new(&runs[0].labels.scenario, invocation, planned);
    builder.reference = Some(RatioVariants { baseline: "delta", headline: ["full", "delta"] });
    builder
}

pub(crate) fn collect(runs: &[Run]) -> SummaryBuilder {
    let mut builder = plan(runs);
    for (index, run) in runs.iter().enumerate() {
        builder.add(index, run);
    }
    builder
}

pub(crate) fn report(runs: &[Run]) -> Report {
    collect(runs).report()
}

pub(crate) fn evaluate(runs: &[Run], threshold: &str) -> Report {
    let mut builder = collect(runs);
    builder.thresholds.push(Threshold::parse(threshold, false).expect("a threshold"));
    builder.report()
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

/// The cells after this label in the terminal, without the row's symbol and its bar.
pub(crate) fn row<'a>(text: &'a str, label: &str) -> Vec<&'a str> {
    let lines = text.lines().map(|line| line.trim_start_matches([' ', '✓', '✗']));
    let lines = lines.filter_map(|line| line.strip_prefix(label)?.strip_prefix("  "));
    let cells: Vec<_> = lines
        .flat_map(|line| line.split("  "))
        .map(|cell| cell.trim_matches([' ', '━', '╸']))
        .filter(|cell| !cell.is_empty())
        .collect();
    assert!(!cells.is_empty(), "no row {label:?} in\n{text}");
    cells
}
