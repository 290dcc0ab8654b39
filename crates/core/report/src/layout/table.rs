//! A table of formatted values, independent of the output format.

use rumormill_results::{Metric, Row, Summary, Unit, Value, printable, units::NO_VALUE};

use crate::link::RowLink;

/// Rows of a label and one cell per column. Control characters are escaped on entry, because names come from
/// files.
#[derive(Clone, Debug, Default)]
pub struct Table {
    /// The heading of the labels.
    pub(crate) title: String,
    pub(crate) columns: Vec<Column>,
    pub(crate) rows: Vec<TableRow>,
}

#[derive(Clone, Debug)]
pub(crate) struct Column {
    /// The upper and the lower line.
    pub(crate) heading: [String; 2],
    pub(crate) priority: Priority,
}

/// How much a column matters when a terminal is too narrow for all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    Low,
    High,
    Threshold,
    Required,
}

/// A row, or a section heading if it has no cells.
#[derive(Clone, Debug, Default)]
pub(crate) struct TableRow {
    pub(crate) label: String,
    pub(crate) cells: Vec<Cell>,
    /// Decides the symbol before the label.
    pub(crate) tone: Option<Tone>,
    /// Whether this row is the answer.
    pub(crate) is_best: bool,
    pub(crate) link: Option<RowLink>,
}

/// A formatted value.
#[derive(Clone, Debug, Default)]
pub struct Cell {
    /// The value.
    pub text: String,
    /// Its uncertainty, such as `±2%`, which may be dropped to save space.
    pub spread: String,
    /// What a terminal prints on the next line.
    pub below: String,
    /// A detail that only HTML shows.
    pub tooltip: Option<String>,
    /// Its color.
    pub tone: Option<Tone>,
    /// Whether it is the main figure of its row.
    pub is_strong: bool,
    /// The length of a bar next to it, from 0 to 1.
    pub bar: Option<f64>,
    /// A plot of the value, which only HTML shows.
    pub interval: Option<Interval>,
}

/// A change with its confidence interval. All values are fractions of the old value.
#[derive(Clone, Copy, Debug)]
pub struct Interval {
    /// The measured change.
    pub estimate: f64,
    /// The ends of the interval.
    pub ends: [f64; 2],
    /// The largest change that is too small to matter.
    pub tolerance: f64,
    /// How far the plot extends on either side of no change.
    pub reach: f64,
}

/// The meaning of a color, in order of urgency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tone {
    /// A success or an improvement.
    Good,
    /// Something uncertain.
    Warning,
    /// A failure or a regression.
    Bad,
}

impl Tone {
    pub(crate) const fn from_passed(passed: bool) -> Self {
        if passed { Self::Good } else { Self::Bad }
    }

    /// Says the same without color.
    pub(crate) const fn symbol(self) -> &'static str {
        match self {
            Self::Good => "✓",
            Self::Warning => "?",
            Self::Bad => "✗",
        }
    }
}

impl Cell {
    /// A row's value, which is marked if it failed a threshold.
    pub(crate) fn of(summary: &Summary, row: &Row, metric: Metric) -> Option<Self> {
        let tone = summary.has_failed(row, metric).then_some(Tone::Bad);
        Some(Self { tone, ..Self::measured(summary.shown_value(row, metric)?, metric.unit) })
    }

    /// A value with its standard deviation.
    pub fn measured(value: Value, unit: Unit) -> Self {
        Self { spread: value.show_stddev(unit), ..value.show(unit).into() }
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self { text: printable(&text), ..Self::default() }
    }
}

impl Column {
    /// The heading on one line.
    pub(crate) fn name(&self) -> String {
        self.heading.join(" ").trim().to_owned()
    }
}

impl Table {
    /// Creates an empty table with one-line headings.
    pub fn new(title: &str, headings: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let headings = headings.into_iter().map(|heading| ["", heading.as_ref()].map(printable));
        let columns = headings.map(|heading| Column { heading, priority: Priority::Required }).collect();
        Self { title: printable(title), columns, rows: Vec::new() }
    }

    /// Creates a table with only the labels of its rows, to be filled column by column.
    pub fn with_labels(title: &str, labels: impl IntoIterator<Item = String>) -> Self {
        let rows =
            labels.into_iter().map(|label| TableRow { label: printable(&label), ..TableRow::default() });
        Self { title: printable(title), columns: Vec::new(), rows: rows.collect() }
    }

    /// Appends a column with one cell per row, unless no row has a value.
    pub fn column(&mut self, heading: [&str; 2], cells: impl IntoIterator<Item = Option<String>>) {
        self.ranked_column(Priority::Required, heading, cells);
    }

    /// Like [`column`](Self::column), for one that a terminal may omit.
    pub(crate) fn ranked_column(
        &mut self,
        priority: Priority,
        heading: [&str; 2],
        cells: impl IntoIterator<Item = Option<impl Into<Cell>>>,
    ) {
        let cells: Vec<_> = cells.into_iter().collect();
        assert_eq!(cells.len(), self.rows.len(), "a column has a cell for each row");
        if cells.iter().all(Option::is_none) {
            return;
        }

        self.columns.push(Column { heading: heading.map(printable), priority });
        for (row, cell) in self.rows.iter_mut().zip(cells) {
            row.cells.push(cell.map_or_else(|| NO_VALUE.to_owned().into(), Into::into));
        }
    }

    /// Appends a section heading.
    pub fn heading(&mut self, heading: &str) {
        self.rows.push(TableRow { label: printable(heading), ..TableRow::default() });
    }

    /// Appends a row with one cell per column, and the symbol of its tone before the label.
    pub fn row(&mut self, label: &str, tone: Option<Tone>, cells: impl IntoIterator<Item = impl Into<Cell>>) {
        let cells: Vec<_> = cells.into_iter().map(Into::into).collect();
        assert_eq!(cells.len(), self.columns.len(), "a row has a cell for each column");
        self.rows.push(TableRow { label: printable(label), cells, tone, ..TableRow::default() });
    }

    /// Whether the table has no rows.
    pub const fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }
}
