//! A plot area with two axes, and the formats of their labels.

use rumormill_protocol::units;

use super::{
    HEIGHT, TICKS, WIDTH,
    scale::Scale,
    svg::{Anchor, Svg, text_width},
};

pub(super) use crate::csv::format_number as plain;

/// Space above the plot for the name of the vertical axis.
const TOP: f64 = 30.0;
/// Space below the plot for the labels and the name of the horizontal axis.
const BOTTOM: f64 = 40.0;
const RIGHT_MARGIN: f64 = 10.0;

/// A plot area with axes.
pub struct Frame {
    /// The drawing so far.
    pub svg: Svg,
    x: Scale,
    y: Scale,
    left: f64,
}

/// An axis: its scale, the format of its labels, and its name.
pub struct Axis<'a> {
    /// Maps values to positions.
    pub scale: Scale,
    /// Formats the value of a tick.
    pub label: fn(f64) -> String,
    /// The words beside the axis.
    pub name: &'a str,
}

impl Frame {
    /// Draws the grid, and both axes with their labels.
    pub fn new(x: &Axis<'_>, y: &Axis<'_>) -> Self {
        Self::with_ticks(x, y, x.scale.ticks(TICKS))
    }

    /// A plot area with labels at these values of the horizontal axis.
    pub(super) fn with_ticks(x: &Axis<'_>, y: &Axis<'_>, ticks: Vec<f64>) -> Self {
        let upright: Vec<_> = y.scale.ticks(5).into_iter().map(|tick| (tick, (y.label)(tick))).collect();
        let left = upright.iter().map(|(_, label)| text_width(label)).fold(18.0, f64::max) + 8.0;
        let mut frame = Self { svg: Svg::new(WIDTH, HEIGHT), x: x.scale, y: y.scale, left };
        frame.svg.text("name", Anchor::Start, (0.0, 12.0), y.name);
        frame.svg.text("name", Anchor::End, (WIDTH, HEIGHT - 4.0), x.name);
        for (tick, label) in upright {
            let at = frame.y(tick);
            frame.svg.line("grid", (left, at), (WIDTH - RIGHT_MARGIN, at));
            frame.svg.text("tick", Anchor::End, (left - 6.0, at + 4.0), &label);
        }
        let ticks: Vec<_> = ticks.into_iter().map(|tick| (frame.x(tick), (x.label)(tick))).collect();
        frame.svg.axis(ticks, (TOP, frame.bottom()));
        frame
    }

    pub(super) fn x(&self, value: f64) -> f64 {
        self.left + self.x.position(value) * (WIDTH - RIGHT_MARGIN - self.left)
    }

    pub(super) fn y(&self, value: f64) -> f64 {
        self.bottom() - self.y.position(value) * (self.bottom() - TOP)
    }

    /// The position of a pair of values, in CSS pixels.
    pub fn to_pixels(&self, (x, y): (f64, f64)) -> (f64, f64) {
        (self.x(x), self.y(y))
    }

    pub(super) const fn top(&self) -> f64 {
        TOP
    }

    pub(super) const fn bottom(&self) -> f64 {
        HEIGHT - BOTTOM
    }

    /// Draws a line with these CSS classes through pairs of values.
    pub fn path(&mut self, class: &str, values: impl IntoIterator<Item = (f64, f64)>) {
        let points: Vec<_> = values.into_iter().map(|value| self.to_pixels(value)).collect();
        self.svg.path(class, &points);
    }
}

/// Removes trailing zeros from the number of a label.
fn short(text: &str) -> String {
    let Some((number, unit)) = text.split_once(' ') else { return text.to_owned() };
    let number =
        if number.contains('.') { number.trim_end_matches('0').trim_end_matches('.') } else { number };
    format!("{number} {unit}")
}

pub(super) fn bytes(value: f64) -> String {
    if value == 0.0 { "0".to_owned() } else { short(&units::bytes(value)) }
}

/// Bytes per second.
pub fn rate(value: f64) -> String {
    if value == 0.0 { "0".to_owned() } else { short(&units::bytes_per_second(value)) }
}

/// Bits per second.
pub(super) fn bits(rate: f64) -> String {
    if rate == 0.0 { "0".to_owned() } else { short(&units::bits_per_second(rate / 8.0)) }
}

/// Seconds, shown in a suitable unit.
pub fn time(seconds: f64) -> String {
    if seconds == 0.0 { "0".to_owned() } else { short(&units::duration_us((seconds * 1e6).round() as u64)) }
}

/// Seconds, always shown in seconds.
pub(super) fn seconds(seconds: f64) -> String {
    format!("{} s", plain(seconds))
}

pub(super) fn count(value: f64) -> String {
    if value.fract() == 0.0 { units::count(value as u64) } else { String::new() }
}

/// A share in percent.
pub(super) fn percent(share: f64) -> String {
    // The longest percentile axis ends at 99.9999 %, which needs at least four decimals.
    let text = format!("{:.5}", share * 100.0);
    format!("{} %", text.trim_end_matches('0').trim_end_matches('.'))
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
            ["99.9 %", "50 %", "99.9999 %", "0 %"]
        );
        assert_eq!([seconds(-5.0), plain(-0.0), count(0.5)], ["-5 s", "0", ""]);
    }
}
