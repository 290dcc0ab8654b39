//! `index.html`: all cells of a matrix, with links to the reports of their runs.

use rumormill_metrics::{Level, Metric, VerdictStatus, statistics::Interval};
use rumormill_protocol::units;

use super::{head, legend, metric, page, section_of, verdict::stated};
use crate::{
    Index,
    answers::summarise_index,
    chart::{BOUND, Lines, VARIANTS_MAX, escape, interval_bars},
    estimates::{VariantRuns, cells},
    matrix::{RULE, columns, explained, keys, ranges, unfinished},
};

pub(crate) fn write(index: &Index) -> String {
    let cells = cells(index);
    let body = [
        header(index, cells.len()),
        verdict(index),
        section_of("Cells", "cells", &table(index, &cells)),
        pictures(index, &cells),
        footer(),
    ];
    page(&format!("{}: {} runs", index.scenario, index.runs.len()), &body.concat(), "")
}

fn header(index: &Index, cells: usize) -> String {
    let facts = [(cells, "cell"), (index.runs.len(), "run")].map(|(count, what)| {
        format!("{} {what}{}", units::count(count as u64), if count == 1 { "" } else { "s" })
    });
    head(&index.scenario, &summarise_index(index), &facts) + "</header>\n"
}

/// The worst verdict of all runs, and the number of runs that are not valid.
fn verdict(index: &Index) -> String {
    let finished: Vec<VerdictStatus> = index.runs.iter().filter_map(|run| run.verdict).collect();
    let worst = finished.iter().copied().max().unwrap_or(VerdictStatus::Invalid);
    let all = index.runs.len();
    let other = finished.iter().filter(|status| !status.is_valid()).count();
    let mut said = String::new();
    if other > 0 {
        said += &format!(
            "<p>This applies to {other} of {all} runs. Their metrics are marked !, and their reports explain why.</p>\n"
        );
    }
    if finished.len() < all {
        let missing = all - finished.len();
        said += &format!(
            "<p>{missing} of {all} runs have not finished. Repeat the command with <code>--resume</code> to run them.</p>\n"
        );
    }
    stated(worst, &said)
}

/// The rows of `summary.txt` with the range over the repetitions, and links to the reports.
fn table(index: &Index, cells: &[Vec<VariantRuns<'_>>]) -> String {
    let columns = columns(index, cells);
    let names = columns.iter().map(|metric| metric.name.as_str());
    let headings = keys(index).chain(names).chain(["verdict", "reports"]);
    let head: String =
        headings.map(|heading| format!("<th scope=\"col\">{}</th>", escape(heading))).collect();
    let rows: String = cells.iter().flatten().map(|row| line(row, &columns)).collect();
    let missing = unfinished(cells).map(|sentence| format!("<p class=\"note\">{sentence}</p>\n"));
    format!(
        "<div class=\"scroll\"><table class=\"cells\">\n<thead><tr><td></td>{head}</tr></thead>\n<tbody>\n{rows}</tbody>\n</table></div>\n\
         <p class=\"note\">{}{RULE} {}</p>\n{}",
        escape(&ranges(index, cells)),
        escape(&explained(&columns)),
        missing.unwrap_or_default()
    )
}

fn line(row: &VariantRuns<'_>, columns: &[Metric]) -> String {
    let mut cells = String::new();
    for (_, value) in row.cell_settings() {
        cells += &format!("<td>{}</td>", escape(value));
    }
    for metric in columns {
        cells += &cell(row, metric);
    }
    let mut links = Vec::new();
    for (run, outline) in &row.runs {
        let name = if row.runs.len() > 1 { run.repetition.to_string() } else { "report".to_owned() };
        let mark = mark(outline.verdict.is_valid());
        links.push(format!("<a href=\"./{}/report.html\">{name}</a>{mark}", escape(&run.directory)));
    }
    format!(
        "<tr><th scope=\"row\">{}</th>{cells}<td>{}</td><td class=\"reports\">{}</td></tr>\n",
        escape(row.variant),
        row.verdict(),
        links.join(" ")
    )
}

fn cell(row: &VariantRuns<'_>, metric: &Metric) -> String {
    let Metric { path, unit, .. } = metric;
    let Some(estimate) = row.estimate(path) else { return "<td>–</td>".to_owned() };
    let Interval { mean, low, high } = estimate.interval;
    let shown = escape(&(estimate.shown(*unit) + &row.worst_shown(metric)));
    let [low, high] = [low, high].map(|value| escape(&unit.show(value)));
    let around = if low == high { String::new() } else { format!("<small>{low} to {high}</small>") };
    let data = row.data(path, mean);
    let mark = mark(row.trusts(metric));
    format!("<td {data}>{shown}{mark}{around}</td>")
}

const fn mark(is_valid: bool) -> &'static str {
    if is_valid { "" } else { "<span class=\"mark\"> !</span>" }
}

/// The charts. Empty if no key of the matrix has numeric values.
fn pictures(index: &Index, cells: &[Vec<VariantRuns<'_>>]) -> String {
    let metrics = index.metrics(Level::Compared).filter(|metric| metric.is_compared());
    let (heading, count, what, legends, charts) = if let Some(lines) = Lines::from_cells(cells) {
        let charts: Vec<_> = metrics.filter_map(|of| lines.chart(of)).collect();
        (format!("Over {}", lines.key()), lines.count(), "lines", legend(&lines.legend()), charts)
    } else {
        let count = cells.iter().flatten().count();
        let charts = metrics.filter_map(|of| interval_bars(cells, of)).collect();
        ("Charts".to_owned(), count, "bars", String::new(), charts)
    };
    if charts.is_empty() {
        return String::new();
    }
    let few = if count > VARIANTS_MAX {
        format!(" The charts show the first {VARIANTS_MAX} of {count} {what}. The table shows all.")
    } else {
        String::new()
    };
    let inside = format!(
        "<p class=\"note\">Means of the valid runs. The thin lines are 95 % confidence intervals. Metrics that are 0 everywhere \
         are left out. An open mark with an arrow is a {BOUND}.{few}</p>\n{legends}<div class=\"charts\">\n{}</div>\n",
        charts.iter().map(metric).collect::<String>()
    );
    section_of(&heading, "pictures", &inside)
}

fn footer() -> String {
    "<footer>\n<p>The main metrics of each run are in <a href=\"./figures.csv\">figures.csv</a> for spreadsheets and in <a \
     href=\"./index.json\">index.json</a> for scripts. <a href=\"./intervals.csv\">intervals.csv</a> has means with \
     confidence intervals. <a href=\"./scenario.toml\">scenario.toml</a> repeats all runs. <code>rumormill report DIR</code> \
     creates this page again from the results.</p>\n</footer>\n"
        .to_owned()
}
