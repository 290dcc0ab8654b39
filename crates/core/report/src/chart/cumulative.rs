//! Cumulative views of histograms: how a write spreads, and percentiles.

use rumormill_results::{Metric, Report, Statistic, Unit, metric, text::list, units};

use super::{
    Axis, Chart, Drawing,
    lines::{Line, LineChart, Mark},
    scoreboard::entries,
};
use crate::{distribution::shared_scale, scale::Scale};

/// The number of straight pieces in a curve.
const SEGMENTS: u32 = 120;
/// Curves that never differ by this fraction of the nodes are drawn as one.
const COINCIDENT_FRACTION: f64 = 0.02;
/// More curves get a legend instead of labels.
const MAX_LABELED_CURVES: usize = 2;
/// The percentile axis ends at 99.99%.
const NINES: f64 = 4.0;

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
        let Some(histogram) = entry.histogram(metric) else { continue };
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
    let y = Axis::new("", metric.unit, shared_scale(metric, &histograms));
    LineChart { chart, x: Axis::new("percentile", Unit::Fraction, nines), y, lines, guides: Vec::new() }
        .drawing()
}
