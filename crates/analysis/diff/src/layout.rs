//! The table of a comparison.

use std::collections::{BTreeMap, BTreeSet};

use rumormill_metrics::Better;
use rumormill_protocol::units;
use rumormill_report::{
    Layout, Summary, Table,
    export::markdown,
    layout::{Block, Fact, marked},
    summary::{Row, Value},
};

use crate::{
    ComparedMetric, Comparison, Conclusion, Diff, Finding, Method, report::find_row, sides::row_name,
};

impl Comparison {
    /// The comparison of all metrics. `summary` is that of [`report`](Self::report).
    pub fn layout(&self, summary: &Summary) -> Layout {
        self.layout_of(summary, |_| true)
    }

    /// A comment for a pull request: the metrics that changed, and all of them in a collapsed section.
    pub fn markdown(&self, summary: &Summary) -> String {
        let changed = self.layout_of(summary, |finding| {
            matches!(finding, Finding::Worse | Finding::Better | Finding::CannotTell)
        });
        let all = markdown::table(&self.table(summary, |_| true));
        format!(
            "{}\n<details><summary>All metrics</summary>\n\n{all}\n</details>\n",
            markdown::render(&changed)
        )
    }

    fn layout_of(&self, summary: &Summary, is_shown: fn(Finding) -> bool) -> Layout {
        let mut layout = Layout::without_figures(summary);
        let differing = self.settings.of_experiment.iter().chain(&self.settings.of_nodes);
        layout.conditions.extend(differing.map(|line| Fact::new("differs", line)));
        layout.conditions.extend(self.settings.of_defaults.iter().map(|line| Fact::new("default", line)));
        layout.conditions.push(Fact::new("method", method(&self.diff)));

        let table = self.table(summary, is_shown);
        if !table.is_empty() {
            layout.blocks.push(Block::Table(table));
        }
        let mut notes = notes(&self.diff);
        notes.push(self.conclusion.fact());
        layout.blocks.push(Block::Facts(notes));
        layout
    }

    /// A section for each variant and point. Metrics that are 0 on both sides are left out.
    fn table(&self, summary: &Summary, is_shown: fn(Finding) -> bool) -> Table {
        let rows: Vec<_> =
            self.diff.rows.iter().filter(|row| is_nonzero(row) && is_shown(row.finding)).collect();
        let mut table = Table::new("", ["old", "new", "change", "finding"]);
        for section in rows.chunk_by(|a, b| (&a.cell, &a.variant) == (&b.cell, &b.variant)) {
            let ComparedMetric { cell, variant, .. } = section[0];
            let sides = self.summary_rows(summary, cell, variant);
            let names: Vec<_> = sides.iter().map(|side| side.name()).collect();
            table.heading(&marked(&row_name(cell, variant), &names, &summary.warnings));

            // A percentile with too few samples appears only if it fails the comparison.
            let has_samples = |row: &ComparedMetric| {
                sides.iter().all(|side| side.samples.too_few_for(&row.metric).is_none())
            };
            for row in section.iter().filter(|row| has_samples(row) || row.finding == Finding::Worse) {
                table.row(&row.metric.name, cells(row, self.conclusion != Conclusion::NotComparable));
            }
        }
        table
    }

    /// Both sides of a pair in the summary.
    fn summary_rows<'a>(&self, summary: &'a Summary, cell: &str, variant: &str) -> Vec<&'a Row> {
        let mut rows = Vec::new();
        for (side, cells) in [("old", &self.sides.old), ("new", &self.sides.new)] {
            let found = cells.iter().find(|other| other.name == cell);
            rows.extend(found.and_then(|cell| summary.rows.get(find_row(summary, side, cell, variant)?)));
        }
        rows
    }
}

impl Conclusion {
    pub(crate) fn fact(self) -> Fact {
        let text = match self {
            Self::NoRegression => "no regression",
            Self::Regression => "regression or failed threshold",
            Self::NotJudged => "not judged: --across needs --threshold or --only to pass or fail",
            Self::NotComparable => "not comparable: the cluster, network or workload differs",
        };
        Fact::new("result", text)
    }
}

fn is_nonzero(row: &ComparedMetric) -> bool {
    row.old != 0.0 || row.new != 0.0
}

fn cells(row: &ComparedMetric, is_judged: bool) -> Vec<String> {
    let show =
        |number, is_lower_bound| Value { is_lower_bound, ..Value::exact(number) }.show(row.metric.unit);
    // Between different experiments, a change is neither better nor worse.
    let finding = match row.finding {
        Finding::Worse | Finding::Better if !is_judged => {
            if row.new > row.old { "higher" } else { "lower" }.to_owned()
        }
        finding => finding.to_string(),
    };
    vec![
        show(row.old, row.old_is_bound),
        show(row.new, row.new_is_bound),
        row.change.map_or_else(|| "from 0".to_owned(), units::change),
        finding,
    ]
}

fn method(diff: &Diff) -> String {
    let effect = units::percent(diff.min_effect);
    match diff.method {
        Method::Exact if diff.min_effect > 0.0 => {
            format!("exact (same simulated messages); changes of at least {effect} count")
        }
        Method::Exact => "exact (same simulated messages); every change counts".to_owned(),
        Method::Statistical => {
            let [old, new] = diff.repetitions;
            format!(
                "medians over runs (old: {old}, new: {new}), means for counts; significant changes of at least {effect} count"
            )
        }
    }
}

/// Explains the findings that need it.
fn notes(diff: &Diff) -> Vec<Fact> {
    let mut reasons = BTreeMap::<&str, BTreeSet<&str>>::new();
    for row in diff.rows.iter().filter(|row| is_nonzero(row)) {
        if let Some(reason) = &row.reason {
            reasons.entry(reason).or_default().insert(&row.metric.name);
        }
    }
    let mut notes: Vec<_> = reasons
        .into_iter()
        .map(|(reason, names)| {
            Fact::new("not judged", format!("{}: {reason}", Vec::from_iter(names).join(", ")))
        })
        .collect();

    if diff.rows.iter().any(|row| row.old != row.old_measured || row.new != row.new_measured) {
        notes.push(Fact::new("bytes", "adjusted to the same number of writes"));
    }
    if diff.rows.iter().any(|row| row.finding == Finding::Outweighed) {
        notes.push(Fact::new("outweighed", "more bytes for this message type, but fewer in total"));
    }

    let may_be_worse =
        diff.rows.iter().filter(|row| (row.new > row.old) != (row.metric.better == Better::Higher));
    if let Some(needed) = may_be_worse.filter_map(|row| row.repetitions_needed).max() {
        notes.push(Fact::new("cannot tell", format!("run both sides again with --repetitions {needed}")));
    }
    notes
}
