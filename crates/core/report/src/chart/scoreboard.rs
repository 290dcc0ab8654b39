//! The scoreboard has a column per metric, in which each row has its value above a histogram or else a bar.

use rumormill_results::{
    Better, CensoredHistogram, Histogram, Histograms, Metric, Report, Row, Statistic, Summary, metric,
    units::{self, NO_VALUE, pluralize},
};
use rumormill_scenario::key;

use super::{
    Chart, Size, color, colors,
    svg::{Anchor, BOLD, Svg, text_width, truncate},
};
use crate::{
    answer::is_clear_winner,
    distribution::{bins, shared_scale},
    format::ratio,
    layout::{Cell, Ratios, with_warning_markers},
    link::{RowLink, row_links},
    scale::Scale,
};

const MIN_ROW_HEIGHT: f64 = 58.0;
/// The height of the text above a row's histogram.
const TEXT_HEIGHT: f64 = 34.0;
const BASELINE: f64 = 26.0;
const AXIS_HEIGHT: f64 = 20.0;
const BAR_HEIGHT: f64 = 18.0;
const BINS: usize = 40;
/// The approximate spacing of axis labels.
const TICK_SPACING: f64 = 64.0;
/// The width of a large value relative to other labels.
const LARGE: f64 = 1.5;

/// A row with what charts need to show it.
pub(crate) struct Entry<'a> {
    pub(crate) row: &'a Row,
    pub(crate) name: String,
    pub(crate) color: usize,
    histograms: Option<&'a Histograms>,
    link: Option<RowLink>,
}

impl<'a> Entry<'a> {
    pub(super) fn histogram(&self, metric: Metric) -> Option<&'a Histogram> {
        self.histograms?.get(metric)
    }

    pub(super) fn samples(&self, metric: Metric) -> Option<&'a CensoredHistogram> {
        self.histograms?.samples(metric)
    }
}

pub(crate) fn entries(report: &Report) -> Vec<Entry<'_>> {
    let summary = &report.summary;
    let parameters = summary.parameters();
    let colors = colors(summary.rows.iter().map(|row| row.variant.as_str()));
    let link = row_links(summary);
    let entries = summary.rows.iter().enumerate().map(|(index, row)| {
        let name =
            with_warning_markers(&summary.row_label(row, &parameters), &[row.name()], &summary.warnings);
        Entry { row, name, color: colors[index], histograms: report.histograms.get(index), link: link(row) }
    });
    entries.collect()
}

/// How the rows of a column are labeled.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowLabels {
    /// With a large value, next to a column that has the names.
    Values,
    /// With their names and values.
    Names,
    /// Only at the marker, for a single row whose card has the value.
    Marker,
}

fn row_height(report: &Report, size: Size) -> f64 {
    ((size.height - AXIS_HEIGHT) / report.summary.rows.len() as f64).max(MIN_ROW_HEIGHT)
}

/// The first column: each row's name, and its traffic relative to the baseline.
pub(crate) fn relative_column(report: &Report, size: Size) -> Chart {
    let entries = entries(report);
    let height = row_height(report, size);
    let ratios = Ratios::new(&report.summary);
    let largest = ratios.by_row.values().copied().fold(0.0, f64::max);

    let mut svg = Svg::new(size.width, height * entries.len() as f64 + AXIS_HEIGHT);
    for (index, entry) in entries.iter().enumerate() {
        let top = height * index as f64;
        let relative = ratios.by_row.get(&entry.row.name()).copied();
        draw_name(&mut svg, top, entry, "label", &relative.map(ratio).unwrap_or_default());
        if let Some(relative) = relative {
            draw_bar(&mut svg, top, entry, relative / largest);
        }
    }

    let title = format!("Relative {}", report.summary.ratio_metric.metric().bare_noun());
    match ratios.choice.map(|choice| format!("{choice} = 1")).or_else(|| baseline(&report.summary, &entries))
    {
        Some(baseline) => Chart { svg, ..Chart::new("relative", &title, &baseline) },
        None => Chart { svg, ..Chart::new("relative", "Variant", "") },
    }
}

/// Says what the summary's own ratios refer to. Variants are compared within each point of a sweep.
fn baseline(summary: &Summary, entries: &[Entry<'_>]) -> Option<String> {
    let baselines: Vec<_> = entries.iter().filter(|entry| entry.row.relative == Some(1.0)).collect();
    let first = baselines.first()?;
    let is_shared = summary.rows.iter().all(|row| row.point.agrees_with(&first.row.point));
    if is_shared || !summary.has_variants() {
        return Some(format!("{} = 1", first.name));
    }

    let place = match &summary.parameters()[..] {
        [only] if only.key == key::NODES.path => "cluster size",
        _ => "point of the sweep",
    };
    Some(format!("{} = 1 at each {place}", first.row.variant))
}

/// A metric's column, which grows taller than `size` if needed. A single row needs a histogram.
pub(crate) fn column(report: &Report, metric: Metric, labels: RowLabels, size: Size) -> Option<Chart> {
    let entries = entries(report);
    let histograms: Vec<_> = entries.iter().filter_map(|entry| entry.histogram(metric)).collect();
    if !report.summary.has(metric) || histograms.is_empty() && entries.len() == 1 {
        return None;
    }

    let tick_count = (size.width / TICK_SPACING) as usize;
    let scale = shared_scale(metric, &histograms).ending_on_tick(tick_count);
    let largest = entries.iter().map(|entry| entry.row.metrics.or_zero(metric)).fold(0.0, f64::max);
    let height = row_height(report, size);
    let bottom = height * entries.len() as f64;
    let mut svg = Svg::new(size.width, bottom + AXIS_HEIGHT);
    let ticks = scale.ticks(tick_count).into_iter();
    let ticks: Vec<_> =
        ticks.map(|tick| (scale.position(tick) * size.width, metric.unit.show_short(tick))).collect();

    for (index, entry) in entries.iter().enumerate() {
        let top = height * index as f64;
        let value = entry.row.metrics.exact(metric);
        if labels != RowLabels::Marker {
            draw_value(&mut svg, top, report, entry, metric, labels);
        }
        if histograms.is_empty() {
            draw_bar(&mut svg, top, entry, entry.row.metrics.or_zero(metric) / largest);
            continue;
        }

        let span = [top + if labels == RowLabels::Marker { 18.0 } else { TEXT_HEIGHT }, top + height];
        ticks.iter().for_each(|&(x, _)| svg.line("grid", (x, span[0]), (x, span[1])));
        draw_histogram(&mut svg, span, entry, metric, scale);
        if let Some(x) = value.map(|value| scale.position(value) * size.width) {
            svg.line("marker", (x, span[0] - 3.0), (x, span[1] + 3.0));
            if labels == RowLabels::Marker {
                svg.text("tick", Anchor::Middle, (x, span[0] - 7.0), metric.statistic_noun());
            }
        }
    }

    let mut chart = Chart::of(metric.base_name, metric, &report.summary);
    if !histograms.is_empty() {
        svg.axis(ticks, (bottom, bottom));
        chart.subtitle += scale.note();
        chart.captions.extend(match labels {
            RowLabels::Values => Some(format!("The vertical line is the {}.", metric.statistic_noun())),
            RowLabels::Names => Some("A vertical line marks each row's figure.".to_owned()),
            RowLabels::Marker => None,
        });
    }

    let samples: u64 = entries.iter().filter_map(|entry| entry.row.samples.of(metric)).sum();
    let drawn: u64 = histograms.iter().map(|histogram| histogram.count()).sum();
    if metric.is_latency() && (1..samples).contains(&drawn) {
        chart.captions.push(missing_caption(&entries, metric, samples - drawn));
    }
    Some(Chart { svg, ..chart })
}

/// Says how many samples the histograms lack.
fn missing_caption(entries: &[Entry<'_>], metric: Metric, count: u64) -> String {
    let (reason, singular, plural) = match metric.base() {
        metric::DETECTION => ("undetected", "crash", "crashes"),
        _ => ("unfinished", "write", "writes"),
    };
    let invalid = if entries.iter().all(|entry| entry.row.status.is_valid()) { "" } else { " or invalid" };
    pluralize(
        count,
        &format!("{reason}{invalid} {singular} isn't shown."),
        &format!("{reason}{invalid} {plural} aren't shown."),
    )
}

/// Writes a row's name on the left, and `value` on the right.
fn draw_name(svg: &mut Svg, top: f64, entry: &Entry<'_>, class: &str, value: &str) {
    let room = (svg.width() - 22.0) / BOLD - text_width(value);
    svg.rect(&format!("fill {}", color(entry.color)), (0.0, top + BASELINE - 9.0), (9.0, 9.0), &entry.name);
    svg.link(entry.link.as_ref(), true, |svg| {
        svg.text("label", Anchor::Start, (16.0, top + BASELINE), &truncate(&entry.name, room));
    });
    svg.text(class, Anchor::End, (svg.width(), top + BASELINE), value);
}

fn draw_value(
    svg: &mut Svg,
    top: f64,
    report: &Report,
    entry: &Entry<'_>,
    metric: Metric,
    labels: RowLabels,
) {
    let summary = &report.summary;
    let cell = Cell::of(summary, entry.row, metric).unwrap_or_else(|| NO_VALUE.to_owned().into());
    let (tone, text) =
        if cell.tone.is_some() { (" bad", format!("✗ {}", cell.text)) } else { ("", cell.text) };
    if labels == RowLabels::Names {
        return draw_name(svg, top, entry, &format!("label{tone}"), &text);
    }

    let y = top + BASELINE;
    let end = text_width(&text) * LARGE + 3.0;
    svg.text_with_suffix(&format!("value{tone}"), y, [&text, &cell.spread]);

    let right = svg.width();
    if metric.better == Better::Lower && is_clear_winner(summary, entry.row, metric) {
        // The winner's histogram or bar leaves room on the right.
        let y = top + TEXT_HEIGHT + 17.0;
        svg.rect("badge good", (right - 60.0, y - 13.5), (60.0, 19.0), "");
        svg.text(
            "hint good",
            Anchor::Middle,
            (right - 30.0, y),
            if metric.is_latency() { "fastest" } else { "lowest" },
        );
    }
    if let Some(tail) = entry.row.metrics.get(metric.at(Statistic::P99)).filter(|_| metric == metric.base()) {
        let aside = format!("p99 {}", tail.show(metric.unit));
        if end + 0.9 * text_width(&(cell.spread + &aside)) < right {
            svg.text("tick", Anchor::End, (right, y), &aside);
        }
    }
}

fn draw_bar(svg: &mut Svg, top: f64, entry: &Entry<'_>, fraction: f64) {
    if fraction > 0.0 {
        let size = ((fraction * svg.width()).max(1.5), BAR_HEIGHT);
        svg.rect(&format!("fill {}", color(entry.color)), (0.0, top + TEXT_HEIGHT + 4.0), size, &entry.name);
    }
}

fn draw_histogram(svg: &mut Svg, [top, base]: [f64; 2], entry: &Entry<'_>, metric: Metric, scale: Scale) {
    svg.line("grid", (0.0, base), (svg.width(), base));
    let Some(histogram) = entry.histogram(metric) else { return };
    let bins = bins(metric, histogram, scale, BINS);
    let tallest = bins.iter().copied().fold(1, u64::max) as f64;
    let step = svg.width() / BINS as f64;
    let class = format!("fill {}", color(entry.color));

    for (index, samples) in bins.into_iter().enumerate().filter(|(_, samples)| *samples > 0) {
        let height = ((base - top) * samples as f64 / tallest).max(1.5);
        let [from, to] =
            [index, index + 1].map(|edge| metric.unit.show(scale.value(edge as f64 / BINS as f64)));
        let tooltip = format!("{}: {} samples from {from} to {to}", entry.name, units::count(samples));
        svg.rect(&class, (step * index as f64 + 0.6, base - height), (step - 1.2, height), &tooltip);
    }
}
