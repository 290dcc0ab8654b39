//! Chooses and arranges a result's contents, independently of the output format.

pub(crate) mod all_metrics;
mod checks;
mod conditions;
pub(crate) mod differences;
pub(crate) mod load;
mod ratios;
pub(crate) mod rows;
mod single;
pub(crate) mod stages;
mod table;
mod zones;

use rumormill_results::{
    Histograms, Invocation, Metric, Report, Status, Summary, ThresholdResult, Warning, raise,
};

use crate::Answer;

pub use self::{
    conditions::describe_clusters,
    table::{Cell, Interval, Table, Tone},
};
pub(crate) use self::{
    ratios::Ratios,
    table::{Priority, TableRow},
};

/// The parts of every result.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    /// The scenario's name.
    pub scenario: String,
    /// The answer, or else what was measured. The terminal ends with it.
    pub title: String,
    /// Whether the title reports that something went wrong.
    pub has_trouble: bool,
    /// The main conditions in one sentence, for formats that list them further down.
    pub setting: String,
    /// The conditions in one line, for a plot.
    pub brief: String,
    /// What puts the answer in perspective. May be empty.
    pub remark: String,
    /// The date and the command, for formats that are read later.
    pub invocation: Invocation,
    /// The cluster, the network and the workload.
    pub conditions: Vec<Fact>,
    /// The tables, labeled values and histograms.
    pub blocks: Vec<Block>,
    /// The latencies that failed in a `diff`, whose distributions HTML draws below the blocks.
    pub overlays: Vec<Overlay>,
    /// What the built-in checks found.
    pub checks: Vec<Notice>,
    /// The outcome of each threshold.
    pub thresholds: Vec<ThresholdResult>,
    /// What follows each of those in its line, to name the node behind a failure.
    pub sources: Vec<Option<String>>,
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
    /// The distributions of a single row. Only the terminal draws them from here, because HTML has charts.
    Histograms(Histograms),
}

/// The CDFs of an old and a new row in one chart.
#[derive(Clone, Debug)]
pub struct Overlay {
    /// The distribution.
    pub metric: Metric,
    /// The indexes of the rows.
    pub rows: [usize; 2],
    /// What the rows have in common.
    pub label: String,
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

/// A line that reports a check or a warning.
#[derive(Clone, Debug)]
pub struct Notice {
    /// Whether the news is good.
    pub tone: Tone,
    /// A symbol, or the number of a warning.
    pub(crate) marker: String,
    pub(crate) text: String,
}

impl Notice {
    fn new(tone: Tone, text: String) -> Self {
        Self { tone, marker: tone.symbol().to_owned(), text }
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
        let answer = Answer::new(summary);
        let mut blocks = match &summary.rows[..] {
            _ if summary.is_load_test() => load::blocks(summary, detail),
            [row] if row.cluster().is_some() => single::blocks(report, &answer, row),
            _ => vec![Block::Table(rows::full_table(&answer))],
        };

        blocks.extend(stages::table(summary).map(Block::Table));
        blocks.extend(differences::table(summary, detail).map(Block::Table));
        if detail == Detail::AllMetrics && !summary.is_load_test() {
            blocks.extend(all_metrics::for_terminal(report));
        }

        Self {
            scenario: summary.scenario.clone(),
            title: answer.title(),
            has_trouble: answer.has_trouble(),
            setting: conditions::setting(summary),
            brief: conditions::brief(summary),
            remark: answer.remark(),
            invocation: summary.invocation.clone(),
            conditions: conditions::describe(summary),
            blocks,
            overlays: Vec::new(),
            checks: checks::checks(&answer),
            thresholds: summary.thresholds.clone(),
            sources: checks::sources(summary),
            warnings: warnings(summary),
            status: summary.status,
        }
    }

    /// Only the conditions in one line and the notices, which is all that the page of a row needs.
    pub(crate) fn notices_of(summary: &Summary) -> Self {
        Self {
            setting: conditions::brief(summary),
            checks: checks::checks(&Answer::untitled(summary)),
            thresholds: summary.thresholds.clone(),
            sources: checks::sources(summary),
            warnings: summary.warnings.clone(),
            ..Self::default()
        }
    }

    /// Each warning with its number, its code, and the row whose figures the message quotes.
    pub(crate) fn warning_lines(&self) -> impl Iterator<Item = Notice> {
        self.warnings.iter().zip(1..).map(|(warning, number)| {
            let (tone, effect) =
                if warning.invalidates { (Tone::Bad, " (invalid)") } else { (Tone::Warning, "") };
            let example = match warning.rows.first() {
                Some(row) if warning.text_varies => format!(", e.g. in one run of {row}"),
                _ => String::new(),
            };
            let text = format!("{}{effect}{example}: {}", warning.code, warning.text);
            Notice { tone, marker: format!("[{number}]"), text }
        })
    }

    /// The warnings, the built-in checks and the thresholds.
    pub(crate) fn notices(&self) -> Vec<Notice> {
        let mut thresholds: Vec<_> = self.thresholds.iter().map(checks::threshold).collect();
        for (notice, source) in thresholds.iter_mut().zip(&self.sources) {
            notice.text += source.as_deref().unwrap_or_default();
        }
        self.warning_lines().chain(self.checks.clone()).chain(thresholds).collect()
    }

    /// The status, with a caveat if it would read as an all-clear although the cluster had errors.
    pub fn status_text(&self) -> String {
        if self.has_unjudged_problems() {
            format!("{} (with problems)", self.status)
        } else {
            self.status.to_string()
        }
    }

    /// Only thresholds can make a valid result fail, however badly the cluster did.
    fn has_unjudged_problems(&self) -> bool {
        let has_errors = self.checks.iter().any(|check| check.tone == Tone::Bad);
        self.status == Status::Ok && self.has_trouble || self.status <= Status::Pass && has_errors
    }

    /// `OK` only says that the measurement is valid, so it is never green.
    pub(crate) fn tone(&self) -> Option<Tone> {
        match self.status {
            _ if self.has_unjudged_problems() => Some(Tone::Warning),
            Status::Ok => None,
            Status::Pass => Some(Tone::Good),
            Status::Stopped => Some(Tone::Warning),
            Status::Fail | Status::Invalid => Some(Tone::Bad),
        }
    }
}

/// A sweep that already has values of a key without a warning needs no advice to raise that key.
fn warnings(summary: &Summary) -> Vec<Warning> {
    let mut warnings = summary.warnings.clone();
    for axis in summary.parameters() {
        for warning in warnings.iter_mut().filter(|warning| warning.rows.len() < summary.rows.len()) {
            if let Some(problem) = warning.text.strip_suffix(&raise(&axis.key)) {
                warning.text = problem.trim_end().to_owned();
            }
        }
    }
    warnings
}

/// Appends the numbers of the warnings that affect any of these rows to a label: `full [1,3]`.
pub fn with_warning_markers(label: &str, rows: &[String], warnings: &[Warning]) -> String {
    let affecting =
        (1..).zip(warnings).filter(|(_, warning)| rows.iter().any(|row| warning.rows.contains(row)));
    let numbers: Vec<String> = affecting.map(|(number, _)| number.to_string()).collect();
    if numbers.is_empty() { label.to_owned() } else { format!("{label} [{}]", numbers.join(",")) }
}
