//! The files in a result directory: rendering them, and reading back those that charts need.

use std::io;

use rumormill_metrics::{
    DistributionSpec, Histogram, Histograms, Measurement, RawData, RunResult, StageResult, VariantResult,
    bandwidth, convergence, detection, usage,
};

use crate::{
    export::{
        FileProblem, SavedFileError, curve, events, hgrm, hlog, markdown, nodes, over_time, prometheus,
        series, tables,
    },
    html,
    layout::Layout,
    summary::{Report, Row, Summary, stem},
};

/// The HTML report.
pub const HTML: &str = "report.html";
/// The summary as Markdown.
pub const MARKDOWN: &str = "summary.md";
/// The summary as CSV.
pub const SUMMARY_CSV: &str = "summary.csv";
/// The subdirectory for histograms.
const HISTOGRAMS: &str = "histograms";

const RUNS_CSV: &str = "runs.csv";
const SERIES: &str = "series.csv";
const CURVE: &str = "convergence.csv";
const WRITES: &str = "writes.csv";
const EVENTS: &str = "events.csv";
const NODES: &str = "nodes.csv";
const GAUGES: &str = "metrics.prom";

/// The distributions that get a percentile file. The log has all of them.
const PLOTTED: [(DistributionSpec, &str); 5] = [
    (bandwidth::SENT_PER_SECOND, "bandwidth"),
    (convergence::TIME_TO_ALL, "convergence"),
    (convergence::DELIVERY, "delivery"),
    (detection::PER_OBSERVER, "detection"),
    (usage::SCHEDULER_LAG, "lag"),
];

/// A rendered output file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Export {
    /// The path relative to the result's directory.
    pub name: String,
    /// The content.
    pub content: Vec<u8>,
}

impl Export {
    /// Creates a file in memory.
    pub fn new(name: impl Into<String>, content: impl Into<Vec<u8>>) -> Self {
        Self { name: name.into(), content: content.into() }
    }
}

/// The files that are rendered from a summary.
pub fn summary_files(report: &Report, layout: &Layout) -> Vec<Export> {
    // Charts use the series as it is saved, so that `report DIR` reproduces the HTML byte for byte.
    let mut report = report.clone();
    for Measurement { result, raw_data } in &mut report.first_runs {
        if let Some(text) = series::write(&result.variants[0], raw_data) {
            raw_data.time_series = series::read(&text).unwrap_or_default();
        }
    }

    vec![
        Export::new(SUMMARY_CSV, tables::rows(&report.summary)),
        Export::new(RUNS_CSV, tables::runs(&report.summary)),
        Export::new(MARKDOWN, markdown::render(layout)),
        Export::new(HTML, html::report(&report, layout)),
    ]
}

/// The names of `summary.json`, the files rendered from it, and the merged histograms that its rows may have.
pub fn summary_file_names(summary: &Summary) -> Vec<String> {
    let mut names = Vec::from([Summary::FILE, SUMMARY_CSV, RUNS_CSV, MARKDOWN, HTML].map(str::to_owned));
    names.extend(summary.file_stems().iter().flat_map(|stem| histogram_names(stem)));
    names
}

/// Renders the files that accompany a run's `result.json`, omitting those without data.
pub fn run_files(run: &Measurement) -> Vec<Export> {
    let Measurement { result, raw_data } = run;
    let variant = &result.variants[0];

    let mut files = histograms_with_stages(
        &stem(&variant.name),
        variant.measured_seconds,
        &variant.stages,
        &raw_data.histograms,
    );

    for (name, text) in [
        (SERIES, series::write(variant, raw_data)),
        (CURVE, curve::write(variant, raw_data)),
        (WRITES, over_time::write(variant)),
        (EVENTS, events::write(variant, raw_data)),
        (NODES, nodes::write(variant, raw_data)),
        (GAUGES, Some(prometheus::write(result))),
    ] {
        files.extend(text.map(|text| Export::new(name, text)));
    }
    files
}

/// The names of all files that may accompany this variant's `result.json`.
pub fn run_file_names(variant: &str) -> Vec<String> {
    let mut names = Vec::from([SERIES, CURVE, WRITES, EVENTS, NODES, GAUGES, HTML].map(str::to_owned));
    names.extend(histogram_names(&stem(variant)));
    names
}

/// The log and the percentile files of each row's merged histograms.
pub fn histogram_files(
    summary: &Summary,
    histograms: impl Iterator<Item = Histograms>,
) -> impl Iterator<Item = Export> {
    let seconds =
        |row: &Row| row.cluster().map_or(0.0, |cluster| cluster.measured_seconds * row.samples.runs as f64);
    let rows = summary.rows.iter().zip(summary.file_stems()).zip(histograms);
    rows.flat_map(move |((row, stem), histograms)| {
        histograms_with_stages(&stem, seconds(row), &[], &histograms)
    })
}

fn histograms_with_stages(
    stem: &str,
    seconds: f64,
    stages: &[StageResult],
    histograms: &Histograms,
) -> Vec<Export> {
    let log = hlog::write(stem, seconds, stages, histograms);
    let plots = PLOTTED.map(|(metric, _)| Some(hgrm::write(histograms.get(metric)?, metric).into_bytes()));

    let files = histogram_names(stem).into_iter().zip([log].into_iter().chain(plots));
    files.filter_map(|(name, content)| Some(Export::new(name, content?))).collect()
}

/// The name of the log, followed by those of the percentile files.
fn histogram_names(stem: &str) -> Vec<String> {
    let mut names = vec![log_name(stem)];
    names.extend(PLOTTED.map(|(_, plot)| format!("{HISTOGRAMS}/{stem}.{plot}.hgrm")));
    names
}

fn log_name(stem: &str) -> String {
    format!("{HISTOGRAMS}/{stem}.hlog")
}

/// Whether `content` looks like our own output for `name`, so that a user's file is never mistaken for ours.
pub fn is_export(name: &str, content: &[u8]) -> bool {
    let text = String::from_utf8_lossy(content);
    match name.rsplit_once('.').map_or("", |(_, extension)| extension) {
        "hlog" => text.starts_with("#[rumormill: "),
        "hgrm" => text.starts_with("       Value     Percentile "),
        "md" => text.starts_with(markdown::BEGINNING),
        "prom" => text.starts_with("# HELP rumormill_"),
        "html" => text.starts_with(html::BEGINNING),
        "csv" => text.lines().next().is_some_and(|head| head.split(',').any(|column| column == "variant")),
        _ => true,
    }
}

/// Returns the content of a file by its relative path, or `None` if it doesn't exist.
pub type ReadFile<'a> = &'a dyn Fn(&str) -> io::Result<Option<Vec<u8>>>;

/// Reads the histograms whose file name starts with `stem`. They are empty if the file is missing.
///
/// # Errors
/// If the file is unreadable or corrupt.
pub fn read_histograms(stem: &str, read: ReadFile<'_>) -> Result<Histograms, SavedFileError> {
    parse(&log_name(stem), read, hlog::read)
}

/// Reads the histograms and the time series of a run. Missing files leave their part empty.
///
/// # Errors
/// If a file is unreadable or corrupt, or the histograms belong to another run.
pub fn read_raw_data(result: &RunResult, read: ReadFile<'_>) -> Result<RawData, SavedFileError> {
    let variant = &result.variants[0];
    let histograms = parse(&log_name(&stem(&variant.name)), read, |log| {
        let histograms = hlog::read(log)?;
        if histograms_match_result(&histograms, variant) {
            Ok(histograms)
        } else {
            Err(FileProblem::OtherRun)
        }
    })?;
    let time_series = parse(SERIES, read, |table| series::read(&String::from_utf8_lossy(table)))?;
    Ok(RawData { histograms, time_series, ..RawData::default() })
}

/// Whether these histograms have exactly the percentiles that a run reports.
pub fn histograms_match_result(histograms: &Histograms, run: &VariantResult) -> bool {
    // Histograms don't contain events that were still outstanding when the run ended.
    let observed = |summary| rumormill_metrics::Summary { lower_bounds: None, ..summary };
    Histograms::rows().all(|metric| {
        observed(histograms.get(metric).map(Histogram::summary).unwrap_or_default())
            == observed(metric.summary(run))
    })
}

fn parse<T: Default>(
    name: &str,
    read: ReadFile<'_>,
    parse: impl Fn(&[u8]) -> Result<T, FileProblem>,
) -> Result<T, SavedFileError> {
    let content = read(name).map_err(|error| FileProblem::Unreadable(error).in_file(name))?;
    content
        .map_or_else(|| Ok(T::default()), |content| parse(&content).map_err(|problem| problem.in_file(name)))
}
