//! A plot area with two axes, and tick label formatting.

use rumormill_protocol::{Unit, units};
use rumormill_results::format::{bytes, percent, rate, time};

use super::{
    Size, TICKS,
    scale::Scale,
    svg::{Anchor, Svg, text_width},
};

/// Space for the y-axis title.
const TOP_MARGIN: f64 = 30.0;
/// Space for the x-axis labels and title.
const BOTTOM_MARGIN: f64 = 40.0;
const RIGHT_MARGIN: f64 = 10.0;
/// Approximate number of labels on the vertical axis.
const Y_TICKS: usize = 6;

/// A plot area with axes.
pub(super) struct Frame {
    pub(super) svg: Svg,
    x: Scale,
    y: Scale,
    left: f64,
    right: f64,
}

pub(super) struct Axis<'a> {
    /// Maps values to positions.
    pub(super) scale: Scale,
    /// Formats the value of a tick.
    pub(super) label: fn(f64) -> String,
    /// The axis title.
    pub(super) name: &'a str,
}

impl Frame {
    /// Draws the grid, and both axes with their labels.
    pub(super) fn new(x: &Axis<'_>, y: &Axis<'_>, size: Size) -> Self {
        let ticks = x.scale.ticks(TICKS).into_iter().map(|tick| (tick, (x.label)(tick)));
        Self::with_ticks(x, y, ticks.collect(), size, 0.0)
    }

    /// Like [`new`](Self::new), with custom x-axis ticks and a right margin of at least `room`.
    pub(super) fn with_ticks(
        x: &Axis<'_>,
        y: &Axis<'_>,
        ticks: Vec<(f64, String)>,
        size: Size,
        room: f64,
    ) -> Self {
        let y_ticks: Vec<_> =
            y.scale.ticks(Y_TICKS).into_iter().map(|tick| (tick, (y.label)(tick))).collect();
        let left = y_ticks.iter().map(|(_, label)| text_width(label)).fold(18.0, f64::max) + 8.0;
        let right = size.width - room.max(RIGHT_MARGIN);
        let mut frame = Self { svg: Svg::new(size.width, size.height), x: x.scale, y: y.scale, left, right };

        frame.svg.text("name", Anchor::Start, (0.0, 12.0), y.name);
        frame.svg.text("name", Anchor::End, (right, size.height - 4.0), x.name);
        for (tick, label) in y_ticks {
            frame.horizontal("grid", tick);
            frame.svg.text("tick", Anchor::End, (left - 6.0, frame.y(tick) + 4.0), &label);
        }

        let ticks: Vec<_> = ticks.into_iter().map(|(tick, label)| (frame.x(tick), label)).collect();
        frame.svg.axis(ticks, (TOP_MARGIN, frame.bottom()));
        frame
    }

    /// Draws a line across the plot at this value.
    pub(super) fn horizontal(&mut self, class: &str, value: f64) {
        self.svg.line(class, (self.left, self.y(value)), (self.right, self.y(value)));
    }

    pub(super) const fn left(&self) -> f64 {
        self.left
    }

    pub(super) const fn right(&self) -> f64 {
        self.right
    }

    pub(super) fn x(&self, value: f64) -> f64 {
        self.left + self.x.position(value) * (self.right - self.left)
    }

    pub(super) fn y(&self, value: f64) -> f64 {
        self.bottom() - self.y.position(value) * (self.bottom() - TOP_MARGIN)
    }

    /// Converts data coordinates to CSS pixels.
    pub(super) fn to_pixels(&self, (x, y): (f64, f64)) -> (f64, f64) {
        (self.x(x), self.y(y))
    }

    pub(super) const fn bottom(&self) -> f64 {
        self.svg.height() - BOTTOM_MARGIN
    }

    /// Draws a polyline through points in data coordinates.
    pub(super) fn path(&mut self, class: &str, values: impl IntoIterator<Item = (f64, f64)>) {
        let points: Vec<_> = values.into_iter().map(|value| self.to_pixels(value)).collect();
        self.svg.path(class, &points);
    }
}

fn count(value: f64) -> String {
    if value.fract() == 0.0 { units::count(value as u64) } else { String::new() }
}

/// The conversion factor and tick formatter for an axis in `unit`.
pub(super) const fn in_unit(unit: Unit) -> (f64, fn(f64) -> String) {
    match unit {
        Unit::Bytes => (1.0, bytes),
        Unit::Rate => (1.0, rate),
        Unit::Micros => (1e-6, time),
        Unit::Seconds => (1.0, time),
        // A mean of counts can be a fraction.
        Unit::Count => (1.0, |mean| if mean < 10.0 { plain(mean) } else { count(mean) }),
        Unit::Fraction => (1.0, percent),
        Unit::Plain | Unit::Precise => {
            (1.0, |value| if value < 1_000.0 { plain(value) } else { count(value.round()) })
        }
    }
}

fn plain(number: f64) -> String {
    // Adding 0 turns -0 into 0.
    ((number * 1e3).round() / 1e3 + 0.0).to_string()
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_short() {
        assert_eq!([bytes(10_000.0), bytes(0.0), bytes(2_500.0)], ["10 kB", "0", "2.5 kB"]);
        assert_eq!([time(0.02), time(10.0), time(0.0)], ["20 ms", "10 s", "0"]);
        assert_eq!(
            [percent(0.999), percent(0.5), percent(0.999_999), percent(0.0)],
            ["99.9%", "50%", "99.9999%", "0%"]
        );
        assert_eq!([plain(-0.0), count(0.5)], ["0", ""]);
    }
}
