//! Lays out a comparison as one table of changes.

use std::cmp::Reverse;

use itertools::Itertools;
use rumormill_report::{
    Detail, Layout, Table,
    export::markdown,
    layout::{Block, Cell, Fact, Interval, Tone, with_warning_markers},
};
use rumormill_results::{
    Report, Row, Statistic, Summary, Undecided,
    metric::{self, AcrossSeeds},
    units::{self, NO_VALUE},
};

use crate::{
    ComparedMetric, Comparison, Conclusion, Diff, Finding, Sides, UnmatchedMetric, report::find_row,
    sides::row_name,
};

/// The plot of the intervals reaches at least this far, and at most that far, on either side of no change.
const PLOTTED_CHANGE: [f64; 2] = [0.25, 1.0];

impl Comparison {
    /// Lays out the judged metrics, and with [`Detail::AllMetrics`] the others too. `report` must come from
    /// [`report`](Self::report).
    pub fn layout(&self, report: &Report, detail: Detail) -> Layout {
        let mut layout = self.layout_of(report, |row| row.is_judged);
        let others = self.table(&report.summary, |row| !row.is_judged && !has_more_errors(row), &[]);
        if detail == Detail::AllMetrics && !others.is_empty() {
            layout.blocks.push(Block::Table(others));
        }
        layout
    }

    /// Renders a pull request comment with the changed metrics, plus the full table in a collapsed section.
    pub fn markdown(&self, report: &Report, detail: Detail) -> String {
        let changed = self.layout_of(report, |row| {
            !matches!(row.finding, Finding::Same | Finding::Small | Finding::NotEvaluated)
        });
        let is_shown = |row: &ComparedMetric| row.is_judged || detail == Detail::AllMetrics;
        let all = markdown::table(&self.table(&report.summary, is_shown, &self.diff.not_in_baseline));
        format!(
            "{}\n<details><summary>Full table</summary>\n\n{all}\n</details>\n",
            markdown::render(&changed)
        )
    }

    fn layout_of(&self, report: &Report, is_shown: fn(&ComparedMetric) -> bool) -> Layout {
        let (_, remark) = self.outcome(&report.summary);
        let mut layout = Layout { remark, blocks: Vec::new(), ..Layout::new(report, Detail::Summary) };
        // The table has each side's errors, whereas these lines would add them up.
        layout.checks.retain(|check| check.tone != Tone::Bad);

        if let [only] = &Vec::from_iter(self.settings.facts())[..] {
            layout.setting += &format!(" Only one thing differs: {}.", only.text);
        }
        layout.conditions.extend(self.settings.facts());
        layout.conditions.push(Fact::new("rule", rule(&self.diff)));

        let table = self.table(
            &report.summary,
            |row| is_shown(row) || has_more_errors(row),
            &self.diff.not_in_baseline,
        );
        if !table.is_empty() {
            layout.blocks.push(Block::Table(table));
        }
        layout
    }

    pub(crate) fn side_names(&self) -> Sides<&str> {
        let names = self.sides.as_ref().map(|points| points.first()?.side_name.as_deref());
        Sides { old: names.old.unwrap_or("old"), new: names.new.unwrap_or("new") }
    }

    /// Builds a table with one section per variant and point, omitting metrics that are 0 on both sides. The
    /// worst findings come first, and the metrics that are only in the new result last.
    fn table(
        &self,
        summary: &Summary,
        is_shown: impl Fn(&ComparedMetric) -> bool,
        only_new: &[UnmatchedMetric],
    ) -> Table {
        let mut rows: Vec<_> = self.diff.rows.iter().filter(|row| is_nonzero(row) && is_shown(row)).collect();
        let title =
            if rows.iter().any(|row| row.is_judged) || !only_new.is_empty() { "" } else { "not judged" };
        let Sides { old, new } = self.side_names();
        let mut table = Table::new(title, [old, new, "change", "verdict"]);
        let ends = rows.iter().flat_map(|row| row.interval).flatten();
        let reach = ends.map(f64::abs).fold(PLOTTED_CHANGE[0], f64::max).min(PLOTTED_CHANGE[1]);

        let mut sections: Vec<_> =
            rows.chunk_by_mut(|a, b| (&a.point, &a.variant) == (&b.point, &b.variant)).collect();
        for section in &mut sections {
            section.sort_by_key(|row| Reverse(self.tone(row)));
        }
        sections.sort_by_key(|section| Reverse(self.tone(section[0])));

        let compared = sections.iter().map(|section| (&section[0].point, &section[0].variant));
        let headings = compared.chain(only_new.iter().map(|row| (&row.point, &row.variant))).unique();
        for (index, (point, variant)) in headings.enumerate() {
            let sides = self.summary_rows(summary, point, variant);
            let names: Vec<_> = sides.iter().map(|side| side.name()).collect();
            table.heading(&with_warning_markers(&row_name(point, variant), &names, &summary.warnings));

            for row in sections.get(index).into_iter().flat_map(|section| section.iter()) {
                let means = row.means().map(|mean| Cell::from(mean.show(row.metric.unit)));
                let cells = [means.old, means.new, self.change(row, reach), self.verdict(row).into()];
                table.row(&self.label(row), self.tone(row), cells);
            }
            for row in only_new.iter().filter(|row| (&row.point, &row.variant) == (point, variant)) {
                let value = sides.last().and_then(|new| new.metrics.get(row.metric));
                let new = value.map(|value| value.show(row.metric.unit)).unwrap_or_default();
                let is_redefined = self.diff.redefined.contains(&row.metric);
                let reason =
                    if is_redefined { "redefined".to_owned() } else { Undecided::NotInBaseline.to_string() };
                let cells = [NO_VALUE.to_owned(), new, String::new(), reason];
                table.row(&row.metric.name(), Some(Tone::Warning), cells);
            }
        }
        table
    }

    /// The table has means across runs, which need another name if a summary combines the runs differently.
    fn label(&self, row: &ComparedMetric) -> String {
        let is_mean = row.metric.statistic.and_then(Statistic::quantile).is_none()
            && !matches!(row.metric.across_seeds, AcrossSeeds::Sum | AcrossSeeds::Max);
        row.metric.name() + if is_mean || self.diff.repetitions == [1, 1] { "" } else { "/run" }
    }

    /// The change with its interval, in a plot that extends to `reach` on either side.
    fn change(&self, row: &ComparedMetric, reach: f64) -> Cell {
        let is_cost = metric::NODE_COSTS.contains(&row.metric);
        let tolerance = if is_cost { self.diff.cost_tolerance() } else { self.diff.min_effect };
        let estimate = row.change.unwrap_or(f64::INFINITY);
        let ends = row.interval.unwrap_or([estimate; 2]);
        let brackets = row.interval.map(show_interval);

        Cell {
            spread: brackets.unwrap_or_default(),
            tooltip: row.p_value.map(|p_value| format!("p = {}", units::precise(p_value))),
            tone: self.tone(row),
            interval: Some(Interval { estimate, ends, tolerance, reach }),
            ..row.change.map_or_else(|| "from 0".to_owned(), units::change).into()
        }
    }

    fn verdict(&self, row: &ComparedMetric) -> String {
        match row.finding {
            // Between different experiments, a change is neither better nor worse.
            Finding::Worse | Finding::Better if self.conclusion == Conclusion::NotComparable => {
                if row.new > row.old { "higher" } else { "lower" }.to_owned()
            }
            Finding::Worse | Finding::Better if row.p_value > Some(self.diff.significance) => {
                format!("{} in every run", row.finding)
            }
            Finding::NotEvaluated if row.is_order_unknown => "lower bound".to_owned(),
            Finding::NotEvaluated if has_more_errors(row) => "not judged".to_owned(),
            Finding::NotEvaluated => String::new(),
            finding => finding.to_string(),
        }
    }

    /// Only a row that fails the comparison is bad. One that a threshold tolerates gets a warning.
    pub(crate) fn tone(&self, row: &ComparedMetric) -> Option<Tone> {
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
    pub(crate) fn summary_rows<'a>(
        &self,
        summary: &'a Summary,
        point_name: &str,
        variant: &str,
    ) -> Vec<&'a Row> {
        let mut rows = Vec::new();
        for (side, points) in [("old", &self.sides.old), ("new", &self.sides.new)] {
            let found = points.iter().find(|other| other.name == point_name);
            rows.extend(found.and_then(|point| summary.rows.get(find_row(summary, side, point, variant)?)));
        }
        rows
    }
}

/// New errors are shown even if `--only` keeps them from failing the comparison.
fn has_more_errors(row: &ComparedMetric) -> bool {
    row.metric.is_error_count() && row.new > row.old
}

fn is_nonzero(row: &ComparedMetric) -> bool {
    row.old != 0.0 || row.new != 0.0
}

/// Formats an interval in percent. It has no useful upper limit if some runs measured zero.
fn show_interval([low, high]: [f64; 2]) -> String {
    let decimals = usize::from(high - low < 0.02 || low.abs().min(high.abs()) < 0.01);
    let show = |end: f64| if end < 100.0 { format!("{:+.decimals$}", 100.0 * end) } else { "∞".to_owned() };
    format!("[{}, {}]", show(low), show(high))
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

/// States the rule by which `diff` judged its rows.
pub(crate) fn rule(diff: &Diff) -> String {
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
    rule + "; intervals are 95%, adjusted for multiple tests"
}
