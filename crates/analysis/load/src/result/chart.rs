//! The charts of a load test: latency and bandwidth over the rate of writes.

use rumormill_report::chart::{
    Chart, Scale, VARIANTS_MAX, arrange, colour,
    frame::{self, Axis, Frame},
};

use super::{LoadResult, LoadStep, StepTime, VariantLoad, rate};

/// Rates and bandwidths get a logarithmic axis if they differ at least by this factor.
const LOG_SCALE_RATIO: f64 = 200.0;

/// Both charts as one SVG file. `None` if no step has finished.
pub(super) fn load_chart(result: &LoadResult) -> Option<String> {
    let charts = load_charts(result);
    let heading = format!("Load test: {}", result.conditions());
    let legend = legend(result);
    (!charts.is_empty()).then(|| arrange(&heading, "", &legend, false, &[charts]))
}

/// The chart of latency, and that of bandwidth. Empty if no step has finished.
pub(super) fn load_charts(result: &LoadResult) -> Vec<Chart> {
    latency(result).into_iter().chain(bandwidth(result)).collect()
}

fn latency(result: &LoadResult) -> Option<Chart> {
    let delivered = Extent::from_steps(result, |step| Some(step.delivered_per_second))?;
    let fastest = Extent::from_steps(result, |step| step.convergence_p50.map(seconds))?.smallest;
    let slowest = Extent::from_steps(result, |step| step.convergence_p99.map(seconds))?.largest;
    let x = Axis { scale: delivered.scale(), label: rate, name: "delivered writes per second" };
    // The axis covers at least one factor of ten, so that it has labels.
    let scale = Scale::Log(fastest * 0.7, (slowest * 1.4).max(fastest * 10.0));
    let y = Axis { scale, label: frame::time, name: "until all nodes have a write" };
    let mut frame = Frame::new(&x, &y);
    for (index, variant) in drawn_variants(result) {
        let median = |step: &LoadStep| Some((step.delivered_per_second, seconds(step.convergence_p50?)));
        let points: Vec<_> = variant.steps_by_rate().into_iter().filter_map(median).collect();
        frame.path(&format!("range {}", colour(index)), points);
        draw_line(&mut frame, index, variant, |step| {
            Some((step.delivered_per_second, seconds(step.convergence_p99?)))
        });
    }
    Some(Chart {
        kind: "load-latency",
        title: "Convergence: p99 (marks) and p50 (thin line)".to_owned(),
        caption: "The line turns upwards at the limit. Open marks are broken steps.".to_owned(),
        legend: legend(result),
        svg: frame.svg,
    })
}

fn bandwidth(result: &LoadResult) -> Option<Chart> {
    let offered = Extent::from_steps(result, |step| Some(step.offered_per_second))?;
    let sent = Extent::from_steps(result, |step| Some(step.bandwidth_bytes_per_second))?;
    let x = Axis { scale: offered.scale(), label: rate, name: "offered writes per second" };
    let y = Axis { scale: sent.scale(), label: frame::rate, name: "sent per node" };
    let mut frame = Frame::new(&x, &y);
    for (index, variant) in drawn_variants(result) {
        draw_line(&mut frame, index, variant, |step| {
            Some((step.offered_per_second, step.bandwidth_bytes_per_second))
        });
    }
    Some(Chart {
        kind: "load-bandwidth",
        title: "Bandwidth. Open marks are broken steps".to_owned(),
        caption: "Bytes that a node sends per second, the mean of all nodes.".to_owned(),
        legend: legend(result),
        svg: frame.svg,
    })
}

/// Draws a line through the steps of a variant, with a mark for each.
fn draw_line(
    frame: &mut Frame,
    index: usize,
    variant: &VariantLoad,
    point: fn(&LoadStep) -> Option<(f64, f64)>,
) {
    let steps = variant.steps_by_rate();
    frame.path(&format!("line {}", colour(index)), steps.iter().filter_map(|step| point(step)));
    for step in steps {
        if let Some(point) = point(step) {
            let at = frame.to_pixels(point);
            frame.svg.marker(index, !step.kept, at, &format!("{}, {}", variant.name, step.summary()), "");
        }
    }
}

fn drawn_variants(result: &LoadResult) -> impl Iterator<Item = (usize, &VariantLoad)> {
    result.variants.iter().take(VARIANTS_MAX).enumerate()
}

fn legend(result: &LoadResult) -> Vec<(String, String)> {
    drawn_variants(result)
        .map(|(index, variant)| (colour(index), format!("{} sustains {}", variant.name, variant.sustained())))
        .collect()
}

fn seconds(time: StepTime) -> f64 {
    time.us as f64 / 1e6
}

/// The smallest and the largest value above 0 of all drawn steps.
struct Extent {
    smallest: f64,
    largest: f64,
}

impl Extent {
    fn from_steps(result: &LoadResult, value: fn(&LoadStep) -> Option<f64>) -> Option<Self> {
        let steps = drawn_variants(result).flat_map(|(_, variant)| variant.steps_by_rate());
        let values: Vec<f64> = steps.filter_map(value).filter(|value| *value > 0.0).collect();
        Some(Self {
            smallest: values.iter().copied().reduce(f64::min)?,
            largest: values.into_iter().reduce(f64::max)?,
        })
    }

    fn scale(&self) -> Scale {
        Scale::fitting(self.smallest, self.largest, LOG_SCALE_RATIO)
    }
}
