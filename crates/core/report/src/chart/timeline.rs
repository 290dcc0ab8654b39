//! Time series charts with phases and faults marked.

use rumormill_metrics::{FaultReport, RawData, SeriesInterval, VariantResult, categories};

use super::{
    Chart, POINTS_MAX, PlottedVariant, Size, VARIANTS_MAX,
    bytes::{CATEGORY_COLORS, OTHERS, category_color, category_legend},
    color, drawn_variants,
    frame::{Axis, Frame, bytes, count, percent, seconds, time},
    legend,
    scale::Scale,
    svg::{Anchor, text_width},
    variant_colors,
};

/// Reliability is only plotted if it drops below this value.
const OUTAGE_RELIABILITY: f64 = 0.999;
/// The maximum number of marked faults.
const MARKS_MAX: usize = 200;
/// The max/min ratio at which a latency or bandwidth axis becomes logarithmic.
const LOG_SCALE_RATIO: f64 = 30.0;

/// A variant with its time series.
type TimelineSeries<'a> = PlottedVariant<'a, &'a [SeriesInterval]>;

fn all_series<'a>(variants: &'a [VariantResult], raw_data: &'a [RawData]) -> Vec<TimelineSeries<'a>> {
    drawn_variants(variants, raw_data, |_, raw_data| {
        if raw_data.time_series.len() > 1 { Some(&raw_data.time_series[..]) } else { None }
    })
}

/// A chart of one value over time.
struct Panel {
    title: &'static str,
    caption: &'static str,
    name: &'static str,
    /// Extracts `(seconds into the measured phase, value)` points. Empty if the panel doesn't apply to the
    /// variant.
    points: fn(&TimelineSeries<'_>) -> Vec<(f64, f64)>,
    label: fn(f64) -> String,
    /// Creates the scale from the smallest value above 0 and the largest value.
    scale: fn(f64, f64) -> Scale,
}

const PANELS: [Panel; 6] = [
    Panel {
        title: "Convergence over time",
        caption: "Time until all nodes have a write, 99th percentile of the writes that reach their \
            last node in each second.",
        name: "convergence, p99",
        points: |(.., intervals)| {
            let intervals = downsample(intervals, POINTS_MAX);
            intervals
                .iter()
                .filter_map(|interval| {
                    Some((interval.time_seconds, interval.convergence_p99_us? as f64 / 1e6))
                })
                .collect()
        },
        label: time,
        scale: |smallest, largest| Scale::fitting(smallest, largest, LOG_SCALE_RATIO),
    },
    Panel {
        title: "Wire bytes over time",
        caption: "Sent per live node and second. Shaded: the measured phase. Numbers: faults, listed below.",
        name: "bytes per node per second",
        points: |series| {
            sample_points(series, |interval| interval.wire_bytes_per_second / interval.nodes_up.max(1) as f64)
        },
        label: bytes,
        scale: |smallest, largest| Scale::fitting(smallest, largest, LOG_SCALE_RATIO),
    },
    Panel {
        title: "Live nodes over time",
        caption: "Nodes that are up. The axis may not begin at 0.",
        name: "nodes",
        points: |series| sample_points(series, |interval| interval.nodes_up as f64),
        label: count,
        scale: Scale::around,
    },
    Panel {
        title: "Known members over time",
        caption: "Pairs of a live node and a member that it considers alive, divided by the square of \
            the live nodes. 100% means that all nodes know all. Dead members that are still considered \
            alive add to it. The axis may not begin at 0.",
        name: "known pairs",
        points: |series| {
            sample_points(series, |interval| {
                interval.live_member_entries as f64 / (interval.nodes_up.max(1) as f64).powi(2)
            })
        },
        label: percent,
        scale: Scale::around,
    },
    Panel {
        title: "Scheduler lag over time",
        caption: "How late nodes woke up, 99th percentile. All measured times include this delay.",
        name: "lag, p99",
        points: |series| sample_points(series, |interval| interval.lag_p99_us as f64 / 1e6),
        label: time,
        scale: |_, largest| Scale::up_to(largest),
    },
    Panel {
        title: "Reliability over time",
        caption: "Mean share of the live nodes that a write reached, by the time at which the write was due. \
                  Variants whose writes always reached nearly all nodes are left out.",
        name: "reached nodes",
        points: reliability,
        label: percent,
        scale: |_, _| Scale::up_to(1.0),
    },
];

fn sample_points((.., intervals): &TimelineSeries<'_>, value: fn(&SeriesInterval) -> f64) -> Vec<(f64, f64)> {
    downsample(intervals, POINTS_MAX)
        .iter()
        .map(|interval| (interval.time_seconds, value(interval)))
        .collect()
}

/// The fraction of live nodes that writes reached. Empty unless there was an outage.
fn reliability((_, variant, _): &TimelineSeries<'_>) -> Vec<(f64, f64)> {
    if !variant.convergence.min_reliability.is_some_and(|lowest| lowest < OUTAGE_RELIABILITY) {
        return Vec::new();
    }
    variant.convergence.over_time.iter().map(|part| (part.from_us as f64 / 1e6, part.reliability)).collect()
}

/// Plots all variants over time, omitting charts that are empty or flat.
pub(crate) fn timelines(variants: &[VariantResult], raw_data: &[RawData]) -> Vec<Chart> {
    let all_series = all_series(variants, raw_data);
    PANELS.iter().filter_map(|panel| over_time(panel, variants, &all_series)).collect()
}

fn over_time(panel: &Panel, variants: &[VariantResult], all_series: &[TimelineSeries<'_>]) -> Option<Chart> {
    let lines: Vec<_> = all_series.iter().map(panel.points).collect();
    if lines.iter().all(|line| line.iter().all(|(_, value)| *value == line[0].1)) {
        return None;
    }

    let values = lines.iter().flatten().map(|(_, value)| *value).filter(|&value| value > 0.0);
    let smallest = values.clone().reduce(f64::min)?;
    let scale = (panel.scale)(smallest, values.fold(0.0, f64::max));
    let mut frame = time_frame(&Axis { scale, label: panel.label, name: panel.name }, all_series);
    for (series, line) in all_series.iter().zip(lines) {
        frame.path(&format!("line {}", color(variant_colors(variants)[series.0])), line);
    }

    Some(Chart {
        kind: "timeline",
        title: panel.title.to_owned(),
        captions: vec![panel.caption.to_owned()],
        legend: legend(variants, all_series),
        svg: frame.svg,
    })
}

/// The bytes of each variant by category, as stacked areas.
pub(crate) fn categories_over_time(variants: &[VariantResult], raw_data: &[RawData]) -> Vec<Chart> {
    let categories: Vec<_> = categories(&variants[..variants.len().min(VARIANTS_MAX)])
        .into_iter()
        .take(CATEGORY_COLORS - 1)
        .collect();
    all_series(variants, raw_data).iter().map(|series| stacked_chart(series, &categories)).collect()
}

fn stacked_chart(series: &TimelineSeries<'_>, categories: &[String]) -> Chart {
    let intervals = downsample(series.2, POINTS_MAX / 2);

    // The upper edge of each layer over time, from the bottom.
    let mut edges = vec![vec![0.0; intervals.len()]];
    for category in categories.iter().map(Some).chain([None]) {
        let mut edge = edges.last().cloned().unwrap_or_default();
        for (interval, height) in intervals.iter().zip(&mut edge) {
            let bytes = interval.bytes_per_second_by_category.iter().filter(|(name, _)| match category {
                Some(category) => name == category,
                None => !categories.contains(name),
            });
            let bytes: f64 = bytes.map(|(_, bytes)| bytes.max(0.0)).sum();
            *height += bytes.max(0.0) / interval.nodes_up.max(1) as f64;
        }
        edges.push(edge);
    }

    let largest = edges.last().into_iter().flatten().copied().fold(0.0, f64::max);
    let y = Axis { scale: Scale::up_to(largest), label: bytes, name: "bytes per node per second" };
    let mut frame = time_frame(&y, std::slice::from_ref(series));
    for (layer, pair) in edges.windows(2).enumerate() {
        let bottom = edge_points(&frame, intervals.iter().map(|interval| interval.time_seconds), &pair[0]);
        let top = edge_points(&frame, intervals.iter().map(|interval| interval.time_seconds), &pair[1]);
        let title = categories.get(layer).map_or(OTHERS, String::as_str);
        if pair[1] != pair[0] {
            frame.svg.area(&format!("fill {}", category_color(layer)), &top, &bottom, title);
        }
    }

    Chart {
        kind: "causes-over-time",
        title: format!("{}: bytes by category over time", series.1.name),
        captions: vec!["Sent per live node and second, stacked.".to_owned()],
        legend: category_legend(categories),
        svg: frame.svg,
    }
}

/// Creates a frame spanning all series. Phases and faults come from the first, since all variants share them.
fn time_frame(y: &Axis<'_>, all_series: &[TimelineSeries<'_>]) -> Frame {
    let times = all_series.iter().flat_map(|series| series.2.iter().map(|interval| interval.time_seconds));
    let first = times.clone().fold(f64::INFINITY, f64::min);
    let last = times.fold(f64::NEG_INFINITY, f64::max);
    let scale = Scale::Linear(first, if last > first { last } else { first + 1.0 });
    let x = Axis { scale, label: seconds, name: "time since the measured phase began" };
    let mut frame = Frame::new(&x, y, Size::SMALL);
    if let Some(series) = all_series.first() {
        phases(&mut frame, series, first, last);
        faults(&mut frame, &series.1.faults, last);
    }
    frame
}

fn phases(frame: &mut Frame, series: &TimelineSeries<'_>, first: f64, last: f64) {
    let top = frame.top();
    let bottom = frame.bottom();
    let measured = series.1.measured_seconds;
    if measured > 0.0 {
        let from = frame.x(0.0);
        let to = frame.x(measured.min(last));
        frame.svg.rect("phase", (from, top), (to - from, bottom - top), "the measured phase");
    }

    // The last sample of a phase marks its end. The warm-up and the measured phase have exact ends.
    let mut ends: Vec<(&str, f64)> = Vec::new();
    for interval in series.2 {
        match ends.last_mut() {
            Some((name, end)) if *name == interval.phase => *end = interval.time_seconds,
            _ => ends.push((&interval.phase, interval.time_seconds)),
        }
    }

    let mut start_seconds = first;
    for (name, end) in ends {
        let end = match name {
            "warm-up" => 0.0,
            "measure" => measured,
            _ => end,
        };
        let from = frame.x(start_seconds);
        let to = frame.x(end);
        if to - from > text_width(name) + 6.0 {
            frame.svg.text("phase-name", Anchor::Middle, (f64::midpoint(from, to), bottom - 5.0), name);
        }
        start_seconds = end;
    }
}

/// Marks the faults by their start and duration, and numbers them if there is enough room.
fn faults(frame: &mut Frame, faults: &[FaultReport], last: f64) {
    let top = frame.top();
    let bottom = frame.bottom();

    // Faults that begin at about the same time have a common label.
    let mut labels: Vec<(f64, usize, usize)> = Vec::new();
    for (index, fault) in (1..).zip(faults.iter().take(MARKS_MAX)) {
        let start_seconds = fault.at_us.max(0) as f64 / 1e6;
        let from = frame.x(start_seconds);
        if let Some(until) = fault.until_us {
            let to = frame.x((until as f64 / 1e6).clamp(start_seconds, start_seconds.max(last)));
            frame.svg.rect("fault-time", (from, top), (to - from, bottom - top), fault.kind.name());
        }
        frame.svg.line("fault", (from, top), (from, bottom));
        match labels.last_mut() {
            Some((at, _, end)) if from - *at < text_width("00") => *end = index,
            _ => labels.push((from, index, index)),
        }
    }

    let mut free_from_x = f64::NEG_INFINITY;
    for (at, first, end) in labels {
        let label = if first == end { first.to_string() } else { format!("{first}–{end}") };
        if at - text_width(&label) / 2.0 > free_from_x {
            frame.svg.text("fault-number", Anchor::Middle, (at, top - 4.0), &label);
            free_from_x = at + text_width(&label) / 2.0 + 4.0;
        }
    }
}

/// The points of the edge between two stacked areas.
fn edge_points(frame: &Frame, times: impl Iterator<Item = f64>, values: &[f64]) -> Vec<(f64, f64)> {
    times.zip(values).map(|(time, &value)| frame.to_pixels((time, value))).collect()
}

/// Merges adjacent intervals into at most `count_max`. Rates are averaged, p99 values take the maximum, and
/// everything else takes the last value.
fn downsample(intervals: &[SeriesInterval], count_max: usize) -> Vec<SeriesInterval> {
    let chunk_size = intervals.len().div_ceil(count_max.max(2)).max(1);
    let mut start_seconds = intervals.first().map_or(0.0, |interval| interval.run_seconds);

    intervals
        .chunks(chunk_size)
        .filter_map(|chunk| {
            let mut merged = chunk.last()?.clone();
            let chunk_seconds = merged.run_seconds - start_seconds;
            if chunk.len() > 1 && chunk_seconds > 0.0 {
                merged.wire_bytes_per_second = 0.0;
                merged.bytes_per_second_by_category.clear();
                merged.lag_p99_us = chunk.iter().map(|interval| interval.lag_p99_us).max()?;
                merged.convergence_p99_us = chunk.iter().map(|interval| interval.convergence_p99_us).max()?;

                for interval in chunk {
                    let fraction = (interval.run_seconds - start_seconds) / chunk_seconds;
                    start_seconds = interval.run_seconds;
                    merged.wire_bytes_per_second += interval.wire_bytes_per_second * fraction;
                    for (category, rate) in &interval.bytes_per_second_by_category {
                        match merged
                            .bytes_per_second_by_category
                            .iter_mut()
                            .find(|(name, _)| name == category)
                        {
                            Some((_, sum)) => *sum += rate * fraction,
                            None => {
                                merged.bytes_per_second_by_category.push((category.clone(), rate * fraction));
                            }
                        }
                    }
                }
            }

            start_seconds = merged.run_seconds;
            Some(merged)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_spans_have_the_same_total_bytes() {
        let interval = |second: u32| SeriesInterval {
            time_seconds: f64::from(second),
            run_seconds: f64::from(second),
            wire_bytes_per_second: f64::from(second % 7),
            bytes_per_second_by_category: vec![("probe".to_owned(), f64::from(second % 7))],
            ..SeriesInterval::default()
        };
        let intervals: Vec<_> = (1..=1_000).map(interval).collect();
        let total = |intervals: &[SeriesInterval]| {
            let mut began = 1.0;
            let mut sum = 0.0;
            for interval in intervals {
                sum += (interval.run_seconds - began) * interval.wire_bytes_per_second;
                began = interval.run_seconds;
                let categories: f64 =
                    interval.bytes_per_second_by_category.iter().map(|(_, rate)| rate).sum();
                assert!((categories - interval.wire_bytes_per_second).abs() < 1e-9);
            }
            sum
        };

        let thin = downsample(&intervals, 100);
        assert_eq!(thin.len(), 100);
        assert!((total(&thin) - total(&intervals)).abs() < 1e-6 * total(&intervals));
        assert_eq!(downsample(&intervals[..50], 100), intervals[..50]);
    }
}
