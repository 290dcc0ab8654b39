//! Small charts for a matrix. The horizontal axis is a key with numeric values. There is a line for each
//! combination of the other keys.

use std::cmp::Reverse;

use rumormill_metrics::{Metric, statistics::Interval};
use rumormill_protocol::Unit;

use super::{
    Chart, TICKS, VARIANTS_MAX, colour,
    frame::{Axis, Frame, bytes, count, percent, plain, rate, time},
    scale::Scale,
    svg::{Anchor, Svg, text_width},
    titles::{PlacedTitle, is_size, number, title, value_with_title},
};
use crate::estimates::{Estimate, VariantRuns};

/// From this ratio of the largest to the smallest value on, the axis of a metric is logarithmic.
const LOG_SCALE_RATIO: f64 = 100.0;

/// The meaning of an open mark with an arrow.
pub(crate) const BOUND: &str = "lower bound: it had not happened when the run ended";

/// Length of the arrow of a lower bound, and its distance from the mark.
const ARROW: f64 = 12.0;
const BESIDE: f64 = 7.0;
/// Least vertical distance of two arrows with values. The value of the lower one then touches no mark.
const ARROW_DISTANCE_MIN: f64 = 38.0;

/// Up to this number of values, the axis has a label for each of them.
const TICKS_MAX: usize = 8;

/// With more lines, a chart has a panel for each value of another key.
const LINES_MAX: usize = 4;

/// The common horizontal axis and the lines of all charts of a matrix.
pub(crate) struct Lines<'a> {
    key: &'a str,
    title: String,
    scale: Scale,
    ticks: Vec<f64>,
    label: PlacedTitle,
    lines: Vec<Line<'a>>,
}

struct Line<'a> {
    name: String,
    /// The rows, by their positions on the axis.
    rows: Vec<(f64, &'a VariantRuns<'a>)>,
}

impl<'a> Lines<'a> {
    /// Uses the key with the most numeric values as axis. `None` if no key has at least two.
    pub(crate) fn from_cells(cells: &'a [Vec<VariantRuns<'a>>]) -> Option<Self> {
        let rows: Vec<_> = cells.iter().flatten().collect();
        Self::along_axis(&rows, axis(&rows)?, None)
    }

    /// Like [`from_cells`](Self::from_cells), but for each value of another key if there would be many lines. Returns the titles of the panels,
    /// which are empty for a single one.
    pub(crate) fn panels(cells: &'a [Vec<VariantRuns<'a>>]) -> Vec<(String, Self)> {
        let rows: Vec<_> = cells.iter().flatten().collect();
        let Some(axis) = axis(&rows) else { return Vec::new() };
        let Some(all) = Self::along_axis(&rows, axis, None) else { return Vec::new() };
        // The keys besides the axis that have several values.
        let mut others = (0..keys(&rows)).filter(|&key| key != axis && values(&rows, key).len() > 1);
        let Some(panel) = others.next().filter(|_| all.count() > LINES_MAX && others.next().is_some()) else {
            return vec![(String::new(), all)];
        };
        let mut panels = Vec::new();
        for value in values(&rows, panel) {
            let mut panel_rows = rows.clone();
            panel_rows.retain(|row| setting(row, panel).1 == value);
            let lines = Self::along_axis(&panel_rows, axis, Some(panel));
            panels.extend(lines.map(|lines| (value_with_title(setting(rows[0], panel).0, value), lines)));
        }
        panels
    }

    /// The lines along one key. All rows have the same value for the key `fixed`.
    fn along_axis(rows: &[&'a VariantRuns<'a>], axis: usize, fixed: Option<usize>) -> Option<Self> {
        let first = rows.first()?;
        let (key, value) = setting(first, axis);
        let places = numeric_values(rows, axis)?;
        let scale = Scale::through(&places, is_size(key));
        let ticks = if places.len() > TICKS_MAX { scale.ticks(TICKS) } else { places };
        let label = number(key, value)?.1;

        // If each cell has only one variant, the values of the cell name it.
        let several = rows.iter().any(|row| row.runs[0].0.variants.len() > 1);
        let mut lines = Vec::<Line<'_>>::new();
        for row in rows {
            let mut name = Vec::new();
            for (at, (key, value)) in row.cell_settings().enumerate() {
                if at != axis && Some(at) != fixed {
                    name.push(value_with_title(key, value));
                }
            }
            if several || name.is_empty() {
                name.push(row.variant.to_owned());
            }
            let name = name.join(", ");
            let index = number(key, setting(row, axis).1)?.0;
            match lines.iter_mut().find(|line| line.name == name) {
                Some(line) => line.rows.push((index, row)),
                None => lines.push(Line { name, rows: vec![(index, row)] }),
            }
        }
        for line in &mut lines {
            line.rows.sort_by(|a, b| a.0.total_cmp(&b.0));
        }
        Some(Self { key, title: title(key), scale, ticks, label, lines })
    }

    /// The key of the horizontal axis.
    pub(crate) const fn key(&self) -> &'a str {
        self.key
    }

    /// The number of lines. Charts show only the first [`VARIANTS_MAX`].
    pub(crate) fn count(&self) -> usize {
        self.lines.len()
    }

    /// CSS classes of the colours, and their meanings.
    pub(crate) fn legend(&self) -> Vec<(String, String)> {
        self.drawn_lines().map(|(index, line)| (colour(index), line.name.clone())).collect()
    }

    fn drawn_lines(&self) -> impl Iterator<Item = (usize, &Line<'a>)> {
        self.lines.iter().take(VARIANTS_MAX).enumerate()
    }

    /// The values of a metric. `None` if it is missing or 0 in all valid runs.
    pub(crate) fn range(&self, metric: &Metric) -> Option<ValueRange> {
        let (factor, _) = in_unit(metric.unit);
        let mut least = f64::INFINITY;
        let mut most = 0.0;
        let mut has_bounds = false;
        for (_, row) in self.drawn_lines().flat_map(|(_, line)| &line.rows).filter(|(_, row)| row.is_valid())
        {
            let Some(estimate) = row.estimate(&metric.path) else { continue };
            least = (estimate.interval.mean * factor).min(least);
            most = (estimate.interval.high * factor).max(most);
            has_bounds |= estimate.is_bound;
        }
        (most > 0.0).then_some(ValueRange { min: least, max: most, has_bounds })
    }

    /// The chart of a metric over the valid runs. `None` if it is missing or 0 in all of them.
    pub(crate) fn chart(&self, metric: &Metric) -> Option<Chart> {
        Some(self.chart_within(metric, self.range(metric)?, ""))
    }

    /// The chart of a metric with an axis for this range. `panel` stands above the axis.
    pub(crate) fn chart_within(&self, metric: &Metric, range: ValueRange, panel: &str) -> Chart {
        let (factor, label) = in_unit(metric.unit);
        let by_factors = Scale::by_factors(range.min, range.max, LOG_SCALE_RATIO);
        let scale = by_factors.unwrap_or_else(|| Scale::up_to(range.max));
        let scale = if range.has_bounds { scale.with_room_above() } else { scale };
        let name = match (panel, by_factors) {
            ("", Some(_)) => "log scale".to_owned(),
            (panel, Some(_)) => format!("{panel} (log scale)"),
            (panel, None) => panel.to_owned(),
        };
        let y = Axis { scale, label, name: &name };
        let x = Axis { scale: self.scale, label: self.label, name: &self.title };
        let mut frame = Frame::with_ticks(&x, &y, self.ticks.clone());
        let mut bounds = Vec::new();
        for (index, line) in self.drawn_lines() {
            let mut points = Vec::new();
            for &(at, row) in line.rows.iter().filter(|(_, row)| row.is_valid()) {
                points.extend(row.estimate(&metric.path).map(|estimate| (at, estimate, row)));
            }
            let colour = colour(index);
            let means = points.iter().map(|(at, estimate, _)| (*at, estimate.interval.mean * factor));
            frame.path(&format!("line {colour}"), means);
            for (at, estimate, row) in points {
                let Estimate { interval: Interval { mean, low, high }, is_bound, .. } = estimate;
                let bottom = frame.to_pixels((at, low * factor));
                let middle = frame.to_pixels((at, mean * factor));
                let top = frame.to_pixels((at, high * factor));
                if low < high {
                    frame.svg.interval(&format!("range {colour}"), bottom, top);
                }
                let value = estimate.shown(metric.unit);
                let title = format!("{}, {} {}: {value}", line.name, self.title, (self.label)(at));
                frame.svg.marker(index, is_bound, middle, &title, &row.data(&metric.path, mean));
                if is_bound {
                    bounds.push((colour.clone(), middle, value));
                }
            }
        }
        add_bounds(&mut frame.svg, bounds);
        let title = metric.label.clone();
        let caption = String::new();
        Chart { kind: "matrix", title, caption, legend: Vec::new(), svg: frame.svg }
    }
}

/// The values of a metric in several charts, in the unit of their axis.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ValueRange {
    /// The smallest mean.
    min: f64,
    /// The upper end of the highest interval.
    max: f64,
    has_bounds: bool,
}

impl ValueRange {
    /// The range of both.
    pub(crate) fn union(self, other: Self) -> Self {
        Self {
            min: self.min.min(other.min),
            max: self.max.max(other.max),
            has_bounds: self.has_bounds || other.has_bounds,
        }
    }
}

/// Adds an arrow above each lower bound, and its value if there is room.
fn add_bounds(svg: &mut Svg, mut bounds: Vec<(String, (f64, f64), String)>) {
    // The highest values come first, because nothing is above them.
    bounds.sort_by(|a, b| a.1.1.total_cmp(&b.1.1));
    let mut written: Vec<(f64, f64, f64)> = Vec::new();
    for (colour, (x, y), value) in bounds {
        let top = y - BESIDE - ARROW;
        svg.arrow(&format!("range {colour}"), (x, y - BESIDE), (x, top));
        let half = text_width(&value) / 2.0;
        let touches = |&(at, line, other): &(f64, f64, f64)| {
            (x - at).abs() < half + other && (top - line).abs() < ARROW_DISTANCE_MIN
        };
        if !written.iter().any(touches) {
            svg.text("tick", Anchor::Middle, (x, top - 3.0), &value);
            written.push((x, top, half));
        }
    }
}

/// The key with the most numeric values, and the first one of these. `None` if no key has at least two.
fn axis(rows: &[&VariantRuns<'_>]) -> Option<usize> {
    let numeric = (0..keys(rows)).filter_map(|key| Some((numeric_values(rows, key)?.len(), Reverse(key))));
    numeric.max().map(|(_, Reverse(key))| key)
}

/// The number of keys of the matrix.
fn keys(rows: &[&VariantRuns<'_>]) -> usize {
    rows.first().map_or(0, |row| row.cell_settings().count())
}

/// A key of the matrix with its value in a row.
fn setting<'a>(row: &'a VariantRuns<'_>, key: usize) -> (&'a str, &'a str) {
    row.cell_settings().nth(key).unwrap_or_default()
}

/// The values of a key in the order of the rows.
fn values<'a>(rows: &[&'a VariantRuns<'_>], key: usize) -> Vec<&'a str> {
    let mut values = Vec::new();
    for row in rows {
        let value = setting(row, key).1;
        if !values.contains(&value) {
            values.push(value);
        }
    }
    values
}

/// The values of a key, if they are at least two numbers.
fn numeric_values(rows: &[&VariantRuns<'_>], key: usize) -> Option<Vec<f64>> {
    let mut numbers = Vec::new();
    for row in rows {
        let (key, value) = setting(row, key);
        numbers.push(number(key, value)?.0);
    }
    numbers.sort_by(f64::total_cmp);
    numbers.dedup();
    (numbers.len() > 1).then_some(numbers)
}

/// The factor from a metric to the unit of its axis, and the format for the axis.
pub(super) const fn in_unit(unit: Unit) -> (f64, PlacedTitle) {
    match unit {
        Unit::Bytes => (1.0, bytes),
        Unit::Rate => (1.0, rate),
        Unit::Micros => (1e-6, time),
        Unit::Seconds => (1.0, time),
        // A mean of counts can be a fraction.
        Unit::Count => (1.0, |mean| if mean < 10.0 { plain(mean) } else { count(mean) }),
        Unit::Share => (1.0, percent),
        Unit::Plain | Unit::Precise => (1.0, plain),
    }
}
