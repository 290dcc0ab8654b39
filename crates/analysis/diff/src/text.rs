//! A comparison as text for the terminal, and as Markdown.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use rumormill_metrics::{Better, Level, Metric, bandwidth::WIRE};
use rumormill_protocol::{Unit, printable, text::paragraph, units};
use rumormill_report::{Checklist, Header, LOWER_BOUND_MARK, Table, markup};

use crate::{ComparedMetric, Comparison, Conclusion, Diff, Finding, Method};

/// The answer if two experiments differ.
pub(crate) const NOT_COMPARABLE: &str =
    "Not comparable: the cluster, the network or the workload differs, so no change counts as a regression.";

impl Comparison {
    /// The finding, the settings that differ, the table of all metrics and the answer, for the terminal.
    pub fn text(&self) -> String {
        let mut parts: Vec<_> = self.lists().iter().map(|(heading, lines)| list(heading, lines)).collect();
        if !self.diff.is_same() {
            parts.extend(self.tables().iter().map(|(name, table)| printable(name) + "\n" + &table.render()));
            parts.push(notes(self).iter().map(|note| paragraph("- ", note)).collect());
        }
        parts.push(match self.conclusion {
            Conclusion::NotComparable => paragraph("", NOT_COMPARABLE),
            Conclusion::NotJudged => settings_diff(&self.diff),
            _ => self.broken_limits.as_deref().map_or_else(|| verdict(&self.diff), limits),
        });
        Header { remarks: String::new(), ..self.index().header() }.around(&parts.join("\n"))
    }

    /// A comment for a pull request. It shows the metrics that changed, and all metrics in a collapsed section.
    pub fn markdown(&self) -> String {
        let mut text = diff_markdown(self);
        for (heading, lines) in self.lists() {
            text += &format!("\n{heading}\n");
            text.extend(lines.iter().map(|line| format!("- {}\n", markup::escape(line))));
        }
        text
    }

    /// The sentence about the most important metric that became worse, or else about the largest change of the bandwidth.
    pub(crate) fn finding(&self) -> String {
        let rows = &self.diff.rows;
        let size = |row: &ComparedMetric| row.change.map_or(0.0, |change| change.ln_1p().abs());
        let regression = if self.conclusion == Conclusion::Regression {
            self.diff.regressions().min_by_key(|row| Reverse(row.metric.level))
        } else {
            None
        };
        let bandwidth = rows
            .iter()
            .filter(|row| row.metric.is(WIRE))
            .max_by(|left, right| size(left).total_cmp(&size(right)));
        let Some(row) = regression.or(bandwidth).or(rows.first()) else {
            return "The results have no metric in common.".to_owned();
        };
        let place = if rows.iter().any(|other| run_name(other) != run_name(row)) {
            format!(" with {}", run_name(row))
        } else {
            String::new()
        };
        let [old, new, ratio, _] = cells(row, true);
        let name =
            format!("{}{}", row.metric.name, if row.metric.unit == Unit::Micros { " time" } else { "" });
        let doubt = if row.finding == Finding::Chance { ", which chance can explain" } else { "" };
        match row.change {
            _ if row.old == row.new => format!("NEW has the same {name} as OLD{place}: {new}."),
            Some(_) if row.metric.unit != Unit::Count && row.metric.level == Level::Matrix => {
                format!("NEW has {ratio} times the {name} of OLD{place}{doubt}: {new} against {old}.")
            }
            _ => format!("{}{place}: {new} in NEW against {old} in OLD.", row.metric.label),
        }
    }

    /// The answer as a sentence.
    pub(crate) fn conclusion_in_words(&self) -> String {
        match self.conclusion {
            Conclusion::NotComparable => NOT_COMPARABLE.to_owned(),
            Conclusion::NotJudged => "Only --require and --only judge two settings of one result.".to_owned(),
            _ => format!(
                "Result: {}. {}",
                title(self),
                self.broken_limits.as_deref().unwrap_or_default().join(" ")
            ),
        }
    }

    /// The differences between the scenarios, with their headings.
    pub(crate) fn lists(&self) -> Vec<(&'static str, Vec<String>)> {
        let set = [&self.settings.of_experiment[..], &self.settings.of_nodes].concat();
        let mut lists =
            vec![("Settings that differ", set), ("Defaults that differ", self.settings.of_defaults.clone())];
        lists.retain(|(_, lines)| !lines.is_empty());
        lists
    }

    /// The name and the table of each variant of each cell.
    pub(crate) fn tables(&self) -> Vec<(String, Table)> {
        let groups = self.diff.rows.chunk_by(|a, b| (&a.cell, &a.variant) == (&b.cell, &b.variant));
        groups
            .map(|rows| (run_name(&rows[0]), self.table(rows, |row| format!("  {}", row.metric.label))))
            .collect()
    }

    fn table<'a>(
        &self,
        rows: impl IntoIterator<Item = &'a ComparedMetric>,
        label: fn(&ComparedMetric) -> String,
    ) -> Table {
        let ratio = if self.diff.method == Method::Exact { "ratio, exact" } else { "ratio" };
        let mut table = Table::new(["old", "new", ratio, "finding"].map(str::to_owned).to_vec());
        for row in rows.into_iter().filter(|row| row.old != 0.0 || row.new != 0.0) {
            table.row(label(row), cells(row, self.conclusion != Conclusion::NotComparable).to_vec());
        }
        table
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
    format!("What the second setting changes\n{changes}")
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

/// The block of limits.
pub(crate) fn limits(broken: &[String]) -> String {
    let mut items: Vec<_> = broken.iter().map(|line| (false, line.clone())).collect();
    if broken.is_empty() {
        items.push((true, "All limits are kept.".to_owned()));
    }
    Checklist { heading: "Limits".to_owned(), items }.text()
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

/// The answer in a few words.
fn title(Comparison { conclusion, diff, broken_limits, .. }: &Comparison) -> String {
    match (broken_limits.as_ref().map(Vec::len), diff.regressions().count()) {
        _ if *conclusion == Conclusion::NotComparable => "not comparable".to_owned(),
        (Some(0), _) => "all limits are kept".to_owned(),
        (Some(1), _) => "1 limit is not kept".to_owned(),
        (Some(several), _) => format!("{several} limits are not kept"),
        (None, 0) => match repetitions_needed(diff) {
            Some(needed) => format!("cannot tell: run {needed} repetitions of both versions"),
            None => "no regression".to_owned(),
        },
        (None, 1) => "1 metric is worse".to_owned(),
        (None, several) => format!("{several} metrics are worse"),
    }
}

fn diff_markdown(comparison: &Comparison) -> String {
    let Comparison { diff, broken_limits, .. } = comparison;
    let broken: String =
        broken_limits.iter().flatten().map(|line| format!("- {}\n", markup::escape(line))).collect();
    let broken = if broken.is_empty() { broken } else { broken + "\n" };
    let table = |rows: Vec<_>| {
        comparison.table(rows, |row| format!("{}: {}", run_name(row), row.metric.label)).markdown("")
    };
    let mut changed: Vec<_> = diff.rows.iter().collect();
    changed.retain(|row| matches!(row.finding, Finding::Worse | Finding::Better | Finding::CannotTell));
    let changed = if changed.is_empty() { String::new() } else { table(changed) + "\n" };
    format!(
        "### rumormill: {}\n\n{broken}{}\n\n{changed}<details><summary>All metrics</summary>\n\n{}\n</details>\n",
        title(comparison),
        markup::escape(&method(diff)),
        table(diff.rows.iter().collect())
    )
}

/// Unless the results are judged, a change is neither better nor worse.
fn cells(row: &ComparedMetric, is_judged: bool) -> [String; 4] {
    let unit = row.metric.unit;
    let noise = match row.noise {
        Some(noise) if row.new != 0.0 => format!(" ±{}", units::significant(noise)),
        _ => String::new(),
    };
    let finding = match row.finding {
        Finding::Worse | Finding::Better if !is_judged => {
            if row.new > row.old { "higher" } else { "lower" }.to_owned()
        }
        finding => finding.to_string(),
    };
    [
        mark_lower_bound(row.old_is_bound, unit.show(row.old)),
        mark_lower_bound(row.new_is_bound, unit.show(row.new)),
        row.change.map_or_else(|| "from 0".to_owned(), |change| units::precise(1.0 + change) + &noise),
        finding,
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

/// The method, and the meaning of the words in the tables.
pub(crate) fn notes(Comparison { diff, .. }: &Comparison) -> Vec<String> {
    let mut notes = vec![method(diff)];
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
        notes.push("ratio: new divided by old, with its 95 % confidence interval.".to_owned());
    }
    notes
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
