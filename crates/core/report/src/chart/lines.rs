//! Charts with two axes: lines, labeled marks with error bars, and guides such as thresholds.

use itertools::Itertools;
use rumormill_results::{Metric, Summary, Value};

use super::{
    Axis, Chart, Drawing, LegendEntry, Size, color,
    svg::{Anchor, BOLD, Position, Svg, text_width},
};
use crate::link::RowLink;

/// Space for the title of the vertical axis.
const TOP_MARGIN: f64 = 24.0;
/// Space for the labels and the title of the horizontal axis.
const BOTTOM_MARGIN: f64 = 38.0;
const RIGHT_MARGIN: f64 = 12.0;
/// The names of the lines move to a legend if they need more than this fraction of the width.
const MAX_NAME_FRACTION: f64 = 0.3;
const LABEL_HEIGHT: f64 = 14.0;
const RING_RADIUS: f64 = 8.5;
/// The length of the arrow that marks a lower bound.
const ARROW_LENGTH: f64 = 18.0;

/// All values are in the units of the axes.
#[derive(Clone, Debug)]
pub(super) struct LineChart {
    /// Everything but the drawing and the legend.
    pub(super) chart: Chart,
    pub(super) x: Axis,
    pub(super) y: Axis,
    pub(super) lines: Vec<Line>,
    pub(super) guides: Vec<Guide>,
}

#[derive(Clone, Debug)]
pub(super) struct Line {
    /// Empty if the labels of its marks say enough.
    pub(super) name: String,
    pub(super) color: usize,
    /// The CSS class of the path.
    pub(super) style: &'static str,
    pub(super) path: Vec<(f64, f64)>,
    pub(super) marks: Vec<Mark>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Mark {
    pub(super) x: Value,
    pub(super) y: Value,
    pub(super) tooltip: String,
    /// Shown next to the mark if there is room.
    pub(super) label: String,
    pub(super) has_failed: bool,
    pub(super) is_faded: bool,
    pub(super) has_ring: bool,
    pub(super) link: Option<RowLink>,
}

/// A straight line or, with the class `fault-time`, a shaded area. Infinite coordinates end at the plot's edge.
#[derive(Clone, Debug)]
pub(super) struct Guide {
    pub(super) class: &'static str,
    pub(super) from: (f64, f64),
    pub(super) to: (f64, f64),
    /// Shown as near `to` as there is room.
    pub(super) label: String,
}

impl Line {
    /// Connects the marks that aren't faded, from left to right.
    pub(super) fn through(name: String, color: usize, mut marks: Vec<Mark>) -> Self {
        marks.sort_by(|left, right| left.x.number.total_cmp(&right.x.number));
        let path = marks.iter().filter(|mark| !mark.is_faded).map(|mark| (mark.x.number, mark.y.number));
        Self { name, color, style: "solid", path: path.collect(), marks }
    }
}

impl Mark {
    /// A value of `metric`, which the tooltip attributes to `name`.
    pub(super) fn new(name: &str, x: impl Into<Value>, metric: Metric, y: Value) -> Self {
        let shown = y.show(metric.unit);
        let tooltip = format!("{name}: {shown}");
        Self {
            x: x.into(),
            y,
            tooltip,
            label: if y.is_lower_bound { shown } else { String::new() },
            ..Self::default()
        }
    }
}

impl Guide {
    /// A horizontal line for each threshold on a metric.
    pub(super) fn thresholds(summary: &Summary, metric: Metric) -> Vec<Self> {
        let thresholds =
            summary.parsed_thresholds().into_iter().filter(|threshold| threshold.metric() == metric);
        let guides = thresholds.filter_map(|threshold| {
            let y = threshold.value()?;
            Some(Self {
                class: "fault",
                from: (f64::MIN, y),
                to: (f64::MAX, y),
                label: threshold.to_string(),
            })
        });
        guides.collect()
    }
}

/// The plot area of a chart that is being drawn.
struct Frame<'a> {
    svg: Svg,
    chart: &'a LineChart,
    left: f64,
    right: f64,
    bottom: f64,
    /// The center and half the width of everything that a label must avoid.
    taken: Vec<(Position, f64)>,
}

impl LineChart {
    /// Converts to a [`Drawing`], which yields nothing if there are no marks above zero.
    pub(super) fn drawing<'a>(self) -> Drawing<'a> {
        Box::new(move |size| self.marks().any(|mark| mark.y.number > 0.0).then(|| self.draw(size)))
    }

    fn marks(&self) -> impl Iterator<Item = &Mark> {
        self.lines.iter().flat_map(|line| &line.marks)
    }

    fn draw(&self, size: Size) -> Chart {
        let mut chart = self.chart.clone();
        let named = self.lines.iter().filter(|line| !line.name.is_empty());
        chart.legend = named
            .map(|line| LegendEntry { color: line.color, style: line.style, name: line.name.clone() })
            .unique()
            .collect_vec();
        if chart.legend.len() == 1 {
            chart.legend.clear();
        }

        // Lines that reach the right edge can be named there.
        let name_width =
            chart.legend.iter().map(|entry| text_width(&entry.name) * BOLD + 8.0).fold(0.0, f64::max);
        let has_names = chart.kind == "lines"
            && (1.0..MAX_NAME_FRACTION * size.width).contains(&name_width)
            && LABEL_HEIGHT * (self.lines.len() + 5) as f64 <= size.height;
        let mut frame = Frame::new(self, size, if has_names { name_width } else { RIGHT_MARGIN });
        if has_names {
            frame.name_lines();
            chart.legend.clear();
        }
        frame.draw_data();

        if self.marks().any(|mark| mark.has_failed) {
            chart.captions.push("Hollow marks are failures.".to_owned());
        }
        if self.marks().any(|mark| mark.x.is_lower_bound || mark.y.is_lower_bound) {
            chart.captions.push("An arrow marks a lower bound.".to_owned());
        }
        if self.marks().any(|mark| mark.y.stddev.is_some()) {
            chart.captions.push("Error bars show one standard deviation.".to_owned());
        }
        Chart { svg: frame.svg, ..chart }
    }
}

impl<'a> Frame<'a> {
    /// Draws the grid and both axes.
    fn new(chart: &'a LineChart, size: Size, right_margin: f64) -> Self {
        let left = chart.y.ticks.iter().map(|(_, label)| text_width(label)).fold(18.0, f64::max) + 8.0;
        let right = size.width - right_margin;
        let bottom = size.height - BOTTOM_MARGIN;
        let mut frame =
            Self { svg: Svg::new(size.width, size.height), chart, left, right, bottom, taken: Vec::new() };

        frame.svg.text("tick", Anchor::Start, (0.0, 11.0), &chart.y.name);
        frame.svg.text(
            "tick",
            Anchor::Middle,
            (f64::midpoint(left, right), size.height - 4.0),
            &chart.x.name,
        );
        for (tick, label) in &chart.y.ticks {
            let (_, y) = frame.place((0.0, *tick));
            frame.svg.line("grid", (left, y), (right, y));
            frame.svg.text("tick", Anchor::End, (left - 8.0, y + 3.0), label);
        }
        let ticks = chart.x.ticks.iter().map(|(tick, label)| (frame.place((*tick, 0.0)).0, label.clone()));
        frame.svg.axis(Vec::from_iter(ticks), (bottom, bottom + 3.0));
        frame
    }

    fn place(&self, (x, y): (f64, f64)) -> Position {
        let across = self.chart.x.scale.position(x) * (self.right - self.left);
        (self.left + across, self.bottom - self.chart.y.scale.position(y) * (self.bottom - TOP_MARGIN))
    }

    fn draw_data(&mut self) {
        let chart = self.chart;
        for guide in &chart.guides {
            let [from, to] = [guide.from, guide.to].map(|corner| self.place(corner));
            match guide.class {
                "fault-time" => self.svg.path(guide.class, &[from, (from.0, to.1), to, (to.0, from.1)]),
                class => self.svg.line(class, from, to),
            }
        }
        for line in &chart.lines {
            let path: Vec<_> = line.path.iter().map(|&point| self.place(point)).collect();
            self.svg.path(&format!("{} {}", line.style, color(line.color)), &path);
            self.taken.extend(path.into_iter().map(|position| (position, 0.0)));
            line.marks.iter().for_each(|mark| self.draw_mark(mark, line.color));
        }

        let mut marks: Vec<_> = chart.marks().collect();
        marks.sort_by_key(|mark| (mark.is_faded, !mark.has_ring));
        for mark in marks {
            let class = if mark.is_faded { "tick" } else { "hint" };
            // The best marks have free space on their left.
            let side = if mark.has_ring { -1.0 } else { 1.0 };
            self.label(class, self.place((mark.x.number, mark.y.number)), side, &mark.label);
        }
        for guide in &chart.guides {
            self.label_guide(guide);
        }
    }

    /// A threshold's label moves along its line until it finds room, and later labels keep off that line.
    fn label_guide(&mut self, guide: &Guide) {
        let [from, to] = [guide.from, guide.to].map(|end| self.place(end));
        if guide.class != "fault" {
            self.label("tick", to, 1.0, &guide.label);
            return;
        }

        let mut places = (0..=10).map(|tenths| (to.0 + (from.0 - to.0) * f64::from(tenths) / 10.0, to.1));
        if !places.any(|place| self.label("tick", place, 1.0, &guide.label)) {
            self.svg.text("tick", Anchor::Start, (self.left + 4.0, to.1 - 5.0), &guide.label);
        }
        self.taken.push((to, f64::INFINITY));
    }

    fn draw_mark(&mut self, mark: &Mark, number: usize) {
        let (x, y) = self.place((mark.x.number, mark.y.number));
        let faint = format!("thin faded {}", color(number));
        let across = mark.x.range().map(|end| self.place((end, mark.y.number)));
        let upward = mark.y.range().map(|end| self.place((mark.x.number, end)));
        for (value, ends, tip) in
            [(mark.x, across, (x + ARROW_LENGTH, y)), (mark.y, upward, (x, y - ARROW_LENGTH))]
        {
            if value.is_lower_bound {
                self.svg.arrow(&faint, (x, y), tip);
            } else if value.stddev.is_some() {
                self.svg.line(&faint, ends[0], ends[1]);
            }
        }

        let fill = if mark.has_failed { "hollow" } else { "spot" };
        let class = format!("{fill}{}", if mark.is_faded { " faded" } else { "" });
        // A table has the same links, without hundreds of stops for the tab key.
        self.svg.link(mark.link.as_ref(), false, |svg| svg.marker(&class, number, (x, y), &mark.tooltip));
        if mark.has_ring {
            self.svg.circle(&format!("thin {}", color(number)), (x, y), RING_RADIUS, "");
        }
        self.taken.push(((x, y), 4.0));
    }

    /// Writes a label at the first free place around a point, starting on the left (-1) or the right (1). Returns
    /// whether it did.
    fn label(&mut self, class: &str, (x, y): Position, first_side: f64, text: &str) -> bool {
        let half_width = text_width(text) / 2.0;
        let is_free = |&(x, y): &Position| {
            (self.left + half_width..self.right - half_width + 6.0).contains(&x)
                && (TOP_MARGIN - 4.0..self.bottom - 4.0).contains(&y)
                && self
                    .taken
                    .iter()
                    .all(|(at, half)| (x - at.0).abs() > half_width + half || (y - at.1).abs() > 11.0)
        };

        let sides = [first_side, -first_side, 0.0].map(|side| x + side * (half_width + RING_RADIUS));
        let mut places = [[-9.0, 9.0], [-15.0, 16.0], [22.0, 27.0]].into_iter().flat_map(|offsets| {
            sides.into_iter().flat_map(move |at| offsets.map(|down| (at, y + down * (at - x).signum())))
        });
        let Some((x, y)) = places.find(is_free).filter(|_| !text.is_empty()) else { return false };
        self.svg.text(class, Anchor::Middle, (x, y + 4.0), text);
        self.taken.push(((x, y), half_width + 6.0));
        true
    }

    /// Names each line at its end, shifting names that would overlap.
    fn name_lines(&mut self) {
        let ends = self.chart.lines.iter().filter_map(|line| Some((self.place(*line.path.last()?).1, line)));
        let mut ends: Vec<_> = ends.collect();
        ends.sort_by(|left, right| left.0.total_cmp(&right.0));

        let mut free_from = 0.0;
        for (index, (end, line)) in ends.iter().enumerate() {
            let lowest = self.bottom - 4.0 - LABEL_HEIGHT * (ends.len() - 1 - index) as f64;
            let y = end.max(free_from).min(lowest);
            let class = format!("tag {}", color(line.color));
            self.svg.toggle(line.color, |svg| {
                svg.text(&class, Anchor::Start, (self.right + 8.0, y + 4.0), &line.name);
            });
            free_from = y + LABEL_HEIGHT;
        }
    }
}
