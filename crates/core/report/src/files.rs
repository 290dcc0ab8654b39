//! The files in a result directory: rendering them, and reading back those that charts need.

use std::{borrow::Cow, io};

use rumormill_results::{
    CensoredHistogram, Histograms, Metric, Recording, Report, Run, SeriesInterval, Statistic, Summary, metric,
};

use crate::{
    MAIN_HISTOGRAMS,
    export::{
        FileProblem, KeyColumns, SavedFileError, buckets::BucketTable, hgrm, hlog, markdown, prometheus,
        run_tables, series, tables,
    },
    html,
    layout::Layout,
};

/// The HTML report.
pub const HTML: &str = "report.html";
const MARKDOWN: &str = "summary.md";
const SUMMARY_CSV: &str = "summary.csv";
/// The subdirectory for histograms.
const HISTOGRAMS: &str = "histograms";

/// The pooled samples of all rows.
pub const HISTOGRAMS_CSV: &str = "histograms.csv";

const RUNS_CSV: &str = "runs.csv";
const SERIES: &str = "series.csv";
const SAMPLES: &str = "samples.csv";
const WRITES: &str = "writes.csv";
const EVENTS: &str = "events.csv";
const NODES: &str = "nodes.csv";
const GAUGES: &str = "metrics.prom";

const RUN_LOG: &str = "histograms.hlog";

/// The files that may accompany a run's `result.json` and `scenario.toml`.
pub const RUN_FILES: [&str; 6] = [RUN_LOG, SERIES, SAMPLES, WRITES, EVENTS, NODES];

/// The distributions that get a percentile file. The log has all of them.
const PLOTTED: [(Metric, &str); 5] = [
    (metric::BANDWIDTH, "bandwidth"),
    (metric::CONVERGENCE, "convergence"),
    (metric::DELIVERY, "delivery"),
    (metric::DETECTION_PER_OBSERVER, "detection"),
    (metric::LAG, "lag"),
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
    let mut report = Cow::Borrowed(report);
    for index in 0..report.first_runs.len() {
        if let Some(text) = series::write(&report.first_runs[index]) {
            report.to_mut().first_runs[index].recording.series = series::read(&text).unwrap_or_default();
        }
    }

    vec![
        Export::new(SUMMARY_CSV, tables::rows(&report.summary)),
        Export::new(RUNS_CSV, tables::runs(&report.summary)),
        Export::new(GAUGES, prometheus::write(&report.summary)),
        Export::new(MARKDOWN, markdown::render(layout)),
        Export::new(HTML, html::report(&report, layout)),
    ]
}

/// The names of `summary.json`, the files rendered from it, and the histograms and pages that its rows and
/// runs may have.
pub fn summary_file_names(summary: &Summary) -> Vec<String> {
    let mut names = Vec::from(
        [Summary::FILE, SUMMARY_CSV, RUNS_CSV, HISTOGRAMS_CSV, GAUGES, MARKDOWN, HTML].map(str::to_owned),
    );
    names.extend(summary.file_stems().iter().flat_map(|stem| histogram_names(stem)));
    names.extend(summary.runs.iter().map(|run| run_page_name(&run.directory)));
    names
}

/// The page of a single run is next to its directory, which never changes.
pub fn run_page_name(directory: &str) -> String {
    format!("{directory}.html")
}

/// Renders the files that accompany a run's `result.json`, omitting those without data.
pub fn run_files(run: &Run, keys: &KeyColumns) -> Vec<Export> {
    let stages = run.details.stages.iter().zip(&run.recording.stage_histograms);
    let log = hlog::write(run.conditions.measured_seconds, &run.recording.histograms, stages);

    let mut files = Vec::from_iter(log.map(|log| Export::new(RUN_LOG, log)));
    for (name, text) in [
        (SERIES, series::write(run)),
        (SAMPLES, Some(run_tables::samples(run))),
        (WRITES, run_tables::write_windows(run)),
        (EVENTS, Some(run_tables::events(run))),
        (NODES, run_tables::nodes(run)),
    ] {
        let Some(text) = text else { continue };
        files.push(Export::new(
            name,
            keys.label(run, text.as_bytes()).expect("we have just written this table"),
        ));
    }
    files
}

/// New versions of a saved run's CSV files, if their keys or its point have changed because its sweep was extended.
///
/// # Errors
/// If a file is unreadable or corrupt.
pub fn relabeled_files(
    run: &Run,
    keys: &KeyColumns,
    read: ReadFile<'_>,
) -> Result<Vec<Export>, SavedFileError> {
    let mut files = Vec::new();
    for name in RUN_FILES.into_iter().filter(|&name| name != RUN_LOG) {
        let changed =
            parse(name, read, |table| Ok(Some(keys.label(run, table)?).filter(|new| new != table)))?;
        files.extend(changed.map(|content| Export::new(name, content)));
    }
    Ok(files)
}

/// The log and the percentile files of each row's pooled samples, followed by the table of all of them.
pub fn histogram_files(summary: &Summary, histograms: impl Iterator<Item = Histograms>) -> Vec<Export> {
    let mut files = Vec::new();
    let mut table = BucketTable::new(summary);
    for ((row, stem), histograms) in summary.rows.iter().zip(summary.file_stems()).zip(histograms) {
        table.add(row, &histograms);

        let seconds = row.cluster().map_or(0.0, |cluster| cluster.measured_seconds * row.samples.runs as f64);
        let log = hlog::write(seconds, &histograms, []);
        let plots =
            PLOTTED.map(|(metric, _)| Some(hgrm::write(histograms.get(metric)?, metric).into_bytes()));
        for (name, content) in histogram_names(&stem).into_iter().zip([log].into_iter().chain(plots)) {
            files.extend(content.map(|content| Export::new(name, content)));
        }
    }
    files.push(Export::new(HISTOGRAMS_CSV, table.text));
    files
}

/// Renders [`HISTOGRAMS_CSV`] again from the logs of the rows. `None` unless those have all samples.
///
/// # Errors
/// If a log is unreadable or corrupt.
pub fn restore_histogram_table(
    summary: &Summary,
    read: ReadFile<'_>,
) -> Result<Option<Export>, SavedFileError> {
    let mut table = BucketTable::new(summary);
    for (row, stem) in summary.rows.iter().zip(summary.file_stems()) {
        let Some(setup) = &row.setup else { continue };
        if setup.method_version < Run::FIRST_METHOD_WITH_ALL_SAMPLES {
            return Ok(None);
        }
        let histograms = read_histograms(&stem, read)?;
        if Histograms::metrics().any(|metric| row.metrics.has(metric) && histograms.samples(metric).is_none())
        {
            return Ok(None);
        }
        table.add(row, &histograms);
    }
    Ok(Some(Export::new(HISTOGRAMS_CSV, table.text)))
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
    parse(&log_name(stem), read, read_log)
}

/// Like [`read_histograms`], but faster because it only reads the [`MAIN_HISTOGRAMS`].
///
/// # Errors
/// If the file is unreadable or corrupt.
pub fn read_main_histograms(stem: &str, read: ReadFile<'_>) -> Result<Histograms, SavedFileError> {
    parse(&log_name(stem), read, |log| hlog::read(log, &MAIN_HISTOGRAMS))
}

fn read_log(log: &[u8]) -> Result<Histograms, FileProblem> {
    hlog::read(log, &Vec::from_iter(Histograms::metrics()))
}

/// Reads the time series of a run. It is empty if the file is missing.
///
/// # Errors
/// If the file is unreadable or corrupt.
pub fn read_series(read: ReadFile<'_>) -> Result<Vec<SeriesInterval>, SavedFileError> {
    parse(SERIES, read, |table| series::read(&String::from_utf8_lossy(table)))
}

/// Reads the histograms and the time series of a run. Missing files leave their part empty.
///
/// # Errors
/// If a file is unreadable or corrupt, or the histograms belong to another run.
pub fn read_recording(run: &Run, read: ReadFile<'_>) -> Result<Recording, SavedFileError> {
    let histograms = parse(RUN_LOG, read, |log| {
        let histograms = read_log(log)?;
        if belong_to(&histograms, run) { Ok(histograms) } else { Err(FileProblem::OtherRun) }
    })?;
    Ok(Recording { histograms, series: read_series(read)?, ..Recording::default() })
}

/// Whether the histograms have the run's sample counts, and its percentiles where no sample is missing.
fn belong_to(histograms: &Histograms, run: &Run) -> bool {
    let has_all_samples = run.method_version >= Run::FIRST_METHOD_WITH_ALL_SAMPLES;
    Histograms::metrics().all(|row| {
        let samples = run.samples(row);
        let counts = histograms.samples(row).map(CensoredHistogram::counts).unwrap_or_default();
        if has_all_samples && counts != samples {
            return false;
        }
        let Some(histogram) = histograms.get(row) else { return true };

        let mut quantiles =
            row.parts().into_iter().filter_map(|metric| Some((metric, metric.statistic?.quantile()?)));
        // A histogram rounds up, whereas a run's bandwidth stops at the rate of its link.
        let highest = (run.metrics.or_zero(row.at(Statistic::Max)) * row.histogram_scale()).round() as u64;
        let have_same_quantiles = quantiles.all(|(metric, quantile)| {
            let value = histogram.quantile(quantile);
            let value = if histogram.counts().equivalent(value, highest) { highest } else { value };
            run.metrics.number(metric) == Some(value as f64 / row.histogram_scale())
        });
        histogram.count() == samples.observed && (samples.missing > 0 || have_same_quantiles)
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
