//! Cumulative views of histograms: how a write spreads, percentiles and CDFs.

use itertools::{Itertools, izip};
use rumormill_results::{
    CensoredHistogram, Metric, Report, Statistic, Unit, metric,
    text::{capitalize, list},
    units,
};

use super::{
    Axis, Chart, Drawing, colors,
    lines::{Line, LineChart, Mark},
    scoreboard::entries,
    style::DASH_PATTERNS,
};
use crate::{distribution::shared_scale, format::row_name, layout::Overlay, scale::Scale};

/// The number of straight pieces in a curve.
const SEGMENTS: u32 = 120;
/// Curves that never differ by this fraction of the nodes are drawn as one.
const COINCIDENT_FRACTION: f64 = 0.02;
/// More curves get a legend instead of labels.
const MAX_LABELED_CURVES: usize = 2;
/// The percentile axis ends at 99.99%.
const NINES: f64 = 4.0;
/// The number of markers on each curve of a CDF.
const CDF_MARKERS: usize = 3;
/// The labels that fit below a CDF.
const MAX_CDF_TICKS: usize = 5;
/// A CDF omits the steps that are smaller than this fraction of both axes.
const CDF_RESOLUTION: f64 = 0.002;

fn positions() -> impl Iterator<Item = f64> {
    (0..=SEGMENTS).map(|step| f64::from(step) / f64::from(SEGMENTS))
}

/// The fraction of nodes that have a write, over time. Missing deliveries keep it below 100%.
pub(crate) fn spread<'a>(report: &Report) -> Drawing<'a> {
    let deliveries = report.histograms.iter().filter_map(|all| all.get(metric::DELIVERY));
    let scale =
        Scale::up_to(deliveries.map(|histogram| histogram.quantile(1.0)).max().unwrap_or(0) as f64 / 1e6);

    let mut curves: Vec<(Vec<String>, Line)> = Vec::new();
    for entry in entries(report) {
        let Some(histogram) = entry.histogram(metric::DELIVERY) else { continue };
        let expected = entry.row.samples.deliveries.max(histogram.count());
        let point = |seconds: f64| (seconds, histogram.count_at_most(seconds * 1e6) as f64 / expected as f64);
        let path: Vec<_> = positions().map(|position| point(scale.value(position))).collect();

        let missing = expected - histogram.count();
        let median = entry.row.metrics.or_zero(metric::DELIVERY);
        let ((x, y), label) = match missing {
            0 => ((median, 0.5), format!("half in {}", Unit::Seconds.show(median))),
            _ => (point(scale.value(1.0)), format!("{} missing", units::count(missing))),
        };
        let tooltip = format!("{}: {label}", entry.name);
        let mark =
            Mark { x: x.into(), y: y.into(), tooltip, label, has_ring: missing > 0, ..Mark::default() };
        let line = Line { path, ..Line::through(String::new(), entry.color, vec![mark]) };

        match curves.iter_mut().find(|(_, other)| coincide(&line, other)) {
            Some((names, other)) => {
                names.push(entry.name);
                *other = line;
            }
            None => curves.push((vec![entry.name], line)),
        }
    }

    let has_legend =
        curves.len() > MAX_LABELED_CURVES || curves.iter().any(|(_, line)| line.marks[0].has_ring);
    for (names, line) in curves.iter_mut().filter(|_| report.summary.rows.len() > 1) {
        *(if has_legend { &mut line.name } else { &mut line.marks[0].label }) = list(names);
    }

    let chart = Chart::new("spread", "How a write spreads", "share of nodes that have it");
    let x = Axis::new("time since the write", Unit::Seconds, scale);
    let y = Axis::new("", Unit::Fraction, Scale::Linear(0.0, 1.0));
    LineChart { chart, x, y, lines: curves.into_iter().map(|(_, line)| line).collect(), guides: Vec::new() }
        .drawing()
}

/// A curve with missing deliveries, which has a ring, always stands alone.
fn coincide(line: &Line, other: &Line) -> bool {
    let mut gaps = line.path.iter().zip(&other.path).map(|(own, others)| (own.1 - others.1).abs());
    gaps.all(|gap| gap < COINCIDENT_FRACTION) && !line.marks[0].has_ring && !other.marks[0].has_ring
}

/// A distribution on HdrHistogram's percentile axis.
pub(crate) fn percentiles<'a>(report: &Report, metric: Metric) -> Drawing<'a> {
    let nines = Scale::Nines(NINES);
    let mut histograms = Vec::new();
    let mut lines = Vec::new();
    for entry in entries(report) {
        let Some(histogram) = entry.samples(metric).map(CensoredHistogram::at_least) else { continue };
        // Stop at the highest percentile that the sample count supports.
        let last = 1.0 - 1.0 / histogram.count() as f64;
        let fractions =
            positions().map(|position| nines.value(position)).filter(|&fraction| fraction <= last);
        let path = fractions
            .map(|fraction| (fraction, histogram.quantile(fraction) as f64 / metric.histogram_scale()));

        let marks = Statistic::ALL.iter().filter_map(|&statistic| {
            let fraction = statistic.quantile().filter(|&fraction| fraction <= last)?;
            let value = entry.row.metrics.exact(metric.at(statistic))?;
            Some(Mark::new(&format!("{}, {}", entry.name, statistic.name()), fraction, metric, value.into()))
        });
        lines.push(Line {
            path: path.collect(),
            ..Line::through(entry.name.clone(), entry.color, marks.collect())
        });
        histograms.push(histogram);
    }

    let chart = Chart::new("percentiles", metric.description, "");
    let y = Axis::new("", metric.unit, shared_scale(metric, &Vec::from_iter(&histograms)));
    LineChart { chart, x: Axis::new("percentile", Unit::Fraction, nines), y, lines, guides: Vec::new() }
        .drawing()
}

/// The cumulative distribution of every row. Each has its own dashes and markers, which tell them apart in gray.
pub(super) fn cdf<'a>(report: &Report, metric: Metric) -> Drawing<'a> {
    let summary = &report.summary;
    let mut indexes = summary.shown_rows();
    // The steps of a load test are saved in the order of its search.
    indexes
        .sort_by_key(|&index| summary.rows[index].step.as_ref().map(|step| (step.test, step.rate.to_bits())));
    cdf_of(report, metric, &indexes, Chart::new("cdf", "", ""))
}

/// The cumulative distributions of an old and a new row.
pub(crate) fn overlay<'a>(report: &Report, Overlay { metric, rows, label }: &Overlay) -> Drawing<'a> {
    let mut chart = Chart::new("cdf", &capitalize(metric.bare_noun()), label);
    if rows.iter().any(|&row| report.histograms_of(row).and_then(|all| all.samples(*metric)).is_none()) {
        chart.captions.push("A curve is missing, because its result has no histograms.".to_owned());
    }
    cdf_of(report, *metric, rows, chart)
}

fn cdf_of<'a>(report: &Report, metric: Metric, indexes: &[usize], mut chart: Chart) -> Drawing<'a> {
    let summary = &report.summary;
    let parameters = summary.parameters();
    let rows = || indexes.iter().map(|&index| &summary.rows[index]);
    let names = rows().map(|row| row_name(summary, row, &parameters)).collect_vec();
    // The rows of a sweep share their variant's color in other charts.
    let keys = rows().zip(&names).map(|(row, name)| if summary.is_sweep() { name } else { &row.variant });
    let colors = colors(keys.map(String::as_str));

    let samples_of = |index: &usize| report.histograms_of(*index)?.samples(metric);
    let observed = indexes.iter().filter_map(|index| report.histograms_of(*index)?.get(metric)).collect_vec();
    let lowest = observed.iter().map(|histogram| histogram.quantile(0.0)).min().unwrap_or(0);
    let scale = match shared_scale(metric, &observed) {
        // Detection latencies all start near the suspicion timeout, and would crowd one end of the axis.
        Scale::Linear(_, high) => {
            Scale::Linear(0.95 * lowest as f64 / metric.histogram_scale(), high).rounded()
        }
        logarithmic => logarithmic,
    };

    let mut lines = Vec::new();
    let mut has_missing = false;
    for (index, (row, name, color, samples)) in
        izip!(rows(), names, colors, indexes.iter().map(samples_of)).enumerate()
    {
        let Some(samples) = samples else { continue };
        // The logs of earlier methods lack the censored samples, but their rows count them.
        let total = samples.counts().total().max(row.samples.of(metric).unwrap_or(0));
        has_missing |= total > samples.count();

        // The markers of different rows are staggered, so that curves which coincide all stay visible.
        let offset = (index as f64 + 0.5) / indexes.len() as f64;
        let marks = (0..CDF_MARKERS).map(|number| {
            let fraction = (number as f64 + offset) / CDF_MARKERS as f64;
            let x = samples.observed.quantile(fraction) as f64 / metric.histogram_scale();
            let y = fraction * samples.count() as f64 / total as f64;
            Mark { x: x.into(), y: y.into(), tooltip: name.clone(), ..Mark::default() }
        });
        lines.push(Line {
            path: steps(metric, samples, total, scale),
            style: DASH_PATTERNS[index % DASH_PATTERNS.len()],
            ..Line::through(name.clone(), color, marks.collect())
        });
    }

    let [quantity, events, missing] = match metric {
        metric::CONVERGENCE => [metric.description, "writes", "Unfinished writes"],
        metric::DETECTION => [metric.description, "crashes", "Undetected crashes"],
        metric::BANDWIDTH => ["Bandwidth sent per node", "node-seconds", "Missing samples"],
        _ => [metric.description, "samples", "Unfinished events"],
    };
    if has_missing {
        chart.captions.push(format!("{missing} keep a curve below 100%."));
    }
    let mut x = Axis::new(quantity, metric.unit, scale);
    // A column has no room for all labels, and an irregular choice of them would disguise the scale.
    if x.ticks.len() > MAX_CDF_TICKS {
        let is_decade = |tick: f64| (tick.log10() - tick.log10().round()).abs() < 1e-6;
        x.ticks = match scale {
            Scale::Log(..) => x.ticks.into_iter().filter(|&(tick, _)| is_decade(tick)).collect(),
            _ => x.ticks.into_iter().step_by(2).collect(),
        };
    }
    let y = Axis::new(&format!("Fraction of {events} (CDF)"), Unit::Fraction, Scale::Linear(0.0, 1.0));
    LineChart { chart, x, y, lines, guides: Vec::new() }.drawing()
}

/// The staircase of the observed samples, as a fraction of `total`, from one end of the axis to the other.
fn steps(metric: Metric, samples: &CensoredHistogram, total: u64, scale: Scale) -> Vec<(f64, f64)> {
    let mut corner = (scale.value(0.0), 0.0);
    let mut path = vec![corner];
    let mut count = 0;
    for (value, in_bucket) in samples.observed.entries() {
        let x = value as f64 / metric.histogram_scale();
        let before = count as f64 / total as f64;
        count += in_bucket;
        let after = count as f64 / total as f64;

        let distance = (scale.position(x) - scale.position(corner.0)).max(after - corner.1);
        if distance >= CDF_RESOLUTION || count == samples.count() {
            corner = (x, after);
            path.extend([(x, before), corner]);
        }
    }
    path.push((scale.value(1.0), corner.1));
    path
}
