//! Lays out a comparison as a table of changes, followed by what explains the failed ones.

use std::cmp::Reverse;

use itertools::Itertools;
use rumormill_report::{
    Detail, Layout, Table,
    export::markdown,
    layout::{Block, Cell, Fact, Interval, Overlay, Tone, with_warning_markers},
};
use rumormill_results::{
    Report, Requirement, Statistic, Summary, ThresholdResult, Undecided, Unit,
    metric::{self, AcrossSeeds, Kind},
    units::{self, NO_VALUE},
};

use crate::{ComparedMetric, Comparison, Diff, Finding, Sides, load, method, pairing::Pair};

/// The plot of the intervals reaches at least this far, and at most that far, on either side of no change.
const PLOTTED_CHANGE: [f64; 2] = [0.25, 1.0];

/// Further failed latencies get no chart.
const MAX_OVERLAYS: usize = 6;

impl Comparison<'_> {
    /// Lays out the judged metrics, and with [`Detail::AllMetrics`] the others too. The summary of `report` must
    /// come from [`summary`](Self::summary).
    pub fn layout(&self, report: &Report, detail: Detail) -> Layout {
        let mut layout = self.layout_of(report, is_checked);
        if detail == Detail::AllMetrics {
            let others = self.table(&report.summary, "not judged", |row| !is_checked(row), false);
            layout.blocks.extend(others.map(Block::Table));
        }
        layout
    }

    /// Renders a pull request comment with the metrics that stand out, and the others in a collapsed section.
    pub fn markdown(&self, report: &Report, detail: Detail) -> String {
        let stands_out = |row: &ComparedMetric| {
            self.tone(row).is_some() || has_more_errors(row) || row.undecided.is_some()
        };
        let mut text = markdown::render(&self.layout_of(report, stands_out));
        let is_other =
            |row: &ComparedMetric| !stands_out(row) && (row.is_judged || detail == Detail::AllMetrics);
        if let Some(others) = self.table(&report.summary, "", is_other, false) {
            let others = markdown::table(&others);
            text += &format!("\n<details><summary>Other metrics</summary>\n\n{others}\n</details>\n");
        }
        text
    }

    fn layout_of(&self, report: &Report, is_shown: impl Fn(&ComparedMetric) -> bool) -> Layout {
        let tables = [self.table(&report.summary, "", is_shown, true), self.growth_table()];
        let mut layout = Layout {
            remark: self.judgment.remarks.join(" "),
            blocks: tables.into_iter().flatten().map(Block::Table).collect(),
            overlays: self.overlays(),
            ..Layout::new(report, Detail::Summary)
        };
        // The table has each side's errors, whereas these lines would add them up.
        layout.checks.retain(|check| check.tone != Tone::Bad);
        // The title already states the built-in rules that were broken, and quotes a relative threshold that fails alone.
        layout.thresholds.retain(|result| result.parsed().is_some());
        let failed = layout.thresholds.iter().positions(ThresholdResult::has_failed).exactly_one().ok();
        if let Some(index) = failed
            && let ThresholdResult { threshold: Requirement::Threshold(threshold), checks, .. } =
                &layout.thresholds[index]
            && threshold.is_change()
            && checks.len() == 1
        {
            layout.thresholds.remove(index);
        }
        layout.sources.clear();

        if let [only] = &Vec::from_iter(self.pairing.settings.facts())[..] {
            layout.setting += &format!(" Only one thing differs: {}.", only.text);
        }
        layout.conditions.extend(self.pairing.settings.facts());
        layout.conditions.push(Fact::new("rule", rule(&self.diff)));
        layout
    }

    /// A table with one section per pair, or `None` if it would be empty. It omits metrics that are 0 on both sides.
    /// The worst findings come first, and if it `is_main`, the metrics that only the new result has come last.
    fn table(
        &self,
        summary: &Summary,
        title: &str,
        is_shown: impl Fn(&ComparedMetric) -> bool,
        is_main: bool,
    ) -> Option<Table> {
        let is_shown =
            |row: &&ComparedMetric| row.means.iter().any(|mean| mean.number != 0.0) && is_shown(row);
        let ends = self.diff.rows.iter().filter(is_shown).flat_map(|row| row.interval).flatten();
        let reach = ends.map(f64::abs).fold(PLOTTED_CHANGE[0], f64::max).min(PLOTTED_CHANGE[1]);
        let only_new =
            self.diff.not_in_baseline.iter().filter(|_| is_main).into_group_map_by(|row| row.place.pair);

        let sections = self.pairing.pairs.iter().enumerate().map(|(index, pair)| {
            let rows = self.diff.of_pair(index).iter().filter(is_shown);
            (pair, rows.sorted_by_key(|row| Reverse(self.tone(row))).collect_vec(), only_new.get(&index))
        });
        let sections = sections.filter(|(_, rows, only_new)| !rows.is_empty() || only_new.is_some());

        let Sides { old, new } = &self.pairing.names;
        let mut table = Table::new(title, [old, new, "change", "verdict"]);
        for (pair, rows, only_new) in
            sections.sorted_by_key(|(_, rows, _)| Reverse(rows.first().map(|row| self.tone(row))))
        {
            let names = self.summary_rows(pair).map(|index| summary.rows[index].name());
            table.heading(&with_warning_markers(&pair.label(), &names, &summary.warnings));
            for row in rows {
                let means = row.means.map(|mean| Cell::from(mean.show(row.metric.unit)));
                let cells = [means.old, means.new, self.change(row, reach), self.verdict(row).into()];
                table.row(&self.label(row), self.tone(row), cells);
            }
            for metric in only_new.into_iter().flatten().map(|row| row.metric) {
                let new =
                    pair.rows.new.figure(metric).map(|value| value.show(metric.unit)).unwrap_or_default();
                let cells = [NO_VALUE.to_owned(), new, String::new(), self.diff.absence(metric).to_string()];
                table.row(&metric.name(), Some(Tone::Warning), cells);
            }
        }
        (!table.is_empty()).then_some(table)
    }

    fn growth_table(&self) -> Option<Table> {
        let Sides { old, new } = &self.pairing.names;
        let mut table = Table::new("grew most", [old, new, "change"]);
        for section in self.diff.grew_most.chunk_by(|left, right| left.place == right.place) {
            if self.pairing.pairs.len() > 1 {
                table.heading(&self.pairing.pairs[section[0].place.pair].label());
            }
            for row in section {
                let Sides { old, new } = row.means.map(|mean| mean.show(Unit::Rate));
                table.row(&row.metric.name(), None, [old, new, format!("+{}", Unit::Rate.show(row.rise()))]);
            }
        }
        (!table.is_empty()).then_some(table)
    }

    /// A chart for each latency that failed, unless its samples mean something else in the baseline.
    fn overlays(&self) -> Vec<Overlay> {
        let mut overlays = Vec::new();
        for (pair, failed) in self.pairing.pairs.iter().zip(&self.failures) {
            for metric in failed.iter().map(|metric| metric.base()).unique() {
                let is_comparable =
                    self.pairing.is_comparable() && !method::is_redefined(pair.rows(), metric);
                if is_comparable && metric.is_latency() && metric.kind == Kind::Distribution {
                    overlays.push(Overlay { metric, rows: self.summary_rows(pair), label: pair.label() });
                }
            }
        }
        overlays.truncate(MAX_OVERLAYS);
        overlays
    }

    /// The indexes of a pair's old and new row in the [`summary`](Self::summary).
    fn summary_rows(&self, pair: &Pair<'_>) -> [usize; 2] {
        let Sides { old, new } = self.rows();
        let before = old.partition_point(|own| own.index < pair.rows.old.index);
        [before, old.len() + new.partition_point(|own| own.index < pair.rows.new.index)]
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

        Cell {
            spread: row.interval.map(show_interval).unwrap_or_default(),
            tooltip: row.p_value.map(|p_value| format!("p = {}", units::precise(p_value))),
            tone: self.tone(row),
            interval: Some(Interval { estimate, ends, tolerance, reach }),
            ..row.change.map_or_else(|| units::FROM_ZERO.to_owned(), units::change).into()
        }
    }

    fn verdict(&self, row: &ComparedMetric) -> String {
        match row.finding {
            // Between different experiments, a change is neither better nor worse.
            Finding::Worse | Finding::Better if !self.pairing.is_comparable() => {
                if row.has_risen() { "higher" } else { "lower" }.to_owned()
            }
            Finding::Worse | Finding::Better if row.p_value > Some(self.diff.significance) => {
                format!("{} in every run", row.finding)
            }
            _ if row.undecided == Some(Undecided::LowerBound) => "lower bound".to_owned(),
            Finding::NotEvaluated if has_more_errors(row) => "not judged".to_owned(),
            Finding::NotEvaluated => String::new(),
            finding => finding.to_string(),
        }
    }

    /// Only a row that fails the comparison is bad. One that a threshold tolerates gets a warning.
    fn tone(&self, row: &ComparedMetric) -> Option<Tone> {
        match row.finding {
            _ if self.failures[row.place.pair].contains(&row.metric) => Some(Tone::Bad),
            _ if !self.pairing.is_comparable() => None,
            Finding::Better => Some(Tone::Good),
            Finding::Same | Finding::Small | Finding::NotEvaluated => None,
            _ => (row.direction() == Finding::Worse).then_some(Tone::Warning),
        }
    }
}

fn is_checked(row: &ComparedMetric) -> bool {
    row.is_judged || has_more_errors(row)
}

/// New errors are shown even if `--only` keeps them from failing the comparison.
fn has_more_errors(row: &ComparedMetric) -> bool {
    row.metric.is_error_count() && row.has_risen()
}

/// Formats an interval in percent. It has no useful upper limit if some runs measured zero.
fn show_interval([low, high]: [f64; 2]) -> String {
    let decimals = usize::from(high - low < 0.02 || low.abs().min(high.abs()) < 0.01);
    let show = |end: f64| format!("{:+.decimals$}", 100.0 * end);
    format!("[{}, {}]", show(low), if high < 100.0 { show(high) } else { "∞".to_owned() })
}

/// States the rule by which `diff` judged its rows.
pub(crate) fn rule(diff: &Diff) -> String {
    // The cast drops the rounding error of the multiplication.
    let percent = (diff.min_effect * 100.0) as f32;
    if !diff.variants.is_empty() {
        let limit = units::short_percent(load::LIMIT_TOLERANCE);
        return format!(
            "a regression is a rate over {percent}% lower, a limit over {limit} higher, or new losses"
        );
    }

    let mut costs = String::new();
    if diff.rows.iter().any(|row| row.is_judged && metric::NODE_COSTS.contains(&row.metric)) {
        costs = format!(" ({}% for CPU and memory)", (diff.cost_tolerance() * 100.0) as f32);
    }

    let significance = diff.significance;
    let mut rule =
        format!("a regression is more than {percent}% worse{costs}, with p ≤ {significance} (t-test)");
    if diff.rows.iter().any(|row| row.finding == Finding::Worse && row.p_value > Some(significance)) {
        let percent = (diff.shift_tolerance() * 100.0) as f32;
        rule += &format!(", or more than {percent}% with every new run worse than every old one");
    }
    rule + "; intervals are 95%, adjusted for multiple tests"
}
