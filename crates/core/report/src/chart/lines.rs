//! Line charts with error bars, thresholds and a label at the end of each line.

use rumormill_protocol::Unit;
use rumormill_results::{Parameter, Value, format::short_number};

use super::{
    Chart, Drawing, Size, TICKS, VARIANTS_MAX, color, colors,
    frame::{Axis, Frame, in_unit},
    group_by,
    rows::BOLD,
    scale::Scale,
    svg::{Anchor, Svg, text_width},
};

/// The max/min ratio at which an axis becomes logarithmic.
const LOG_SCALE_RATIO: f64 = 20.0;

/// Line labels move to a legend if they need more than this fraction of the width.
const LABEL_FRACTION_MAX: f64 = 0.36;
const LABEL_HEIGHT: f64 = 15.0;

/// Length of the arrow that marks a lower bound.
const ARROW_LENGTH: f64 = 12.0;
/// Distance of an arrow from its mark.
const ARROW_GAP: f64 = 7.0;
/// Minimum vertical spacing between labeled arrows, so that labels don't overlap markers.
const ARROW_DISTANCE_MIN: f64 = 38.0;

/// With at most this many x values, each gets its own tick.
const TICKS_MAX: usize = 8;

/// One data series.
#[derive(Clone, Debug)]
pub struct Line {
    /// The variant, with the values of other parameters.
    pub name: String,
    /// The points, from left to right.
    pub points: Vec<DataPoint>,
}

impl Line {
    /// Groups marks into lines by name.
    pub fn group(marks: impl IntoIterator<Item = (String, DataPoint)>) -> Vec<Self> {
        let mut lines = Vec::new();
        for (name, marks) in group_by(marks, |(name, _)| name.clone()) {
            let mut points: Vec<_> = marks.into_iter().map(|(_, mark)| mark).collect();
            points.sort_by(|left, right| left.x.total_cmp(&right.x));
            lines.push(Self { name, points });
        }
        lines
    }
}

/// One point of a line.
#[derive(Clone, Debug)]
pub struct DataPoint {
    x: f64,
    value: Value,
    /// The ends of the error bar.
    pub range: [f64; 2],
    /// Whether the point failed a threshold, which makes the mark hollow.
    pub has_failed: bool,
    /// SVG attributes that name the source of the value.
    pub(super) attributes: String,
}

impl DataPoint {
    /// A point whose error bar is the standard deviation of its value.
    pub fn new(x: f64, value: Value) -> Self {
        Self { x, value, range: value.range(), has_failed: false, attributes: String::new() }
    }
}

/// A metric over a horizontal axis. All values have the unit of the metric.
#[derive(Clone, Debug)]
pub struct LineChart {
    /// Identifies the chart in its `data-chart` attribute.
    pub kind: &'static str,
    /// The heading.
    pub title: String,
    /// Notes that explain the markers.
    pub captions: Vec<String>,
    /// The unit of the metric.
    pub unit: Unit,
    /// The data series. Only the first 16 are drawn.
    pub lines: Vec<Line>,
    /// Thin secondary lines, each in the color of the line at the same index.
    pub secondary_lines: Vec<Line>,
    /// The value and the text of each threshold.
    pub thresholds: Vec<(f64, String)>,
    /// Extra values that the y-axis must include.
    pub y_axis_includes: Vec<f64>,
    /// The name of the horizontal axis.
    pub x_name: String,
    /// The scale of the horizontal axis.
    pub x_scale: Scale,
    /// The positions and labels on the horizontal axis.
    pub x_ticks: Vec<(f64, String)>,
}

impl LineChart {
    /// A chart whose horizontal axis has plain numbers.
    pub fn new(x_name: &str, title: String, unit: Unit, lines: Vec<Line>) -> Self {
        let positions = lines.iter().flat_map(|line| &line.points).map(|point| point.x);
        let x_scale = Scale::fitting(
            positions.clone().fold(f64::INFINITY, f64::min),
            positions.fold(0.0, f64::max),
            10.0 * LOG_SCALE_RATIO,
        );

        Self {
            kind: "lines",
            title,
            captions: Vec::new(),
            unit,
            lines,
            secondary_lines: Vec::new(),
            thresholds: Vec::new(),
            y_axis_includes: Vec::new(),
            x_name: x_name.to_owned(),
            x_scale,
            x_ticks: x_scale.ticks(TICKS + 2).into_iter().map(|tick| (tick, short_number(tick))).collect(),
        }
    }

    /// A chart over the values of a parameter, which must be numbers.
    pub fn over(parameter: &Parameter, title: String, unit: Unit, lines: Vec<Line>) -> Self {
        let positions: Vec<_> = parameter.values.iter().filter_map(|value| parameter.number(value)).collect();
        let x_scale = Scale::through(&positions, parameter.is_size());
        let ticks = if positions.len() > TICKS_MAX { x_scale.ticks(TICKS) } else { positions };
        Self {
            x_scale,
            x_ticks: ticks.into_iter().map(|tick| (tick, parameter.label_at(tick))).collect(),
            ..Self::new(&parameter.title(), title, unit, lines)
        }
    }

    /// Converts to a [`Drawing`], which yields nothing if all values are 0 or no line has two points.
    pub fn drawing<'a>(self) -> Drawing<'a> {
        Box::new(move |size| self.draw(size))
    }

    /// The means and the tops of their error bars, capped at twice the mean.
    pub(super) fn values(&self) -> impl Iterator<Item = f64> + Clone {
        let points =
            self.lines.iter().take(VARIANTS_MAX).chain(&self.secondary_lines).flat_map(|line| &line.points);
        points.flat_map(|point| [point.value.number, point.range[1].min(2.0 * point.value.number)])
    }

    fn has_bounds(&self) -> bool {
        self.lines.iter().flat_map(|line| &line.points).any(|point| point.value.is_lower_bound)
    }

    fn y_axis(&self) -> Axis<'static> {
        let (factor, label) = in_unit(self.unit);
        let thresholds = self.thresholds.iter().map(|(value, _)| *value);
        let values = self
            .values()
            .chain(self.y_axis_includes.iter().copied())
            .chain(thresholds)
            .map(|value| value * factor);
        let scale = Scale::fitting(
            0.8 * values.clone().fold(f64::INFINITY, f64::min),
            values.fold(0.0, f64::max),
            LOG_SCALE_RATIO,
        );

        let name = if matches!(scale, Scale::Log(..)) { "log scale" } else { "" };
        Axis { scale: if self.has_bounds() { scale.with_room_above() } else { scale }, label, name }
    }

    fn draw(&self, size: Size) -> Option<Chart> {
        if self.values().all(|value| value <= 0.0) || self.lines.iter().all(|line| line.points.len() < 2) {
            return None;
        }

        let (factor, _) = in_unit(self.unit);
        let lines: Vec<_> = self
            .lines
            .iter()
            .take(VARIANTS_MAX)
            .zip(colors(self.lines.iter().map(|line| line.name.as_str())))
            .collect();

        let label_width =
            lines.iter().map(|(line, _)| text_width(&line.name) * BOLD + 12.0).fold(0.0, f64::max);
        let has_labels = label_width <= LABEL_FRACTION_MAX * size.width
            && LABEL_HEIGHT * (lines.len() + 5) as f64 <= size.height;

        let x = Axis { scale: self.x_scale, label: short_number, name: &self.x_name };
        let mut frame = Frame::with_ticks(
            &x,
            &self.y_axis(),
            self.x_ticks.clone(),
            size,
            if has_labels { label_width } else { 0.0 },
        );

        for (value, _) in &self.thresholds {
            frame.horizontal("limit", value * factor);
        }
        for (line, (_, number)) in self.secondary_lines.iter().zip(&lines) {
            frame.path(
                &format!("range {}", color(*number)),
                line.points.iter().map(|point| (point.x, point.value.number * factor)),
            );
        }

        let bounds =
            lines.iter().flat_map(|(line, number)| self.draw_line(&mut frame, line, *number)).collect();
        add_bounds(&mut frame.svg, bounds);

        let mut legend = Vec::new();
        if has_labels {
            add_labels(&mut frame, &lines, factor);
        } else {
            legend.extend(lines.iter().map(|(line, number)| (color(*number), line.name.clone())));
        }

        Some(Chart {
            kind: self.kind,
            title: self.title.clone(),
            captions: self.all_captions(),
            legend,
            svg: frame.svg,
        })
    }

    /// Draws a line with markers and error bars. Returns the color, position and label of each lower bound.
    fn draw_line(&self, frame: &mut Frame, line: &Line, number: usize) -> Vec<(String, (f64, f64), String)> {
        let (factor, _) = in_unit(self.unit);
        let color = color(number);
        frame.path(
            &format!("line {color}"),
            line.points.iter().map(|point| (point.x, point.value.number * factor)),
        );

        let mut bounds = Vec::new();
        for point in &line.points {
            let [low, high] = point.range;
            let [bottom, middle, top] =
                [low, point.value.number, high].map(|y| frame.to_pixels((point.x, y * factor)));
            if low < high {
                frame.svg.interval(&format!("range {color}"), bottom, top);
            }

            let value = point.value.show(self.unit);
            let is_open = point.value.is_lower_bound || point.has_failed;
            frame.svg.marker(number, is_open, middle, &format!("{}: {value}", line.name), &point.attributes);
            if point.value.is_lower_bound {
                bounds.push((color.clone(), middle, value));
            }
        }

        bounds
    }

    fn all_captions(&self) -> Vec<String> {
        let mut captions = self.captions.clone();
        captions.extend(self.thresholds.iter().map(|(_, text)| format!("Red line: {text}.")));
        if self.lines.iter().flat_map(|line| &line.points).any(|point| point.has_failed) {
            captions.push("A hollow mark failed a threshold.".to_owned());
        }
        if self.has_bounds() {
            captions.push("An arrow marks a lower bound.".to_owned());
        }
        if self.lines.len() > VARIANTS_MAX {
            captions.push(format!("The chart shows the first {VARIANTS_MAX} of {} lines.", self.lines.len()));
        }
        captions
    }
}

/// Labels the end of each line, shifting labels that would overlap.
fn add_labels(frame: &mut Frame, lines: &[(&Line, usize)], factor: f64) {
    let mut labels: Vec<_> = lines
        .iter()
        .filter_map(|(line, number)| Some((frame.y(line.points.last()?.value.number * factor), line, number)))
        .collect();
    labels.sort_by(|left, right| left.0.total_cmp(&right.0));

    let mut free_from_y = 0.0;
    for (position, (end, line, number)) in labels.iter().enumerate() {
        let lowest = frame.bottom() - 4.0 - LABEL_HEIGHT * (labels.len() - 1 - position) as f64;
        let y = end.max(free_from_y).min(lowest);
        frame.svg.text(
            &format!("tag {}", color(**number)),
            Anchor::Start,
            (frame.right() + 8.0, y + 4.0),
            &line.name,
        );
        free_from_y = y + LABEL_HEIGHT;
    }
}

/// Adds an arrow above each lower bound, and its value if there is room.
fn add_bounds(svg: &mut Svg, mut bounds: Vec<(String, (f64, f64), String)>) {
    // The highest values come first, because nothing is above them.
    bounds.sort_by(|a, b| a.1.1.total_cmp(&b.1.1));

    let mut written: Vec<(f64, f64, f64)> = Vec::new();
    for (color, (x, y), value) in bounds {
        let top = y - ARROW_GAP - ARROW_LENGTH;
        svg.arrow(&format!("range {color}"), (x, y - ARROW_GAP), (x, top));

        let half_width = text_width(&value) / 2.0;
        let touches = |&(at, line, other): &(f64, f64, f64)| {
            (x - at).abs() < half_width + other && (top - line).abs() < ARROW_DISTANCE_MIN
        };
        if !written.iter().any(touches) {
            svg.text("tick", Anchor::Middle, (x, top - 3.0), &value);
            written.push((x, top, half_width));
        }
    }
}
