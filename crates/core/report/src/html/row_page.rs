//! The page of each row within a report: its figures, histograms and timeline.

use std::collections::BTreeMap;

use maud::{Html, html};
use rumormill_results::{
    Metric, Report, Row, RowCharts, Status, Summary, ThresholdResult, Unit, Verdict, merge_warnings, metric,
    text::shell_word,
};

use super::{charts::timeline, figures::cards, notices, packed::pack, prose, tone_class};
use crate::{
    Answer, Layout,
    answer::ShownRun,
    chart::Timeline,
    evidence,
    layout::Tone,
    link::{RowLink, row_links},
};

/// So many rows have charts however large the rest of the report is.
const MIN_CHARTED_ROWS: usize = 16;

/// A page for each row. Once they take up `budget_bytes`, the others only say how to get their charts.
pub(super) fn row_pages(report: &Report, answer: &Answer<'_>, budget_bytes: usize) -> Html {
    let summary = &report.summary;
    let link = row_links(summary);
    let pages: BTreeMap<_, _> = summary
        .shown_rows()
        .into_iter()
        .filter_map(|index| Some((index, link(&summary.rows[index])?)))
        .collect();
    let mut used_bytes: usize =
        pages.iter().map(|(&index, link)| page(answer, index, link, None).into_string().len()).sum();

    let metrics = answer.metrics();
    let mut contents = BTreeMap::new();
    for index in summary.charted_rows().into_iter().filter(|index| pages.contains_key(index)) {
        let charts = report.row_charts.get(&index).cloned().unwrap_or_default();
        let packed =
            pack(&content(summary, &summary.rows[index], charts, &metrics).into_string()).into_string();
        used_bytes += packed.len();
        if used_bytes > budget_bytes && contents.len() >= MIN_CHARTED_ROWS {
            break;
        }
        contents.insert(index, Html::from_already_escaped(packed));
    }
    html! { @for (&index, link) in &pages { (page(answer, index, link, contents.get(&index))) } }
}

fn page(answer: &Answer<'_>, index: usize, link: &RowLink, content: Option<&Html>) -> Html {
    let summary = answer.summary;
    let row = &summary.rows[index];
    let tone = (row.status != Status::Ok).then(|| Tone::from_passed(row.status == Status::Pass));
    let peak =
        row.metrics.get(metric::BANDWIDTH_MAX).zip(evidence::source(summary, row, metric::BANDWIDTH_MAX));

    html! {
        section.row id=(link.id) {
            a.back href="#" { "← Back to all rows" }
            h1 tabindex="-1" { (prose(&link.name)) @if tone.is_some() { " " small.(tone_class(tone)) { (row.status) } } }
            p { @if let Some((rate, source)) = peak { (prose(&format!("The peak of {} comes from {source}.", rate.show(Unit::Rate)))) } }
            @if let Some(content) = content { (content) }
            p.note {
                @if let Some(ShownRun { run, .. }) = answer.shown_run(row) {
                    @if content.is_none() { "This report has no room for the charts of every row. " }
                    "For a whole page about this run, go to the result's directory and run "
                    code { "rumormill report " (shell_word(&run.directory)) }
                } @else {
                    "This row has no measurements."
                }
            }
        }
    }
}

fn content(summary: &Summary, row: &Row, charts: RowCharts, metrics: &[Metric]) -> Html {
    let report = Report {
        summary: summary_of_row(summary, row),
        histograms: vec![charts.histograms.clone()],
        row_charts: [(0, charts)].into(),
        ..Report::default()
    };
    let layout = Layout::notices_of(&report.summary);
    let problems = row.step.iter().flat_map(|step| &step.problems);
    let drawn = timeline(&Timeline::new(&report)).into_string();

    html! {
        @if row.step.as_ref().is_some_and(|step| !step.has_passed()) {
            ul.card.notices.bad { @for problem in problems { li { (Tone::Bad.symbol()) " " span { (prose(problem)) } } } }
        }
        (notices(&layout, Tone::Bad))
        (cards(&report, metrics, &report.summary.rows[0]))
        (notices(&layout, Tone::Warning))
        @if drawn.is_empty() { p.note { "The timeline is missing, because the files of its run are." } }
        (Html::from_already_escaped(drawn))
        p.note { (prose(&layout.setting)) }
    }
}

/// The summary that a row would have had on its own.
fn summary_of_row(summary: &Summary, row: &Row) -> Summary {
    // The thresholds of a load test name the test, rather than a step.
    let name = row.name();
    let mut thresholds = Vec::new();
    for result in &summary.thresholds {
        let checks: Vec<_> = result.checks.iter().filter(|check| check.row == name).cloned().collect();
        if !checks.is_empty() || row.step.is_some() {
            let own = ThresholdResult::new(result.threshold.clone(), checks);
            thresholds.push(ThresholdResult { is_implied: result.is_implied, ..own });
        }
    }

    // The summary's warnings may quote the figures of another row.
    let runs = summary.runs_of(row);
    let verdicts = Vec::from_iter(
        runs.iter().map(|run| Verdict { warnings: run.warnings.clone(), ..Verdict::default() }),
    );
    let mut warnings =
        merge_warnings(&Vec::from_iter(verdicts.iter().map(|verdict| (name.clone(), verdict))));
    warnings.iter_mut().for_each(|warning| warning.text_varies = false);

    let metrics =
        row.metrics.iter().filter_map(|(metric, _)| Some((metric, summary.shown_value(row, metric)?)));
    Summary {
        thresholds,
        warnings,
        rows: vec![Row { step: None, metrics: metrics.collect(), ..row.clone() }],
        runs: runs.into_iter().cloned().collect(),
        ..Summary::default()
    }
}
