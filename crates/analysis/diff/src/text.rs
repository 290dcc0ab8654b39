//! A comparison as text for the terminal, and as Markdown.

use std::collections::{BTreeMap, BTreeSet};

use rumormill_metrics::{Better, Level, Metric};
use rumormill_protocol::{Unit, printable, text::paragraph, units};
use rumormill_report::{LOWER_BOUND_MARK, Table, markup};

use crate::{ComparedMetric, Comparison, Conclusion, Diff, Finding, Method};

impl Comparison {
    /// The table of all metrics and the answer, for the terminal.
    pub fn text(&self) -> String {
        if self.conclusion == Conclusion::NotJudged {
            return settings_diff(&self.diff);
        }
        let answer = self.broken_limits.as_deref().map_or_else(|| verdict(&self.diff), limits);
        comparison_table(&self.diff) + &answer + &self.defaults()
    }

    /// A comment for a pull request. It shows the metrics that changed, and all metrics in a collapsed section.
    pub fn markdown(&self) -> String {
        diff_markdown(&self.diff, self.broken_limits.as_deref()) + &self.defaults()
    }

    fn defaults(&self) -> String {
        if self.different_defaults.is_empty() {
            return String::new();
        }
        list("\nOther differences between the two scenarios:", &self.different_defaults)
    }
}

/// A heading with indented lines.
pub(crate) fn list(heading: &str, lines: &[String]) -> String {
    let mut text = format!("{heading}\n");
    for line in lines {
        text += &format!("  {}\n", printable(line));
    }
    text
}

/// Formats the comparison of two settings. It says how the main metrics changed, and leaves the judgement to the reader.
fn settings_diff(diff: &Diff) -> String {
    let has_several = diff.rows.iter().any(|row| run_name(row) != run_name(&diff.rows[0]));
    let mut changes = String::new();
    for row in &diff.rows {
        let has_changed = matches!(row.finding, Finding::Worse | Finding::Better);
        if has_changed && row.metric.level == Level::Matrix {
            let place = if has_several { format!("{}: ", run_name(row)) } else { String::new() };
            changes += &paragraph("  ", &format!("{place}{}", change_in_words(row)));
        }
    }
    if changes.is_empty() {
        "  No main metric changed by more than chance.\n".clone_into(&mut changes);
    }
    format!("{}What the second setting changes\n{changes}", comparison_table(diff))
}

/// A change in words, such as `99 % fewer false deaths of live nodes (8 → 0.1)`.
fn change_in_words(row: &ComparedMetric) -> String {
    let Metric { label, unit, .. } = &row.metric;
    let values = format!("({} → {})", unit.show(row.old), unit.show(row.new));
    let is_less = row.new < row.old;
    match (unit, row.change) {
        (Unit::Micros | Unit::Seconds, _) => {
            let order = if is_less { "earlier" } else { "later" };
            format!("{label}: {} {order} {values}", unit.show((row.new - row.old).abs()))
        }
        (Unit::Count, Some(change)) => {
            let order = if is_less { "fewer" } else { "more" };
            let (first, rest) = label.split_at(1);
            format!("{} {order} {}{rest} {values}", units::percent(change.abs()), first.to_lowercase())
        }
        (_, Some(change)) => {
            format!(
                "{label}: {} {} {values}",
                units::percent(change.abs()),
                if is_less { "less" } else { "more" }
            )
        }
        (_, None) => format!("{label}: more {values}"),
    }
}

/// The table of all metrics, with notes.
fn comparison_table(diff: &Diff) -> String {
    let mut text = String::new();
    if !diff.is_same() {
        text += &paragraph("", &method(diff));
        for rows in diff.rows.chunk_by(|a, b| (&a.cell, &a.variant) == (&b.cell, &b.variant)) {
            text += &(String::from("\n") + &metrics(rows));
        }
        text += &(notes(diff) + "\n");
    }
    text
}

fn limits(broken: &[String]) -> String {
    if broken.is_empty() {
        return "All limits are kept.\n".to_owned();
    }
    let lines = broken.iter().map(|line| paragraph("  ", line));
    String::from("Limits that are not kept\n") + &lines.collect::<String>()
}

fn method(diff: &Diff) -> String {
    let old = diff.repetitions[0];
    let new = diff.repetitions[1];
    let effect = units::percent(diff.min_effect);
    match diff.method {
        Method::Exact if diff.min_effect > 0.0 => {
            format!(
                "Both sides simulated the same messages, so metrics are compared exactly. Changes of at least {effect} count."
            )
        }
        Method::Exact => {
            "Both sides simulated the same messages, so metrics are compared exactly.".to_owned()
        }
        Method::Statistical => format!(
            "{old} old and {new} new runs, which also differ by chance. Metrics are medians of these runs, and counts are means. \
             A change counts if it is at least {effect} and statistically significant ({} false-alarm rate over all metrics \
             together).",
            units::percent(diff.family_level)
        ),
    }
}

fn diff_markdown(diff: &Diff, broken: Option<&[String]>) -> String {
    let title = match (broken.map(<[_]>::len), diff.regressions().count()) {
        (Some(0), _) => "all limits are kept".to_owned(),
        (Some(1), _) => "1 limit is not kept".to_owned(),
        (Some(several), _) => format!("{several} limits are not kept"),
        (None, 0) => match repetitions_needed(diff) {
            Some(needed) => format!("cannot tell: run {needed} repetitions of both versions"),
            None => "no regression".to_owned(),
        },
        (None, 1) => "1 metric is worse".to_owned(),
        (None, several) => format!("{several} metrics are worse"),
    };
    let broken: String =
        broken.into_iter().flatten().map(|line| format!("- {}\n", markup::escape(line))).collect();
    let broken = if broken.is_empty() { broken } else { broken + "\n" };
    let mut changed: Vec<_> = diff.rows.iter().collect();
    changed.retain(|row| matches!(row.finding, Finding::Worse | Finding::Better | Finding::CannotTell));
    let all: Vec<_> = diff.rows.iter().filter(|row| row.old != 0.0 || row.new != 0.0).collect();
    let changed = if changed.is_empty() { String::new() } else { markdown_table(&changed) + "\n" };
    format!(
        "### rumormill: {title}\n\n{broken}{}\n\n{changed}<details><summary>All metrics</summary>\n\n{}\n</details>\n",
        markup::escape(&method(diff)),
        markdown_table(&all)
    )
}

fn markdown_table(rows: &[&ComparedMetric]) -> String {
    let mut table = Table::new(COLUMNS.map(str::to_owned).to_vec());
    for row in rows {
        table.row(format!("{}: {}", run_name(row), row.metric.label), cells(row).to_vec());
    }
    table.markdown("")
}

const COLUMNS: [&str; 5] = ["old", "new", "change", "noise ±", "finding"];

/// The table for one variant of one cell.
fn metrics(rows: &[ComparedMetric]) -> String {
    let mut table = Table::new(COLUMNS.map(str::to_owned).to_vec());
    for row in rows.iter().filter(|row| row.old != 0.0 || row.new != 0.0) {
        table.row(format!("  {}", row.metric.label), cells(row).to_vec());
    }
    printable(&run_name(&rows[0])) + "\n" + &table.render()
}

fn cells(row: &ComparedMetric) -> [String; COLUMNS.len()] {
    let unit = row.metric.unit;
    [
        mark_lower_bound(row.old_is_bound, unit.show(row.old)),
        mark_lower_bound(row.new_is_bound, unit.show(row.new)),
        row.change.map_or_else(|| "from 0".to_owned(), units::change),
        row.noise.map_or_else(String::new, units::percent),
        row.finding.to_string(),
    ]
}

/// The cell and the variant of a row.
fn run_name(ComparedMetric { cell, variant, .. }: &ComparedMetric) -> String {
    if cell.is_empty() { variant.clone() } else { format!("{cell}, {variant}") }
}

/// Marks a value that is a lower bound.
fn mark_lower_bound(is_bound: bool, time: String) -> String {
    if is_bound { LOWER_BOUND_MARK.to_owned() + &time } else { time }
}

fn notes(diff: &Diff) -> String {
    let mut notes = Vec::new();
    let mut reasons = BTreeMap::<&str, BTreeSet<String>>::new();
    for row in diff.rows.iter().filter(|row| row.old != 0.0 || row.new != 0.0) {
        if let Some(reason) = &row.reason {
            reasons.entry(reason).or_default().insert(row.metric.label.clone());
        }
    }
    for (reason, names) in reasons {
        let names: Vec<_> = names.into_iter().collect();
        notes.push(format!("Not judged: {}. Each {reason}.", names.join("; ")));
    }
    if diff.rows.iter().any(|row| row.old != row.old_measured || row.new != row.new_measured) {
        notes.push("Bytes are adjusted to the same number of writes.".to_owned());
    }
    if diff.rows.iter().any(|row| row.old_is_bound || row.new_is_bound) {
        notes.push("> marks a lower bound: the run ended first.".to_owned());
    }
    if diff.rows.iter().any(|row| row.finding == Finding::Outweighed) {
        notes.push("outweighed: more bytes for this cause, but fewer in total.".to_owned());
    }
    if diff.rows.iter().any(|row| row.finding == Finding::Small) {
        let effect = units::percent(diff.min_effect);
        notes.push(format!("small: larger than the noise, but below {effect}, so it does not count."));
    }
    if is_unclear(diff) {
        notes.push(
            "cannot tell: the change is larger than the noise of this metric. With so many metrics, this can happen by chance. \
             More repetitions can decide it."
                .to_owned(),
        );
    }
    if diff.method == Method::Statistical {
        notes.push(
            "noise: if both sides were the same program, they would differ by less than this in 95 of 100 comparisons. The true change is within this \
             distance of the measured one with 95 % confidence.".to_owned(),
        );
    }
    let lines: String = notes.iter().map(|note| paragraph("- ", note)).collect();
    if lines.is_empty() { lines } else { String::from("\n") + &lines }
}

/// Whether more repetitions could reveal a change.
fn is_unclear(diff: &Diff) -> bool {
    diff.rows.iter().any(|row| row.finding == Finding::CannotTell)
}

/// The number of repetitions that would decide whether the doubtful metrics are regressions. `None` if there
/// are no such metrics.
fn repetitions_needed(diff: &Diff) -> Option<usize> {
    let doubtful = diff.rows.iter().filter(|row| row.repetitions_needed.is_some());
    let may_be_worse = doubtful.filter(|row| (row.new > row.old) != (row.metric.better == Better::Higher));
    may_be_worse.filter_map(|row| row.repetitions_needed).max()
}

fn verdict(diff: &Diff) -> String {
    if diff.is_same() {
        return "The same: no metric differs.\n".to_owned();
    }
    let worse: Vec<String> = diff
        .regressions()
        .map(|row| {
            let Metric { label, unit, .. } = &row.metric;
            let change =
                row.change.map_or_else(|| format!("from 0 to {}", unit.show(row.new)), units::change);
            format!("{}: {}: {label}: {change}", row.metric.family, run_name(row))
        })
        .collect();
    if worse.is_empty() {
        let mut doubts = Vec::new();
        if let Some(needed) = repetitions_needed(diff) {
            doubts.push(format!(
                "For some metrics, diff cannot tell: run both versions again with --repetitions {needed}."
            ));
        }
        // Costs of the machine are usually not judged, so they need no note.
        let open = diff.rows.iter().filter(|row| row.finding == Finding::NotJudged && row.old != row.new);
        let kinds: BTreeSet<String> = open
            .filter(|row| !row.metric.is_machine_cost())
            .map(|row| row.metric.family.to_string())
            .collect();
        if !kinds.is_empty() {
            let kinds: Vec<String> = kinds.into_iter().collect();
            doubts.push(format!(
                "Metrics of {} differ, but could not be judged. The notes above explain why.",
                kinds.join(" and ")
            ));
        }
        return if doubts.is_empty() {
            "No regression.\n".to_owned()
        } else {
            paragraph("", &format!("No regression was found. {}", doubts.join(" ")))
        };
    }
    String::from("REGRESSION: the second result or setting is worse in these metrics\n")
        + &worse.iter().map(|line| paragraph("  ", line)).collect::<String>()
}
