//! The charts beside the main metrics of a run. Each value has its label, so they need no axes and no legends.

use rumormill_metrics::{Record, RunResult, Span, VariantResult};
use rumormill_protocol::units;

use super::{
    colour,
    rows::{BOLD, truncate_name},
    scale::Scale,
    svg::{Anchor, Svg, text_width},
};
use crate::{
    answers::{Answer, Shown},
    chart_bar::Bar,
    story::duration,
};

/// Width of the chart of an answer.
pub(super) const WIDTH: f64 = 420.0;

/// Distance of two bars.
const ROW_HEIGHT: f64 = 24.0;
const BAR_HEIGHT: f64 = 14.0;
/// Names leave at least this width for the bars.
const BARS_WIDTH_MIN: f64 = 80.0;

/// The chart of an answer. `None` if it would contain only the main value.
pub(crate) fn answer(answer: &Answer, result: &RunResult, records: &[Record]) -> Option<Svg> {
    match (&answer.shown, &result.variants[..], records) {
        (Shown::Bars(all), ..) => Some(bars(WIDTH, all)),
        (Shown::Traffic, [variant], [record]) => Some(traffic(&record.spans, variant)),
        _ => None,
    }
}

/// Horizontal bars with names and values.
pub(super) fn bars(width: f64, bars: &[Bar]) -> Svg {
    let mut svg = Svg::new(width, ROW_HEIGHT * bars.len() as f64);
    let widest = |text: fn(&Bar) -> &str| bars.iter().map(|bar| text_width(text(bar))).fold(0.0, f64::max);
    let value_width = widest(|bar| &bar.text) * BOLD + GAP;
    let name_width = (widest(|bar| &bar.name) + GAP).min(width - value_width - BARS_WIDTH_MIN);
    let largest = bars.iter().map(|bar| bar.value).fold(f64::MIN_POSITIVE, f64::max);
    for (index, bar) in bars.iter().enumerate() {
        let top = ROW_HEIGHT * index as f64;
        let length = ((width - name_width - value_width) * bar.value / largest).max(1.0);
        let class = match bar.colour {
            Some(index) => format!("fill {}", colour(index)),
            None if bar.is_main => "bar main".to_owned(),
            None => "bar".to_owned(),
        };
        svg.text("step", Anchor::Start, (0.0, top + 16.0), &truncate_name(&bar.name, name_width - GAP));
        svg.rect(
            &class,
            (name_width, top + 5.0),
            (length, BAR_HEIGHT),
            &format!("{}: {}", bar.name, bar.text),
        );
        svg.text("value", Anchor::Start, (name_width + length + 7.0, top + 16.0), &bar.text);
    }
    svg
}

/// Height of the plot of [`traffic`], without its labels.
const PLOT_HEIGHT: f64 = 56.0;
/// Maximum number of points, so that the highest one is the same at each width.
const TRAFFIC_POINTS_MAX: usize = 120;
const TOP_LABEL_HEIGHT: f64 = 18.0;
const BOTTOM_LABEL_HEIGHT: f64 = 18.0;
/// Least distance of two labels.
const GAP: f64 = 10.0;

/// The traffic per node over time, with the faults and the end of the measured phase.
fn traffic(spans: &[Span], variant: &VariantResult) -> Svg {
    let faults = &variant.faults;
    let spans = downsample(spans, TRAFFIC_POINTS_MAX);
    let rate = |span: &Span| span.wire_bytes_per_second / span.nodes_up.max(1) as f64;
    let end = spans.last().map_or(1.0, |span| span.time_seconds);
    let highest = spans.iter().max_by(|a, b| rate(a).total_cmp(&rate(b)));
    let x = Scale::Linear(0.0, end);
    let y = Scale::up_to(highest.map_or(0.0, rate));
    let base = TOP_LABEL_HEIGHT + PLOT_HEIGHT;
    let mut svg = Svg::new(WIDTH, base + BOTTOM_LABEL_HEIGHT);
    for fault in faults.iter().take(FAULTS_MAX) {
        let from = x.position(seconds(fault.at_us)) * WIDTH;
        let to = fault.until_us.map_or(0.0, |until_us| x.position(seconds(until_us)) * WIDTH);
        svg.rect(
            "fault-time",
            (from, TOP_LABEL_HEIGHT),
            ((to - from).max(1.5), PLOT_HEIGHT),
            fault.kind.name(),
        );
    }
    let points: Vec<_> = spans
        .iter()
        .map(|span| (x.position(span.time_seconds) * WIDTH, base - y.position(rate(span)) * PLOT_HEIGHT))
        .collect();
    let floor: Vec<_> = points.iter().map(|&(x, _)| (x, base)).collect();
    svg.area("bar", &points, &floor, "bytes per node and second over time");
    svg.path("course", &points);
    svg.line("axis", (0.0, base), (WIDTH, base));
    if let Some(highest) = highest {
        let at = x.position(highest.time_seconds) * WIDTH;
        let peak = format!("at most {}", units::bytes_per_second(rate(highest)));
        svg.text("value", Anchor::Middle, (at, TOP_LABEL_HEIGHT - 5.0), &peak);
    }
    let mut free_from_x = 0.0;
    if let Some(fault) = faults.first() {
        let at = x.position(seconds(fault.at_us)) * WIDTH;
        let kind = fault.kind.name().replace('_', " ");
        svg.text("step", Anchor::Start, (at, base + 14.0), &kind);
        free_from_x = at + text_width(&kind) + GAP;
    }
    let last = units::seconds(end);
    svg.text("step", Anchor::End, (WIDTH, base + 14.0), &last);
    // After the measured phase, the run waits until all nodes have recovered.
    let at = x.position(variant.measured_seconds) * WIDTH;
    let label = format!("{}, then recovery", duration(variant.measured_seconds));
    if at >= free_from_x && at + text_width(&label) + GAP <= WIDTH - text_width(&last) {
        svg.line("axis", (at, TOP_LABEL_HEIGHT), (at, base));
        svg.text("step", Anchor::Start, (at, base + 14.0), &label);
    }
    svg
}

/// Maximum number of marked faults.
const FAULTS_MAX: usize = 200;

/// Merges neighbouring spans into at most `count_max` spans. Rates become means, the lag becomes the maximum, and
/// other values are those at the end.
pub(super) fn downsample(spans: &[Span], count_max: usize) -> Vec<Span> {
    let chunk_size = spans.len().div_ceil(count_max.max(2)).max(1);
    let mut start_seconds = spans.first().map_or(0.0, |span| span.run_seconds);
    spans
        .chunks(chunk_size)
        .filter_map(|chunk| {
            let mut merged = chunk.last()?.clone();
            let chunk_seconds = merged.run_seconds - start_seconds;
            if chunk.len() > 1 && chunk_seconds > 0.0 {
                merged.wire_bytes_per_second = 0.0;
                merged.by_cause_bytes_per_second.clear();
                merged.lag_p99_us = chunk.iter().map(|span| span.lag_p99_us).max()?;
                merged.convergence_p99_us = chunk.iter().map(|span| span.convergence_p99_us).max()?;
                for span in chunk {
                    let share = (span.run_seconds - start_seconds) / chunk_seconds;
                    start_seconds = span.run_seconds;
                    merged.wire_bytes_per_second += span.wire_bytes_per_second * share;
                    for (cause, rate) in &span.by_cause_bytes_per_second {
                        match merged.by_cause_bytes_per_second.iter_mut().find(|(name, _)| name == cause) {
                            Some((_, sum)) => *sum += rate * share,
                            None => merged.by_cause_bytes_per_second.push((cause.clone(), rate * share)),
                        }
                    }
                }
            }
            start_seconds = merged.run_seconds;
            Some(merged)
        })
        .collect()
}

/// A time of a fault in seconds. Times before the measured phase become 0.
fn seconds(time_us: i64) -> f64 {
    time_us.max(0) as f64 / 1e6
}
