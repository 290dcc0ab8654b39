//! The runs of an [`Index`] by cell and variant, with the means of their figures.

use std::collections::BTreeMap;

use rumormill_metrics::{
    Figure, Level, Status,
    statistics::{Interval, median},
};
use rumormill_protocol::{Unit, text::paragraph};

use crate::{
    Entry, Index, Outline,
    answers::of_index,
    chart::escape,
    figures::{LONGER, MARK},
    table::Table,
};

/// A figure differs widely if its largest value is this many times the smallest one.
const WIDE: f64 = 2.0;

/// The figures of the table: the main ones and those with a limit, if a row has them. Without writes, there is no column for missing writes.
pub(crate) fn columns(index: &Index, cells: &[Vec<Row<'_>>]) -> Vec<Figure> {
    let mut figures: Vec<Figure> = index.figures(Level::Matrix).cloned().collect();
    for path in &index.limited {
        if figures.iter().all(|figure| figure.path != *path) {
            figures.extend(Figure::find(path));
        }
    }
    figures.retain(|figure| cells.iter().flatten().any(|row| row.has(&figure.path)));
    figures
}

/// The meaning of the columns.
pub(crate) fn explained(columns: &[Figure]) -> String {
    let terms: Vec<_> = columns.iter().map(|figure| format!("{}: {}.", figure.name, figure.label)).collect();
    terms.join(" ")
}

/// The finished runs of one variant in one cell.
#[derive(Debug)]
pub struct Row<'a> {
    pub(crate) variant: &'a str,
    /// Contains at least one run.
    pub(crate) runs: Vec<(&'a Entry, &'a Outline)>,
}

/// The mean of a figure over the runs of a row, and how much the runs differ.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    /// The number of runs that have the figure.
    pub(crate) runs: usize,
    /// The mean with its 95 % confidence interval.
    pub interval: Interval,
    /// Whether there are several values. The interval of a single one says nothing.
    pub(crate) is_repeated: bool,
    /// The smallest and the largest value.
    pub(crate) range: [f64; 2],
    pub(crate) median: f64,
    /// Whether the mean is a lower bound, because a run ended before the events.
    pub is_bound: bool,
}

impl Estimate {
    /// Formats the mean.
    pub fn shown(&self, unit: Unit) -> String {
        format!("{}{}", if self.is_bound { LONGER } else { "" }, unit.show(self.interval.mean))
    }

    /// Formats the ends of the interval. `None` for a single run.
    pub fn ends(&self, unit: Unit) -> Option<String> {
        let Interval { low, high, .. } = self.interval;
        self.is_repeated.then(|| format!("{} to {}", unit.show(low), unit.show(high)))
    }

    /// The mean of the estimates of several cells. `None` without any.
    pub fn mean(estimates: &[Self]) -> Option<Self> {
        let [first, others @ ..] = estimates else { return None };
        let (mut sum, mut squares) = (*first, (first.interval.high - first.interval.mean).powi(2));
        for other in others {
            sum.interval.mean += other.interval.mean;
            squares += (other.interval.high - other.interval.mean).powi(2);
            sum.is_repeated &= other.is_repeated;
            sum.is_bound |= other.is_bound;
        }
        if !others.is_empty() {
            let count = estimates.len() as f64;
            let (mean, error) = (sum.interval.mean / count, squares.sqrt() / count);
            sum.interval = Interval { mean, low: (mean - error).max(0.0), high: mean + error };
        }
        Some(sum)
    }

    /// This estimate as a multiple of another. The relative errors of both are independent.
    pub fn relative_to(&self, base: &Self) -> Option<Self> {
        let (own, other) = (self.interval, base.interval);
        if other.mean <= 0.0 {
            return None;
        }
        let mean = own.mean / other.mean;
        let error = (own.high - own.mean).hypot((other.high - other.mean) * mean) / other.mean;
        Some(Self {
            runs: self.runs.min(base.runs),
            interval: Interval { mean, low: (mean - error).max(0.0), high: mean + error },
            is_repeated: self.is_repeated && base.is_repeated,
            range: [mean; 2],
            median: mean,
            is_bound: self.is_bound || base.is_bound,
        })
    }

    /// The distance from the mean to the upper end of the interval, as a share of the mean. `None` if all values are equal.
    pub fn margin(&self) -> Option<f64> {
        let Interval { mean, high, .. } = self.interval;
        (high > mean && mean > 0.0).then(|| high / mean - 1.0)
    }
}

/// The rows of each cell. A cell without a finished run has no rows.
pub fn cells(index: &Index) -> Vec<Vec<Row<'_>>> {
    let (mut places, mut cells) = (BTreeMap::new(), Vec::<Vec<Row<'_>>>::new());
    for run in &index.runs {
        let index = *places.entry(run.cell.as_str()).or_insert(cells.len());
        if index == cells.len() {
            cells.push(Vec::new());
        }
        for outline in &run.variants {
            match cells[index].iter_mut().find(|row| row.variant == outline.name) {
                Some(row) => row.runs.push((run, outline)),
                None => cells[index].push(Row { variant: &outline.name, runs: vec![(run, outline)] }),
            }
        }
    }
    cells
}

impl Row<'_> {
    /// The settings that identify the cell, as keys and values.
    pub fn cell_settings(&self) -> impl Iterator<Item = (&str, &str)> {
        self.runs[0].0.cell_settings()
    }

    /// The cell, and the variant if the cell has several.
    pub(crate) fn name(&self) -> String {
        let (entry, _) = self.runs[0];
        match (entry.cell.as_str(), entry.variants.len()) {
            ("", _) => self.variant.to_owned(),
            (cell, 1) => cell.to_owned(),
            (cell, _) => format!("{cell}, {}", self.variant),
        }
    }

    /// A short name for charts: the values of the cell without their keys, and the variant if the cell has several.
    pub(crate) fn short_name(&self) -> String {
        let mut name: Vec<_> = self.cell_settings().map(|(_, value)| value).collect();
        if name.is_empty() || self.runs[0].0.variants.len() > 1 {
            name.push(self.variant);
        }
        name.join(", ")
    }

    /// The number of valid runs.
    pub(crate) fn valid(&self) -> usize {
        self.runs.iter().filter(|(_, outline)| outline.verdict.is_valid()).count()
    }

    /// Whether at least one run is valid.
    pub fn is_valid(&self) -> bool {
        self.valid() > 0
    }

    /// Whether the estimate of a figure comes only from runs in which it is valid.
    pub(crate) fn trusts(&self, figure: &Figure) -> bool {
        self.is_valid()
            || self.runs.iter().all(|(_, outline)| figure.basis.is_valid(outline.verdict, outline.only_times))
    }

    /// A figure over the valid runs. If no run is valid, over all runs.
    pub fn estimate(&self, path: &str) -> Option<Estimate> {
        let any_valid = self.is_valid();
        let runs = self.runs.iter().map(|(_, outline)| outline);
        let runs = runs.filter(|outline| outline.verdict.is_valid() || !any_valid);
        let is_bound = runs.clone().any(|outline| outline.bounds.contains(path));
        // The run of an epidemic contains many repetitions.
        let error = runs.clone().find_map(|outline| outline.errors.get(path)?.as_f64());
        let values: Vec<f64> = runs.filter_map(|outline| outline.at(path)).collect();
        let range =
            [values.iter().copied().fold(f64::MAX, f64::min), values.iter().copied().fold(0.0, f64::max)];
        let interval = match (&values[..], error) {
            (&[mean], Some(error)) => Interval::with_error(mean, error),
            _ => Interval::of(&values)?,
        };
        Some(Estimate {
            runs: values.len(),
            interval,
            is_repeated: values.len() > 1 || error.is_some(),
            range,
            median: median(&values)?,
            is_bound,
        })
    }

    /// Whether the row has a value for a figure that says something. Without writes or failures, no number of missing ones does.
    fn has(&self, path: &str) -> bool {
        let cases = match path {
            "convergence.unconverged_writes" => "convergence.writes",
            "detection.undetected" => "detection.failures",
            _ => return self.estimate(path).is_some(),
        };
        // Indexes of earlier versions lack the number of cases.
        self.estimate(path).is_some() && self.estimate(cases).is_none_or(|cases| cases.range[1] > 0.0)
    }

    /// The mean of a figure with its confidence interval.
    fn shown(&self, figure: &Figure) -> String {
        let Some(estimate) = self.estimate(&figure.path) else { return "–".to_owned() };
        let mark = if self.trusts(figure) { "" } else { MARK };
        let margin = estimate.margin().filter(|_| figure.is_compared());
        let margin = margin.map_or_else(String::new, |share| format!(" ±{:.0} %", (share * 100.0).ceil()));
        estimate.shown(figure.unit) + mark + &margin + &self.worst_shown(figure)
    }

    /// The longest time of several runs as text. Empty for other figures than times without service.
    pub(crate) fn worst_shown(&self, figure: &Figure) -> String {
        self.worst(&figure.path).map_or_else(String::new, |worst| {
            let bound = if worst.is_bound { LONGER } else { "" };
            format!(", worst {bound}{}", figure.unit.show(worst.range[1]))
        })
    }

    /// The longest times of several runs, beside their median. Only times without service have them in the index.
    pub(crate) fn worst(&self, path: &str) -> Option<Estimate> {
        let times = path.strip_suffix(".p50")?;
        self.estimate(&format!("{times}.max")).filter(|worst| worst.is_repeated)
    }

    /// HTML attributes that name the source of a figure.
    pub(crate) fn data(&self, path: &str, value: f64) -> String {
        let (cell, variant, path) = (escape(&self.runs[0].0.cell), escape(self.variant), escape(path));
        format!(r#"data-cell="{cell}" data-variant="{variant}" data-path="{path}" data-value="{value}""#)
    }

    /// The worst verdict, and the number of runs that are not valid.
    pub(crate) fn verdict(&self) -> String {
        let worst = self.runs.iter().map(|(_, outline)| outline.verdict).max().unwrap_or(Status::Invalid);
        let (all, other) = (self.runs.len(), self.runs.len() - self.valid());
        if other > 0 && all > 1 { format!("{worst}, {other} of {all}") } else { worst.to_string() }
    }
}

/// A table with the main figures of all runs, as means over the valid repetitions. A matrix has a row for each cell. Without a matrix, each
/// figure has its own row.
pub fn matrix(index: &Index) -> String {
    let cells = cells(index);
    let figures = columns(index, &cells);
    let (table, terms) = match &cells[..] {
        [rows] if keys(index).next().is_none() => (repetitions(rows, &figures), String::new()),
        _ => (table(index, &cells, &figures), explained(&figures)),
    };
    let mut text = paragraph("", &of_index(index)) + "\n" + &table.render();
    text += &paragraph("", &format!("{}{RULE} {terms}", ranges(index, &cells)));
    text + &unfinished(&cells).map_or_else(String::new, |sentence| paragraph("", &sentence))
}

/// The table of a matrix.
fn table(index: &Index, cells: &[Vec<Row<'_>>], figures: &[Figure]) -> Table {
    let all_valid = cells.iter().flatten().all(|row| row.valid() == row.runs.len());
    let mut columns: Vec<String> = keys(index).map(str::to_owned).collect();
    let keys = columns.len();
    columns.push("runs".to_owned());
    columns.extend(figures.iter().map(|figure| figure.name.clone()));
    if !all_valid {
        columns.push("verdict".to_owned());
    }
    let mut table = Table::keyed(columns, keys);
    for row in cells.iter().flatten() {
        let mut line: Vec<String> = row.cell_settings().map(|(_, value)| value.to_owned()).collect();
        line.push(row.runs.len().to_string());
        line.extend(figures.iter().map(|figure| row.shown(figure)));
        if !all_valid {
            line.push(row.verdict());
        }
        table.row(row.variant.to_owned(), line);
    }
    table
}

/// The table of the repetitions of one scenario. It has a row for each figure, and a column for each variant.
fn repetitions(rows: &[Row<'_>], figures: &[Figure]) -> Table {
    let mut table = Table::new(rows.iter().map(|row| row.variant.to_owned()).collect());
    let width = figures.iter().map(|figure| figure.name.len()).max().unwrap_or(0);
    for figure in figures {
        let label = format!("{:width$}  {}", figure.name, figure.label);
        table.row(label, rows.iter().map(|row| row.shown(figure)).collect());
    }
    if rows.iter().any(|row| row.valid() < row.runs.len()) {
        table.row("verdict".to_owned(), rows.iter().map(Row::verdict).collect());
    }
    table
}

/// The ranges of all figures that differ widely between repetitions. Their means say little about a single run. Empty for a matrix,
/// which has too many.
pub(crate) fn ranges(index: &Index, cells: &[Vec<Row<'_>>]) -> String {
    let [rows] = cells else { return String::new() };
    let mut ranges = String::new();
    for row in rows {
        for figure in index.figures(Level::Matrix).filter(|figure| figure.is_compared()) {
            let Some(Estimate { range, median, is_bound, .. }) = row.estimate(&figure.path) else { continue };
            if range[1] > WIDE * range[0] {
                let [low, high, median] = [range[0], range[1], median].map(|value| figure.unit.show(value));
                let (bound, name, variant) = (if is_bound { LONGER } else { "" }, &figure.name, row.variant);
                ranges += &format!("{name} of {variant}: {low} to {bound}{high}, median {median}. ");
            }
        }
    }
    ranges
}

/// The keys of the matrix.
pub(crate) fn keys_in_full(index: &Index) -> impl Iterator<Item = &str> {
    index.runs.iter().take(1).flat_map(Entry::cell_settings).map(|(key, _)| key)
}

/// The last part of each key of the matrix, for column headings.
pub(crate) fn keys(index: &Index) -> impl Iterator<Item = &str> {
    keys_in_full(index).map(last)
}

/// The last part of a key, for column headings.
pub fn last(key: &str) -> &str {
    key.rsplit('.').next().unwrap_or(key)
}

/// Reports how many cells have no finished run. `None` if all have one.
pub(crate) fn unfinished(cells: &[Vec<Row<'_>>]) -> Option<String> {
    let missing = cells.iter().filter(|rows| rows.is_empty()).count();
    (missing > 0).then(|| format!("{missing} of {} cells have no finished run.", cells.len()))
}

/// Explains how repetitions are combined.
pub(crate) const RULE: &str =
    "Means of the valid runs with 95 % confidence intervals. A ! marks figures without a valid run.";
