//! Chooses and arranges a result's contents, independently of the output format.

mod all_metrics;
mod conditions;
mod differences;
mod extras;
pub(crate) mod load;
mod rows;
mod single;
mod stages;
mod table;
mod title;
pub(crate) mod zones;

use rumormill_protocol::units;
use rumormill_results::{
    Check, Headline, Histogram, Invocation, RatioMetric, Report, Status, Summary, ThresholdResult, Warning,
    metric,
};

use crate::distribution::Distribution;

pub(crate) use self::all_metrics::{all_metrics, machine};
pub use self::{
    conditions::describe_clusters,
    table::{Table, Tone},
    title::title,
};

/// A threshold's line names at most this many failed rows. The table shows the status of all of them.
const FAILED_ROWS_MAX: usize = 4;

/// The parts of every result, in the order in which they are shown.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    /// The scenario's name.
    pub scenario: String,
    /// What was measured, in one line.
    pub title: String,
    /// The date and the command, for formats that are read later.
    pub invocation: Invocation,
    /// The cluster, the network and the workload.
    pub conditions: Vec<Fact>,
    /// The key figures of a single row. Only HTML shows them, because the blocks repeat them.
    pub cards: Vec<Card>,
    /// The tables, labeled values and histograms.
    pub blocks: Vec<Block>,
    /// The main findings, one line each.
    pub headlines: Vec<String>,
    /// The cheapest row that passes its thresholds. Text formats end with it, and HTML opens with it.
    pub conclusion: Option<String>,
    /// Whether the blocks are findings that come before the conditions.
    pub leads_with_findings: bool,
    /// The outcome of each threshold.
    pub thresholds: Vec<ThresholdResult>,
    /// The warnings, which tables refer to by their [`with_warning_markers`] numbers.
    pub warnings: Vec<Warning>,
    /// The outcome.
    pub status: Status,
}

/// A table, a list of labeled values or a histogram.
#[derive(Clone, Debug)]
pub enum Block {
    /// A table.
    Table(Table),
    /// Labeled lines.
    Facts(Vec<Fact>),
    /// A distribution. Only the terminal draws it from here, because HTML has charts.
    Histogram(Distribution, Histogram),
}

/// A labeled line of text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    /// A word or two.
    pub label: String,
    /// The value.
    pub text: String,
}

impl Fact {
    /// Creates a line.
    pub fn new(label: impl Into<String>, text: impl Into<String>) -> Self {
        Self { label: label.into(), text: text.into() }
    }
}

/// A key figure.
#[derive(Clone, Debug)]
pub struct Card {
    pub(crate) label: &'static str,
    pub(crate) value: String,
    pub(crate) detail: String,
}

impl Card {
    /// Creates a card with a short `detail` below its value.
    pub fn new(label: &'static str, value: String, detail: impl Into<String>) -> Self {
        Self { label, value, detail: detail.into() }
    }
}

/// How many metrics to show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// The fixed summary.
    Summary,
    /// The summary, followed by every metric.
    AllMetrics,
}

impl Detail {
    /// The level that `--all-metrics` selects.
    pub const fn new(all_metrics: bool) -> Self {
        if all_metrics { Self::AllMetrics } else { Self::Summary }
    }
}

impl Layout {
    /// Arranges the result of `run`, `compare` or `load`.
    pub fn new(report: &Report, detail: Detail) -> Self {
        let summary = &report.summary;
        let mut cards = Vec::new();
        let mut blocks = match &summary.rows[..] {
            _ if !summary.load.is_empty() => {
                cards = load::cards(summary).unwrap_or_default();
                load::blocks(summary, detail)
            }
            [row] if row.cluster().is_some() => {
                cards = single::cards(summary, row);
                single::blocks(summary, row, report.histograms.first())
            }
            _ => vec![Block::Table(rows::table(summary))],
        };

        // In a catch-up, stages only serve to stop the writes.
        if summary.ratio_metric == RatioMetric::Bandwidth && summary.load.is_empty() {
            blocks.extend(stages::table(summary).map(Block::Table));
        }
        blocks.extend(differences::table(summary, detail).map(Block::Table));
        if detail == Detail::AllMetrics && summary.load.is_empty() {
            blocks.extend(all_metrics(report));
            blocks.push(Block::Facts(vec![Fact::new("machine", machine(&summary.invocation.machine))]));
        }

        Self { cards, blocks, ..Self::without_blocks(summary) }
    }

    /// Everything but the blocks, for a command that has its own tables.
    pub fn without_blocks(summary: &Summary) -> Self {
        Self {
            scenario: summary.scenario.clone(),
            title: title::describe(summary),
            invocation: summary.invocation.clone(),
            conditions: conditions::describe(summary),
            cards: Vec::new(),
            blocks: Vec::new(),
            headlines: headline(summary).into_iter().chain(load::headlines(summary)).collect(),
            conclusion: conclusion(summary),
            leads_with_findings: false,
            thresholds: summary.thresholds.clone(),
            warnings: summary.warnings.clone(),
            status: summary.status,
        }
    }

    /// Each warning with its marker, its code, and the row whose figures the message quotes.
    pub(crate) fn warning_lines(&self) -> impl Iterator<Item = (&Warning, Fact)> {
        self.warnings.iter().zip(1..).map(|(warning, number)| {
            let effect = if warning.invalidates { " (invalid)" } else { "" };
            let example = match warning.rows.first() {
                Some(row) if warning.text_varies => format!(", e.g. in one run of {row}"),
                _ => String::new(),
            };
            (
                warning,
                Fact::new(
                    format!("[{number}]"),
                    format!("{}{effect}{example}: {}", warning.code, warning.text),
                ),
            )
        })
    }
}

/// Appends the numbers of the warnings that affect any of these rows to a label: `full [1,3]`.
pub fn with_warning_markers(label: &str, rows: &[String], warnings: &[Warning]) -> String {
    let affecting =
        (1..).zip(warnings).filter(|(_, warning)| rows.iter().any(|row| warning.rows.contains(row)));
    let numbers: Vec<String> = affecting.map(|(number, _)| number.to_string()).collect();
    if numbers.is_empty() { label.to_owned() } else { format!("{label} [{}]", numbers.join(",")) }
}

fn headline(summary: &Summary) -> Option<String> {
    let Headline { subject, baseline, ratio, changed_fraction_per_second } = summary.headline.as_ref()?;
    // A comparison that only crashes nodes asks about detection.
    if summary.has_crashes() && *changed_fraction_per_second == 0.0 {
        return None;
    }

    let ratio = units::significant(*ratio);
    Some(match summary.ratio_metric {
        RatioMetric::Bandwidth => format!(
            "{subject} uses {ratio}× the bandwidth of {baseline} when {} of state changes per second",
            units::percent(*changed_fraction_per_second)
        ),
        RatioMetric::CatchUpBytes => format!("{subject} uses {ratio}× the bytes of {baseline} to catch up"),
    })
}

fn conclusion(summary: &Summary) -> Option<String> {
    let name = summary.cheapest_passing.as_ref()?.row.as_ref();
    let Some(row) = summary.rows.iter().find(|row| Some(&row.name()) == name) else {
        return Some("no valid row passes its thresholds without losing data or missing a crash".to_owned());
    };
    let bandwidth = units::bytes_per_second(row.metrics.exact(metric::BANDWIDTH)?);
    let name = with_warning_markers(&row.name(), &[row.name()], &summary.warnings);
    Some(format!("lowest bandwidth that passes: {name} ({bandwidth})"))
}

/// Formats a threshold with a pass/fail mark, followed by its value or the rows that failed.
pub(crate) fn threshold_line(result: &ThresholdResult) -> Fact {
    let failed: Vec<&Check> = result.checks.iter().filter(|check| !check.passed).collect();
    let outcome = match &result.checks[..] {
        [only] if only.passed => only.to_string(),
        all if failed.is_empty() => format!("all {} rows", all.len()),
        _ => {
            let mut named: Vec<_> =
                failed.iter().take(FAILED_ROWS_MAX).map(|check| format!("{check} ({})", check.row)).collect();
            if failed.len() > FAILED_ROWS_MAX {
                named.push(format!("and {} more", failed.len() - FAILED_ROWS_MAX));
            }
            named.join(", ")
        }
    };

    Fact::new(if result.passed { "✓" } else { "✗" }, format!("{}: {outcome}", result.threshold))
}
