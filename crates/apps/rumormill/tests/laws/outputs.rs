//! Compares the outputs of one command: JSON with CSV, CSV with Markdown, and Markdown with HTML and the
//! terminal.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use proptest::{prelude::*, test_runner::TestCaseResult};
use regex_lite::Regex;
use rumormill_results::{Metric, Summary, metric};

use crate::{
    common::{Json, Warnings},
    program::{Outcome, warnings},
};

/// Each status and its exit code, from worst to best.
const STATUSES: [(&str, i32); 4] = [("INVALID", 3), ("FAIL", 1), ("PASS", 0), ("OK", 0)];

/// The metrics that tables show unless they are zero, and their headings.
const HEADINGS: [(Metric, &str); 10] = [
    (metric::BANDWIDTH, "bandwidth sent per node"),
    (metric::CONVERGENCE, "convergence p50"),
    (metric::CONVERGENCE_P99, "convergence p99"),
    (metric::DETECTION, "detection p50"),
    (metric::SUSTAINED, "sustained writes/s"),
    (metric::UNDELIVERED, "undelivered writes"),
    (metric::FALSE_POSITIVES, "false positives"),
    (metric::UNDETECTED, "undetected crashes"),
    (metric::LOST_KEYS, "lost keys"),
    (metric::DIVERGED, "diverged nodes"),
];

/// Cells by heading.
type Row = BTreeMap<String, String>;

/// Compares a CSV file with a list in `summary.json`, which is `rows` or `runs`.
pub(crate) fn csv_matches(outcome: &Outcome, name: &str, list: &str) -> TestCaseResult {
    let summary = Json::parse(outcome.file("summary.json"));
    let entries = summary[list].items();
    let lines = read_csv(outcome, name);
    prop_assert_eq!(lines.len(), entries.len());

    for (line, entry) in lines.iter().zip(entries) {
        for (metric, _) in HEADINGS {
            let is_exact = exact_number(entry, metric).is_some();
            prop_assert!(line.contains_key(&metric.name()) || !is_exact, "{name} lacks {metric}");
        }

        for (column, cell) in line {
            match (column.as_str(), entry.get(column).or(entry["point"].get(column))) {
                ("warnings", _) => {
                    let codes: BTreeSet<_> = entry["warnings"].items().iter().map(code).collect();
                    prop_assert_eq!(BTreeSet::from_iter(cell.split_whitespace()), codes);
                }
                ("variant" | "event_hash" | "status", Some(label)) => prop_assert_eq!(label.text(), cell),
                ("seed" | "cluster.nodes", Some(number)) => prop_assert_eq!(&number.to_string(), cell),
                (_, Some(_)) => {}
                _ => {
                    let exact = Metric::find(column).and_then(|metric| exact_number(entry, metric));
                    prop_assert_eq!(cell.parse().ok(), exact, "{} in {}", column, name);
                }
            }
        }
    }
    Ok(())
}

/// A metric of a row or a run, unless it is missing, invalid or only a lower bound.
fn exact_number(entry: &Json, metric: Metric) -> Option<f64> {
    let name = metric.name();
    // Empty lists are omitted.
    let mut inexact =
        ["lower_bounds", "invalid"].into_iter().filter_map(|list| entry.get(list)).flat_map(Json::items);
    if inexact.any(|other| *other == name) {
        return None;
    }
    entry["metrics"].get(&name).map(Json::number)
}

/// A run has whole warnings, and a row only their codes.
fn code(warning: &Json) -> &str {
    match warning {
        Json::Object(_) => warning["code"].text(),
        _ => warning.text(),
    }
}

pub(crate) fn outputs_agree(outcome: &Outcome, summary: &Summary) -> TestCaseResult {
    let lines = main_rows(outcome, summary);
    let terminal = &outcome.stdout;
    let html = unescape(&outcome.file("report.html"));
    let markdown = unescape(&outcome.file("summary.md")).replace('\\', "");
    prop_assert!(terminal.lines().all(|line| line.chars().count() <= 80), "too wide:\n{terminal}");

    let summary_status = summary.status.to_string();
    let worst = STATUSES.into_iter().find(|(status, _)| lines.iter().any(|line| line["status"] == *status));
    prop_assert_eq!(Some((summary_status.as_str(), outcome.exit_code)), worst);
    let all_codes: BTreeSet<_> = lines.iter().flat_map(|line| line["warnings"].split_whitespace()).collect();
    // A cause stands for its symptoms.
    prop_assert!(warnings(summary).is_subset(&all_codes));
    prop_assert_eq!(warnings(summary).is_empty(), all_codes.is_empty());

    let footnotes = summary.codes();
    for (output, status, footnote) in [
        (terminal, r"\n(\w+) .*\n$", r"\n\[\d+\] +([\w-]+)(?::|,| \(invalid)"),
        (&markdown, r"^.* ([A-Z]+)(?: \(with problems\))?\n", r"\n- \*\*\[\d+\]\*\* ([\w-]+)"),
        (&html, r#"id="status"[^>]*>(\w+)"#, r"\[\d+\] <span>([\w-]+)"),
    ] {
        prop_assert_eq!(find_all(status, output), [summary_status.as_str()]);
        prop_assert_eq!(BTreeSet::from_iter(find_all(footnote, output)), warnings(summary));
    }

    let rows = markdown_rows(&markdown, lines.len());
    prop_assert_eq!(rows.len(), lines.len());
    for (row, line) in rows.iter().zip(&lines) {
        row_matches(row, line, &footnotes)?;
    }

    // The page has each figure in a card, a chart or a table. The terminal may drop columns, but says so.
    let page = html.split("<script").next().unwrap_or_default();
    let is_complete = !terminal.replace('\n', " ").contains("Only in the report");
    for cells in tables(&markdown).iter().flat_map(|table| &table[1..]) {
        let figures = cells[1..].iter().filter_map(|cell| cell.split(" ±").next());
        for figure in figures.filter(|figure| figure.ends_with(['s', '!'])) {
            prop_assert!(page.contains(figure), "the HTML lacks {figure}");
            let is_printed = figure.split(' ').all(|word| terminal.contains(word));
            prop_assert!(is_printed || !is_complete, "{figure} is not in\n{terminal}");
        }
    }
    Ok(())
}

/// The CSV lines behind the main table. A load test has the status and warnings of all its steps.
fn main_rows(outcome: &Outcome, summary: &Summary) -> Vec<Row> {
    let lines = read_csv(outcome, "summary.csv");
    let tests = summary.load_tests().iter().map(|test| {
        let step = &lines[test.row.expect("a reported step")];
        let cells = [
            ("sustained", step["sustained"].clone()),
            ("status", test.status.to_string()),
            ("warnings", warnings(test).iter().join(" ")),
        ];
        Row::from(cells.map(|(heading, cell)| (heading.to_owned(), cell)))
    });
    if tests.len() > 0 { tests.collect() } else { lines }
}

fn row_matches(row: &Row, line: &Row, footnotes: &[&str]) -> TestCaseResult {
    // A single row needs no markers.
    if let Some(label) = row.get("") {
        let markers = find_all(r"(\d+)", label).into_iter();
        let marked: BTreeSet<_> =
            markers.map(|marker| footnotes[marker.parse::<usize>().expect("digits") - 1]).collect();
        let codes: BTreeSet<_> = line["warnings"].split_whitespace().collect();
        prop_assert!(
            marked.is_subset(&codes) && marked.is_empty() == codes.is_empty(),
            "{marked:?} for {codes:?}"
        );
    }

    for (metric, heading) in HEADINGS {
        let Some(Ok(value)) = line.get(&metric.name()).map(|cell| cell.parse()) else { continue };

        let is_right = row.get(heading).map_or(value == 0.0, |cell| shows(cell, value));
        prop_assert!(is_right, "{metric} is {value}, but the table has {row:?}");
    }
    Ok(())
}

/// Whether a cell is `value`, rounded to the cell's last digit.
fn shows(cell: &str, value: f64) -> bool {
    let cell = cell.trim_start_matches(['≥', ' ']).replace(',', "");
    let mut words = cell.split(' ');
    let digits = words.next().unwrap_or_default();
    let unit = match words.next() {
        Some("µs") => 1e-6,
        Some("ms") => 1e-3,
        Some("kB/s") => 1e3,
        Some("MB/s") => 1e6,
        _ => 1.0,
    };

    let decimals = digits.split_once('.').map_or(0, |(_, decimals)| decimals.len() as i32);
    digits.parse().is_ok_and(|shown: f64| (shown - value / unit).abs() <= 0.501 * 0.1_f64.powi(decimals))
}

fn markdown_rows(markdown: &str, count: usize) -> Vec<Row> {
    let tables = tables(markdown);
    let (headings, lines) = tables[0].split_first().expect("headings");
    if count > 1 || headings.contains(&"sustained writes/s") {
        let owned = |cells: &[&str]| Vec::from_iter(cells.iter().map(ToString::to_string));
        return lines.iter().map(|cells| owned(headings).into_iter().zip(owned(cells)).collect()).collect();
    }

    // A single row has a line per metric and a column per statistic.
    let mut row = Row::new();
    for cells in lines {
        for (statistic, cell) in headings.iter().zip(cells) {
            let heading = format!("{} {statistic}", cells[0]).replace("width mean", "width sent per node");
            row.insert(heading, cell.to_string());
        }
    }

    // Its counts are in the line of checks, and a sustained rate is in the title.
    for (metric, heading) in HEADINGS {
        let pattern = if metric == metric::SUSTAINED {
            r"sustain (?:at least )?([\d,.]+)".to_owned()
        } else {
            format!(r"\*\*✗\*\*.*? ([\d,]+) {}", heading.trim_end_matches(['e', 's']))
        };
        row.extend(find_all(&pattern, markdown).first().map(|count| (heading.to_owned(), count.to_string())));
    }
    vec![row]
}

/// The cells of each line of each table, starting with its headings.
fn tables(markdown: &str) -> Vec<Vec<Vec<&str>>> {
    let blocks = markdown.split("\n\n").filter(|block| block.starts_with('|'));
    let tables = blocks.map(|block| {
        let lines = block.lines().filter(|line| !line.starts_with("| ---"));
        lines
            .map(|line| line.trim_matches('|').split('|').map(|cell| cell.trim_matches([' ', '*'])).collect())
            .collect()
    });
    tables.collect()
}

pub(crate) fn read_csv(outcome: &Outcome, name: &str) -> Vec<Row> {
    csv::Reader::from_reader(outcome.file(name).as_bytes())
        .deserialize()
        .map(|row| {
            let mut row: Row = row.expect("CSV");
            // Columns that are empty in every row are omitted.
            row.entry("warnings".to_owned()).or_default();
            row
        })
        .collect()
}

/// The first group of every match.
fn find_all<'a>(pattern: &str, text: &'a str) -> Vec<&'a str> {
    let regex = Regex::new(pattern).expect("a valid pattern");
    regex.captures_iter(text).map(|found| found.get(1).expect("a group").as_str()).collect()
}

fn unescape(text: &str) -> String {
    text.replace("&gt;", ">").replace("&lt;", "<")
}
