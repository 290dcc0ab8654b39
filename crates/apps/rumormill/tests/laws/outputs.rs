//! Compares the outputs of one command: JSON with CSV, CSV with Markdown, and Markdown with HTML and the
//! terminal.

use std::collections::{BTreeMap, BTreeSet};

use proptest::{prelude::*, test_runner::TestCaseResult};
use regex_lite::Regex;
use serde_json::Value;

use crate::program::{Outcome, items, metric, text, warnings};

/// Each status and its exit code, from worst to best.
const STATUSES: [(&str, i32); 4] = [("INVALID", 3), ("FAIL", 1), ("PASS", 0), ("OK", 0)];

/// The metrics that tables show unless they are zero, and their headings.
const HEADINGS: [(&str, &str); 10] = [
    ("bandwidth-mean", "bandwidth sent per node"),
    ("convergence-p50", "convergence p50"),
    ("convergence-p99", "convergence p99"),
    ("detection-p50", "detection p50"),
    ("sustained", "sustained writes/s"),
    ("undelivered", "undelivered writes"),
    ("false-positives", "false positives"),
    ("undetected", "undetected crashes"),
    ("lost-keys", "lost keys"),
    ("diverged", "diverged nodes"),
];

/// Cells by heading.
type Row = BTreeMap<String, String>;

/// Compares a CSV file with the rows or runs of the summary.
pub(crate) fn csv_matches(outcome: &Outcome, name: &str, entries: &[Value]) -> TestCaseResult {
    let lines = read_csv(outcome, name);
    prop_assert_eq!(lines.len(), entries.len());

    for (line, entry) in lines.iter().zip(entries) {
        let inexact = [items(&entry["lower_bounds"]), items(&entry["invalid"])].concat();
        for (column, _) in HEADINGS {
            let is_exact = metric(entry, column).is_some() && !inexact.iter().any(|name| name == column);
            prop_assert!(line.contains_key(column) || !is_exact, "{name} lacks {column}");
        }

        for (column, cell) in line {
            match (column.as_str(), entry.get(column).or(entry["point"].get(column))) {
                ("warnings", _) => {
                    prop_assert_eq!(BTreeSet::from_iter(cell.split_whitespace()), warnings(entry));
                }
                ("variant" | "event_hash" | "status", Some(label)) => prop_assert_eq!(label, cell),
                ("seed" | "cluster.nodes", Some(number)) => prop_assert_eq!(&number.to_string(), cell),
                (_, Some(_)) => {}
                _ => {
                    let exact = metric(entry, column).filter(|_| !inexact.iter().any(|name| name == column));
                    prop_assert_eq!(cell.parse().ok(), exact, "{} in {}", column, name);
                }
            }
        }
    }
    Ok(())
}

pub(crate) fn outputs_agree(outcome: &Outcome, summary: &Value) -> TestCaseResult {
    let lines = main_rows(outcome, summary);
    let terminal = &outcome.stdout;
    let html = unescape(&outcome.file("report.html"));
    let markdown = unescape(&outcome.file("summary.md")).replace('\\', "");
    prop_assert!(terminal.lines().all(|line| line.chars().count() <= 80), "too wide:\n{terminal}");

    let worst = STATUSES.into_iter().find(|(status, _)| lines.iter().any(|line| line["status"] == *status));
    prop_assert_eq!(Some((text(&summary["status"]), outcome.exit_code)), worst);
    let all_codes: BTreeSet<_> = lines.iter().flat_map(|line| line["warnings"].split_whitespace()).collect();
    prop_assert_eq!(warnings(summary), all_codes);

    let footnotes: Vec<_> =
        items(&summary["warnings"]).iter().map(|warning| text(&warning["code"])).collect();
    for (output, status, footnote) in [
        (terminal, r"\n(\w+) .*\n$", r"\n\[\d+\] +([\w-]+)"),
        (&markdown, r"^.* (\w+)\n", r"\n- \*\*\[\d+\]\*\* ([\w-]+)"),
        (&html, r#"id="status"[^>]*>(\w+)"#, r"\[\d+\]</span> ([\w-]+)"),
    ] {
        prop_assert_eq!(find_all(status, output), [text(&summary["status"])]);
        prop_assert_eq!(&find_all(footnote, output), &footnotes);
    }

    let rows = markdown_rows(&markdown);
    prop_assert_eq!(rows.len(), lines.len());
    for (row, line) in rows.iter().zip(&lines) {
        row_matches(row, line, &footnotes)?;
    }

    let html_rows: Vec<_> = find_all(r"(?s)<tr\b(.*?)</tr>", &html)
        .iter()
        .map(|row| find_all(r"<t[hd]\b[^>]*>(.*?)</t", row))
        .collect();
    // The HTML lists the steps of a load test in more detail.
    for cells in
        tables(&markdown).iter().filter(|table| table[0][0] != "offered").flat_map(|table| &table[1..])
    {
        prop_assert!(html_rows.contains(cells), "the HTML lacks {cells:?}");
        // The terminal splits wide tables.
        let printed: String = terminal.lines().filter(|line| line.starts_with(cells[0])).collect();
        prop_assert!(cells.iter().all(|cell| printed.contains(cell)), "{cells:?} is not in\n{terminal}");
    }
    Ok(())
}

/// The CSV lines behind the main table. A load test has the status and warnings of all its steps.
fn main_rows(outcome: &Outcome, summary: &Value) -> Vec<Row> {
    let lines = read_csv(outcome, "summary.csv");
    let tests = items(&summary["load"]).iter().map(|test| {
        let step = &lines[test["row"].as_u64().expect("an index") as usize];
        let cells = [
            ("sustained", step["sustained"].clone()),
            ("status", text(&test["status"]).to_owned()),
            ("warnings", Vec::from_iter(warnings(test)).join(" ")),
        ];
        Row::from(cells.map(|(heading, cell)| (heading.to_owned(), cell)))
    });
    if tests.len() > 0 { tests.collect() } else { lines }
}

fn row_matches(row: &Row, line: &Row, footnotes: &[&str]) -> TestCaseResult {
    let markers = find_all(r"(\d+)", &row["variant"]).into_iter();
    let marked: BTreeSet<_> =
        markers.map(|marker| footnotes[marker.parse::<usize>().expect("digits") - 1]).collect();
    prop_assert_eq!(marked, line["warnings"].split_whitespace().collect::<BTreeSet<_>>());

    for (name, heading) in HEADINGS {
        let Some(Ok(value)) = line.get(name).map(|cell| cell.parse()) else { continue };

        let is_right = row.get(heading).map_or(value == 0.0, |cell| shows(cell, value));
        prop_assert!(is_right, "{name} is {value}, but the table has {row:?}");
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

fn markdown_rows(markdown: &str) -> Vec<Row> {
    let tables = tables(markdown);
    if let Some([headings, lines @ ..]) =
        tables.iter().map(Vec::as_slice).find(|table| table[0][0] == "variant")
    {
        let owned = |cells: &[&str]| Vec::from_iter(cells.iter().map(ToString::to_string));
        return lines.iter().map(|cells| owned(headings).into_iter().zip(owned(cells)).collect()).collect();
    }

    // A single row has a line per metric and a column per statistic, followed by a list of counts.
    let mut row = Row::from([("variant".to_owned(), tables[0][0][0].to_owned())]);
    for table in &tables {
        for cells in &table[1..] {
            for (statistic, cell) in table[0].iter().zip(cells) {
                row.insert(
                    format!("{} {statistic}", cells[0]).replace("/node mean", " per node"),
                    cell.to_string(),
                );
            }
        }
    }
    let facts = markdown.lines().filter_map(|line| line.strip_prefix("- **")?.split_once("** "));
    row.extend(facts.map(|(label, value)| (label.to_owned(), value.to_owned())));
    vec![row]
}

/// The cells of each line of each table, starting with its headings.
fn tables(markdown: &str) -> Vec<Vec<Vec<&str>>> {
    let blocks = markdown.split("\n\n").filter(|block| block.starts_with('|'));
    let tables = blocks.map(|block| {
        let lines = block.lines().filter(|line| !line.starts_with("| ---"));
        lines.map(|line| line.trim_matches('|').split('|').map(str::trim).collect()).collect()
    });
    tables.collect()
}

fn read_csv(outcome: &Outcome, name: &str) -> Vec<Row> {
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
