//! Labeled horizontal bar charts, which become dot plots if they need a log scale.

use super::{
    Size, TICKS, color,
    scale::Scale,
    svg::{Anchor, Svg, text_width},
};

/// Height of a bar with the text above it.
pub(super) const ROW_HEIGHT: f64 = 42.0;
pub(super) const BAR_HEIGHT: f64 = 14.0;
/// Space for the axis labels.
const AXIS_HEIGHT: f64 = 22.0;
/// At this max/min ratio, the shortest bar would be about a pixel long.
const LOG_SCALE_RATIO: f64 = 250.0;
/// A log scale starts this factor below the smallest value.
const LOG_SCALE_MARGIN: f64 = 3.0;
/// Length of the arrow that marks a lower bound.
const ARROW_LENGTH: f64 = 14.0;

/// A bar, with its values in the unit of the axis.
pub(super) struct Row {
    /// The palette index.
    pub(super) color: usize,
    pub(super) name: String,
    pub(super) text: String,
    pub(super) value: f64,
    /// The lower end of its error bar.
    pub(super) low: f64,
    /// The upper end of its error bar.
    pub(super) high: f64,
    /// Whether the value is a lower bound, which is marked with an arrow.
    pub(super) is_lower_bound: bool,
}

/// Draws bars from zero. If small bars would vanish, it draws dots on a log scale instead, where lengths would
/// mislead. Returns the chart and a title suffix naming the scale, or `None` if all values are 0.
pub(super) fn rows(
    rows: &[Row],
    thresholds: &[f64],
    label: fn(f64) -> String,
    size: Size,
) -> Option<(Svg, &'static str)> {
    let value_min = rows
        .iter()
        .map(|row| row.value)
        .chain(thresholds.iter().copied())
        .filter(|&value| value > 0.0)
        .reduce(f64::min)?;
    let value_max = rows
        .iter()
        .map(|row| row.high.min(2.0 * row.value))
        .chain(thresholds.iter().copied())
        .fold(0.0, f64::max);

    let logarithmic =
        Scale::logarithmic(value_min / LOG_SCALE_MARGIN, value_max, LOG_SCALE_MARGIN * LOG_SCALE_RATIO);
    let scale = logarithmic.unwrap_or_else(|| Scale::up_to(value_max));
    let x = |value: f64| scale.position(value) * (size.width - ARROW_LENGTH);

    let height = ((size.height - AXIS_HEIGHT) / rows.len() as f64).max(ROW_HEIGHT);
    let thickness = BAR_HEIGHT + 0.6 * (height - ROW_HEIGHT);
    let bottom = height * rows.len() as f64;
    let mut svg = Svg::new(size.width, bottom + AXIS_HEIGHT);
    svg.axis(scale.ticks(TICKS).into_iter().map(|tick| (x(tick), label(tick))), (0.0, bottom));

    for (line, row) in rows.iter().enumerate() {
        let top = height * line as f64;
        let end = x(row.value).max(1.0);
        let middle = top + 20.0 + thickness / 2.0;
        draw_labels(&mut svg, top, &row.name, &row.text);
        let title = format!("{}: {}", row.name, row.text);
        if logarithmic.is_some() {
            svg.line("axis", (0.0, middle), (size.width, middle));
            svg.circle(&format!("fill {}", color(row.color)), (end, middle), BAR_HEIGHT / 2.0);
        } else {
            svg.rect(&format!("fill {}", color(row.color)), (0.0, top + 20.0), (end, thickness), &title);
        }

        let low = x(row.low);
        let high = x(row.high);
        if low < high {
            svg.interval("interval", (low, middle), (high, middle));
        }
        for &threshold in thresholds {
            svg.line("limit", (x(threshold), top + 18.0), (x(threshold), top + height));
        }
        if row.is_lower_bound {
            svg.arrow("interval", (end, middle), (end + ARROW_LENGTH, middle));
        }
    }

    Some((svg, if logarithmic.is_some() { ", log scale" } else { "" }))
}

/// Width of bold letters relative to other labels.
pub(super) const BOLD: f64 = 1.25;

/// A name on the left, and a metric on the right.
pub(super) fn draw_labels(svg: &mut Svg, top: f64, name: &str, metric: &str) {
    let room = (svg.width() - 12.0) / BOLD - text_width(metric);
    svg.text("label", Anchor::Start, (0.0, top + 14.0), &truncate_name(name, room));
    svg.text("label", Anchor::End, (svg.width(), top + 14.0), metric);
}

/// Shortens a name that is too long.
pub(super) fn truncate_name(name: &str, room: f64) -> String {
    if text_width(name) <= room {
        return name.to_owned();
    }
    let fits = (room / text_width("m")) as usize;
    name.chars().take(fits.saturating_sub(1)).chain(['…']).collect()
}
