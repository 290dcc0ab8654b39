//! Terminal and Markdown layout for a comparison.

use std::{cmp::Reverse, collections::BTreeSet};

use rumormill_protocol::{text::list, units};
use rumormill_report::{
    Detail, Layout, Table,
    export::markdown,
    layout::{Block, Fact, Tone, title, with_warning_markers},
};
use rumormill_results::{Row, Summary, metric};

use crate::{
    ComparedMetric, ComparedPoint, Comparison, Conclusion, Diff, Failures, Finding, report::find_row,
    samples::RUNS_MIN, sides::row_name,
};

impl Comparison {
    /// Lays out the judged metrics, and with [`Detail::AllMetrics`] the others too. `summary` must come from
    /// [`report`](Self::report).
    pub fn layout(&self, summary: &Summary, detail: Detail) -> Layout {
        let mut layout = self.layout_of(summary, |row| row.is_judged);
        let others = self.table(summary, |row| !row.is_judged);
        if detail == Detail::AllMetrics && !others.is_empty() {
            layout.blocks.push(Block::Table(others));
        }
        layout
    }

    /// Renders a pull request comment with the changed metrics, plus the full table in a collapsed section.
    pub fn markdown(&self, summary: &Summary, detail: Detail) -> String {
        let changed = self.layout_of(summary, |row| {
            matches!(
                row.finding,
                Finding::Worse | Finding::Better | Finding::NotSignificant | Finding::TooFewRuns
            )
        });
        let all = markdown::table(&self.table(summary, |row| row.is_judged || detail == Detail::AllMetrics));
        format!(
            "{}\n<details><summary>Full table</summary>\n\n{all}\n</details>\n",
            markdown::render(&changed)
        )
    }

    fn layout_of(&self, summary: &Summary, is_shown: fn(&ComparedMetric) -> bool) -> Layout {
        let variants: Vec<_> = self.sides.new.iter().flat_map(ComparedPoint::variant_names).collect();
        let conditions = summary.rows.iter().filter_map(|row| row.conditions.as_ref());
        let clusters: Vec<_> = conditions.collect();
        let mut layout = Layout {
            title: title("Changes in", &variants, &clusters, &[], &summary.scenario),
            leads_with_findings: true,
            ..Layout::without_blocks(summary)
        };

        layout.conditions.extend(self.settings.facts());
        layout.conditions.push(Fact::new("rule", rule(&self.diff)));

        let table = self.table(summary, is_shown);
        if !table.is_empty() {
            layout.blocks.push(Block::Table(table));
        }
        layout.blocks.push(Block::Facts(self.outcome()));
        layout
    }

    /// Describes the conclusion, with a hint if it is uncertain.
    fn outcome(&self) -> Vec<Fact> {
        let [old, new] = self.diff.repetitions;
        let repetitions = if old.min(new) < RUNS_MIN { RUNS_MIN } else { 2 * old.min(new) };
        let repeat = format!("measure both sides with `rumormill run --repetitions {repetitions}`");

        let is_worse = |finding| {
            self.diff.rows.iter().any(|row| row.finding == finding && row.direction() == Finding::Worse)
        };
        let has_other_window =
            self.settings.experiment_settings.iter().any(|line| line.starts_with("phases.measure "));

        let worse: BTreeSet<_> = self.diff.regressions().map(|row| row.metric.name()).collect();
        let result = self.conclusion.fact(&self.failures, &Vec::from_iter(worse));

        let (result, hint) = match self.conclusion {
            Conclusion::NoRegression if self.diff.regressions().next().is_some() => return vec![result],
            Conclusion::NoRegression if is_worse(Finding::TooFewRuns) => {
                (Fact::new("result", "thresholds passed; too few runs to evaluate anything else"), repeat)
            }
            Conclusion::NoRegression if is_worse(Finding::NotSignificant) => {
                (Fact::new("result", "no significant regression, but noise could be hiding one"), repeat)
            }
            Conclusion::NoRegression if self.diff.rows.iter().any(ComparedMetric::is_marked) => (
                Fact::new("result", "no regression, but values marked with ! were not evaluated"),
                "to compare latencies, measure both sides with `rumormill run --on sim`".to_owned(),
            ),
            Conclusion::TooFewRuns => {
                (result, format!("{repeat}, or set a threshold such as --threshold 'bandwidth <= +10%'"))
            }
            Conclusion::NotComparable if has_other_window => {
                (result, "measure both sides with the same `rumormill run --duration`".to_owned())
            }
            _ => return vec![result],
        };
        vec![result, Fact::new("hint", hint)]
    }

    /// Builds a table with one section per variant and point, omitting metrics that are 0 on both sides. The
    /// worst findings come first.
    fn table(&self, summary: &Summary, is_shown: impl Fn(&ComparedMetric) -> bool) -> Table {
        let mut rows: Vec<_> = self.diff.rows.iter().filter(|row| is_nonzero(row) && is_shown(row)).collect();
        let has_findings = rows.iter().any(|row| row.is_judged);
        let mut table = if has_findings {
            Table::new("", ["finding", "change", "old", "new"])
        } else {
            Table::new("not judged", ["change", "old", "new"])
        };

        let mut sections: Vec<_> =
            rows.chunk_by_mut(|a, b| (&a.point, &a.variant) == (&b.point, &b.variant)).collect();
        for section in &mut sections {
            section.sort_by_key(|row| Reverse(self.tone(row)));
        }
        sections.sort_by_key(|section| Reverse(self.tone(section[0])));

        for section in sections {
            let ComparedMetric { point, variant, .. } = section[0];
            let sides = self.summary_rows(summary, point, variant);
            let names: Vec<_> = sides.iter().map(|side| side.name()).collect();
            table.heading(&with_warning_markers(&row_name(point, variant), &names, &summary.warnings));

            for row in section {
                if has_findings {
                    self.add_finding(&mut table, row);
                } else {
                    table.row(&row.metric.name(), figures(row));
                }
            }
        }
        table
    }

    fn add_finding(&self, table: &mut Table, row: &ComparedMetric) {
        let finding = match row.finding {
            // Between different experiments, a change is neither better nor worse.
            Finding::Worse | Finding::Better if self.conclusion == Conclusion::NotComparable => {
                if row.new > row.old { "higher" } else { "lower" }.to_owned()
            }
            Finding::NotEvaluated => String::new(),
            finding => finding.to_string(),
        };

        let cells = [finding].into_iter().chain(figures(row)).collect();
        table.finding(&row.metric.name(), self.tone(row), cells);
    }

    /// Only a row that fails the comparison is bad. One that a threshold tolerates gets a warning.
    fn tone(&self, row: &ComparedMetric) -> Option<Tone> {
        match row.finding {
            _ if self.conclusion == Conclusion::NotComparable => None,
            _ if self.failures.contains(&row.metric.name(), &row_name(&row.point, &row.variant)) => {
                Some(Tone::Bad)
            }
            Finding::Worse | Finding::NotSignificant | Finding::TooFewRuns
                if row.direction() == Finding::Worse =>
            {
                Some(Tone::Warning)
            }
            finding => finding.tone(),
        }
    }

    /// Finds the old and new summary rows for a point and variant.
    fn summary_rows<'a>(&self, summary: &'a Summary, point_name: &str, variant: &str) -> Vec<&'a Row> {
        let mut rows = Vec::new();
        for (side, points) in [("old", &self.sides.old), ("new", &self.sides.new)] {
            let found = points.iter().find(|other| other.name == point_name);
            rows.extend(found.and_then(|point| summary.rows.get(find_row(summary, side, point, variant)?)));
        }
        rows
    }
}

impl Conclusion {
    /// The result in one line. `worse` names the metrics that the table marks as worse.
    pub(crate) fn fact(self, failures: &Failures, worse: &[String]) -> Fact {
        let text = match self {
            Self::NoRegression if worse.is_empty() => "no regression",
            Self::NoRegression => &format!("{} got worse, but all thresholds passed", list(worse)),
            Self::Regression => &failures.to_string(),
            Self::NotEvaluated => "not evaluated: --across needs --threshold or --only to pass or fail",
            Self::TooFewRuns => "undecided: too few runs to tell a change from noise",
            Self::Marked => "undecided: values marked with ! depend on the machine",
            Self::NotComparable => "not comparable: the cluster, network, workload or sweep differs",
        };
        Fact::new("result", text)
    }
}

fn is_nonzero(row: &ComparedMetric) -> bool {
    row.old != 0.0 || row.new != 0.0
}

fn figures(row: &ComparedMetric) -> Vec<String> {
    let means = row.means().map(|mean| mean.show_with_stddev(row.metric.unit));
    vec![row.change.map_or_else(|| "from 0".to_owned(), units::change), means.old, means.new]
}

impl Finding {
    pub(crate) const fn tone(self) -> Option<Tone> {
        match self {
            Self::Worse => Some(Tone::Bad),
            Self::Better => Some(Tone::Good),
            _ => None,
        }
    }
}

fn rule(diff: &Diff) -> String {
    // The cast drops the rounding error of the multiplication.
    let percent = (diff.min_effect * 100.0) as f32;
    let mut costs = String::new();
    if diff.rows.iter().any(|row| row.is_judged && metric::NODE_COSTS.contains(&row.metric)) {
        costs = format!(" ({}% for CPU and memory)", (diff.cost_tolerance() * 100.0) as f32);
    }

    let significance = diff.significance;
    let mut rule =
        format!("a regression is more than {percent}% worse{costs}, with p ≤ {significance} (t-test)");
    if diff.regressions().any(|row| row.p_value > Some(significance)) {
        let percent = (diff.shift_tolerance() * 100.0) as f32;
        rule += &format!(", or more than {percent}% with every new run worse than every old one");
    }
    rule
}
