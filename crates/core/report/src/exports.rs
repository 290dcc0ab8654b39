use maud::Markup;
use rumormill_metrics::{
    Histogram, Histograms, Percentiles, Record, RunResult, Summary, VariantResult, bandwidth, convergence,
    detection, usage,
};
use serde::Serialize;

use crate::{
    Choice, Detail, Header, Index, MergedHistograms,
    answers::index_header,
    choices, curve, epidemic,
    error::{FileProblem, KeptFileError},
    events,
    files::stems,
    hgrm, hlog, html, intervals, markdown, matrix, nodes, over_time, prometheus, runs, series,
    study::Study,
    summary,
};

/// A file beside `result.json`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Export {
    /// The path of the file, relative to the directory of the result.
    pub name: String,
    /// Content of the file.
    pub content: Vec<u8>,
}

/// The time series of all variants.
const SERIES: &str = "series.csv";
/// The curves of all epidemics.
const ROUNDS: &str = "rounds.csv";
/// The convergence curves of all variants.
const CURVES: &str = "convergence.csv";
/// The spread of writes over time.
const WRITES: &str = "writes.csv";
/// The file with the opinions of nodes about each other.
const EVENTS: &str = "events.csv";
/// The traffic of each node.
const NODES: &str = "nodes.csv";
const TABLES: &str = "result.md";
const GAUGES: &str = "metrics.prom";
/// The directory with the logs and percentiles of histograms.
pub const HISTOGRAMS: &str = "histograms";
/// The report for a browser.
pub const PAGE: &str = "report.html";

/// Metrics that have their own files with percentiles. The log contains all metrics.
const PLOTTED_METRICS: [(Percentiles, &str); 5] = [
    (bandwidth::PER_SECOND, "bandwidth"),
    (convergence::T100, "convergence"),
    (convergence::DELIVERY, "delivery"),
    (detection::PAIRS, "detection"),
    (usage::SCHEDULER_LAG, "lag"),
];

/// Creates all files beside `result.json`. `json` is the text of `result.json`. `records` has one entry
/// per variant, in the same order. Files without data are left out.
///
/// # Panics
/// If there are not as many records as variants, or if a record contains values that are not finite.
pub fn exports(result: &RunResult, json: &str, records: &[Record]) -> Vec<Export> {
    assert_eq!(result.variants.len(), records.len(), "each variant has a record");
    let mut exports = histogram_files(&result.variants, records);
    for (name, text) in [
        (SERIES, series::write(result, records)),
        (CURVES, curve::write(result, records)),
        (WRITES, over_time::write(result)),
        (EVENTS, events::write(result, records)),
        (NODES, nodes::write(result, records)),
        (ROUNDS, epidemic::curves(result)),
        (summary::NAME, Some(summary::write(&Index::of_result(result)))),
        (TABLES, Some(markdown::write(result))),
        (GAUGES, Some(prometheus::write(result))),
    ] {
        exports.extend(text.map(|text| Export { name: name.to_owned(), content: text.into_bytes() }));
    }
    // The page uses the data as read back from the files, so that it can be reproduced from them.
    let written = read_exports(result, |name| {
        Ok(exports.iter().find(|file| file.name == name).map(|file| file.content.clone()))
    });
    let shown = written.expect("the files were written above").records;
    let content = html::write(result, json, &shown).into_bytes();
    exports.push(Export { name: PAGE.to_owned(), content });
    exports
}

/// The log and the percentiles of each variant.
fn histogram_files(variants: &[VariantResult], records: &[Record]) -> Vec<Export> {
    let mut exports = Vec::new();
    for ((variant, record), stem) in
        variants.iter().zip(records).zip(stems(variants.iter().map(|variant| variant.name.as_str())))
    {
        if let Some(content) = hlog::write(variant, &record.histograms) {
            exports.push(Export { name: format!("{HISTOGRAMS}/{stem}.hlog"), content });
        }
        for (metric, name) in PLOTTED_METRICS {
            if let Some(histogram) = record.histograms.get(metric) {
                let content = hgrm::write(histogram, metric).into_bytes();
                exports.push(Export { name: format!("{HISTOGRAMS}/{stem}.{name}.hgrm"), content });
            }
        }
    }
    exports
}

/// The names of the files that belong to a result, if all its data was recorded.
pub fn export_names(result: &RunResult) -> Vec<String> {
    let is_epidemic = result.variants.iter().any(|variant| variant.epidemic.is_some());
    let mut names = shared_file_names(is_epidemic);
    if result.variants.iter().all(|variant| convergence::DELIVERY.summary(variant).count == 0) {
        names.retain(|name| name != CURVES);
    }
    if result.variants.iter().all(|variant| variant.convergence.over_time.is_empty()) {
        names.retain(|name| name != WRITES);
    }
    for (variant, stem) in result.variants.iter().zip(variant_stems(result)) {
        let mut timed = Histograms::rows().filter(|metric| metric.summary(variant).count > 0).peekable();
        if timed.peek().is_some() {
            names.push(format!("{HISTOGRAMS}/{stem}.hlog"));
        }
        for metric in timed {
            let plot = PLOTTED_METRICS.into_iter().find(|(plotted, _)| *plotted == metric);
            names.extend(plot.map(|(_, plot)| format!("{HISTOGRAMS}/{stem}.{plot}.hgrm")));
        }
    }
    names
}

/// The names of all files that a run with these variants may create beside its result.
pub fn possible_names<'a>(variants: impl IntoIterator<Item = &'a str>, is_epidemic: bool) -> Vec<String> {
    let mut names = shared_file_names(is_epidemic);
    if !is_epidemic {
        names.extend(histogram_names(variants));
    }
    names
}

/// The names of all files with histograms that these variants may have.
pub fn histogram_names<'a>(variants: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let mut names = Vec::new();
    for stem in stems(variants) {
        names.push(format!("{HISTOGRAMS}/{stem}.hlog"));
        names.extend(PLOTTED_METRICS.map(|(_, plot)| format!("{HISTOGRAMS}/{stem}.{plot}.hgrm")));
    }
    names
}

/// Whether a file of this name begins like one that this program writes. So a file of the user is not taken for a part
/// of a result.
pub fn is_export(name: &str, content: &[u8]) -> bool {
    let text = String::from_utf8_lossy(content);
    match name.rsplit_once('.').map_or("", |(_, extension)| extension) {
        "hlog" => text.starts_with("#[rumormill: "),
        "hgrm" => text.starts_with("       Value     Percentile "),
        "md" => text.starts_with("### rumormill "),
        "prom" => text.starts_with("# HELP rumormill_"),
        "html" => text.starts_with(html::BEGINNING),
        "csv" => text.lines().next().is_some_and(|head| head.split(',').any(|column| column == "variant")),
        _ => true,
    }
}

/// The files with data of all variants.
fn shared_file_names(is_epidemic: bool) -> Vec<String> {
    let data: &[&str] = if is_epidemic { &[ROUNDS] } else { &[SERIES, CURVES, WRITES, EVENTS, NODES] };
    [data, &[summary::NAME, TABLES, GAUGES, PAGE]].concat().into_iter().map(str::to_owned).collect()
}

fn variant_stems(result: &RunResult) -> Vec<String> {
    stems(result.variants.iter().map(|variant| variant.name.as_str()))
}

/// The data of a run that was read back from its files.
#[derive(Debug, Default)]
pub struct Kept {
    /// One record per variant, in the same order.
    pub records: Vec<Record>,
    /// One sentence for each file that is missing or belongs to another result.
    pub missing: Vec<String>,
}

/// Reads the data that exporters need besides the result. `file` returns the content of a file by its name,
/// or `None` if it does not exist.
///
/// # Errors
/// If a file is corrupt. The text names the file and the reason.
pub fn read_exports(
    result: &RunResult,
    file: impl Fn(&str) -> std::io::Result<Option<Vec<u8>>>,
) -> Result<Kept, KeptFileError> {
    let file = |name: &str| file(name).map_err(|error| FileProblem::Unreadable(error).in_file(name));
    let mut kept = Kept { records: vec![Record::default(); result.variants.len()], missing: Vec::new() };
    for ((variant, record), stem) in result.variants.iter().zip(&mut kept.records).zip(variant_stems(result))
    {
        if variant.epidemic.is_some() {
            continue;
        }
        let name = format!("{HISTOGRAMS}/{stem}.hlog");
        let Some(log) = file(&name)? else {
            kept.missing
                .push(format!("{name} is missing, so there are no percentile plots of {}", variant.name));
            continue;
        };
        let read = hlog::read(&log).map_err(|problem| problem.in_file(&name))?;
        match first_difference(&read, variant) {
            None => record.histograms = read,
            Some(metric) => kept.missing.push(format!(
                "{name} belongs to another run, because its {} differs from result.json. There are no percentile plots of {}",
                metric.path(),
                variant.name
            )),
        }
    }
    if result.variants.iter().any(|variant| variant.epidemic.is_none()) {
        match file(SERIES)? {
            Some(table) => {
                let text = String::from_utf8_lossy(&table);
                series::read(&text, result, &mut kept.records).map_err(|problem| problem.in_file(SERIES))?;
            }
            None => kept.missing.push(format!("{SERIES} is missing, so there are no time series")),
        }
    }
    Ok(kept)
}

/// The first metric whose histogram does not fit its summary in a variant.
fn first_difference(histograms: &Histograms, variant: &VariantResult) -> Option<Percentiles> {
    Histograms::rows().find(|&metric| {
        // Histograms do not contain events that had not happened when the run ended.
        let observed = Summary { at_least: None, ..metric.summary(variant) };
        Summary { at_least: None, ..histograms.get(metric).map(Histogram::summary).unwrap_or_default() }
            != observed
    })
}

/// Whether a record has the histograms of this variant.
pub fn is_record_of(record: &Record, variant: &VariantResult) -> bool {
    first_difference(&record.histograms, variant).is_none()
}

/// Reads the merged histograms beside an index. `file` returns the content of a file by its name. Unreadable ones are left out.
pub fn read_merged_histograms(index: &Index, file: impl Fn(&str) -> Option<Vec<u8>>) -> MergedHistograms {
    let mut merged = MergedHistograms::default();
    let names = Study::new(index).variants();
    for (name, stem) in names.iter().zip(stems(names.iter().copied())) {
        if let Some(histograms) =
            file(&format!("{HISTOGRAMS}/{stem}.hlog")).and_then(|log| hlog::read(&log).ok())
        {
            merged.add_variant(
                &VariantResult { name: (*name).to_owned(), ..VariantResult::default() },
                &histograms,
            );
        }
    }
    merged
}

/// The content of `index.json`: an index, and the findings that follow from it.
#[derive(Serialize)]
struct AnsweredIndex<'a> {
    answer: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    choices: Vec<Choice>,
    #[serde(flatten)]
    index: &'a Index,
}

impl Index {
    /// The files that are made from the index, besides the histograms.
    pub const MADE: [&str; 5] = [Self::SUMMARY, summary::NAME, Self::RUNS, Self::INTERVALS, Self::PAGE];

    /// The names of the files that can be made from this index.
    pub fn made_names(&self) -> Vec<String> {
        let merged = if self.has_one_scenario() { Study::new(self).variants() } else { Vec::new() };
        [Self::MADE.map(str::to_owned).into(), histogram_names(merged)].concat()
    }

    /// The answer with its conditions.
    pub fn header(&self) -> Header {
        index_header(self)
    }

    /// The index as JSON, with its answer and the cheapest settings.
    pub fn answered_json(&self) -> String {
        let Header { finding, remarks, .. } = self.header();
        let answered =
            AnsweredIndex { answer: format!("{finding} {remarks}"), choices: choices(self), index: self };
        serde_json::to_string_pretty(&answered).expect("an index is plain data") + "\n"
    }

    /// The index and all files that are created from it, and from the histograms of its runs.
    pub fn exports(&self, merged: &MergedHistograms) -> Vec<Export> {
        self.exports_with(merged, None)
    }

    /// Like [`exports`](Self::exports). `table` replaces the table of the page.
    pub fn exports_with(&self, merged: &MergedHistograms, table: Option<Markup>) -> Vec<Export> {
        [
            (Self::NAME, self.answered_json()),
            (Self::SUMMARY, matrix(self, merged, Detail::Full)),
            (summary::NAME, summary::write(self)),
            (Self::RUNS, runs::write(self)),
            (Self::INTERVALS, intervals::write(self)),
            (Self::PAGE, html::matrix(self, merged, table)),
        ]
        .map(|(name, text)| Export { name: name.to_owned(), content: text.into_bytes() })
        .into_iter()
        .chain(histogram_files(&merged.variants, &merged.records))
        .collect()
    }
}
