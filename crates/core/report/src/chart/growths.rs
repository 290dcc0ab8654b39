//! The chart of a comparison of two versions: the change of each metric, and the range that chance can explain.

use rumormill_metrics::{Growth, VersionAnswer};
use rumormill_protocol::units;

use super::{
    plain::{FONTS, inline_styles},
    scale::Scale,
    svg::{Anchor, Svg},
};

const WIDTH: f64 = 900.0;
const MARGIN: f64 = 28.0;
/// Left and right end of the axis.
const AXIS: (f64, f64) = (330.0, 760.0);
const ROW: f64 = 34.0;
const HEAD: f64 = 64.0;
const FOOT: f64 = 44.0;

/// Changes beyond this share are drawn at the edge.
const CHANGE_MAX: f64 = 2.0;

/// The comparison as an SVG file. `title` is its first line.
pub(crate) fn growths_chart(growths: &[Growth], title: &str) -> String {
    let mut drawn = Vec::new();
    let mut largest: f64 = 0.1;
    for growth in growths {
        if let Some(change) = growth.growth
            && let Some(noise) = growth.noise
        {
            drawn.push((growth, change, noise));
            largest = largest.max(change.abs() + noise);
        }
    }
    let largest = largest.min(CHANGE_MAX);
    let (left, right) = AXIS;
    let scale = Scale::Linear(-largest, largest);
    let bottom = HEAD + ROW * drawn.len() as f64;
    let mut svg = Svg::new(WIDTH, bottom + FOOT);
    svg.background("card");
    svg.text("title", Anchor::Start, (MARGIN, MARGIN + 12.0), title);
    for tick in scale.ticks(7) {
        let x = left + scale.position(tick) * (right - left);
        svg.line(if tick == 0.0 { "interval" } else { "grid" }, (x, HEAD), (x, bottom));
        svg.text("tick", Anchor::Middle, (x, bottom + 16.0), &units::change(tick));
    }
    for (index, (growth, change, noise)) in drawn.into_iter().enumerate() {
        let y = HEAD + ROW * (index as f64 + 0.5);
        let low = left + scale.position(change - noise) * (right - left);
        let middle = left + scale.position(change) * (right - left);
        let high = left + scale.position(change + noise) * (right - left);
        let is_worse = growth.answer == VersionAnswer::Worse;
        let words = if is_worse { "doubt" } else { "words" };
        let text = units::change(change);
        svg.text("step", Anchor::Start, (MARGIN, y + 4.0), &growth.metric.label);
        svg.interval("interval", (low, y), (high, y));
        svg.dot(if is_worse { "dot s1" } else { "dot s0" }, (middle, y), &text, "");
        svg.text(words, Anchor::Start, (right + 20.0, y + 4.0), &text);
    }
    inline_styles(&svg.finish_alone(title, FONTS))
}
