//! HdrHistogram-style percentile plots.

use rumormill_metrics::{DistributionSpec, RawData, VariantResult};
use rumormill_protocol::units;

use super::{
    Chart, FLAT_FACTOR, POINTS_MAX, Size, color, drawn_variants,
    frame::{Axis, Frame, percent, time},
    legend,
    scale::Scale,
    variant_colors,
};

/// The maximum number of nines on an axis, as in 99.9999%.
const NINES_MAX: f64 = 6.0;

/// Times below this percentile are drawn at the lower edge.
const FIRST_FRACTION: f64 = 0.05;
/// The max/min ratio at which the y-axis becomes logarithmic.
const LOG_SCALE_RATIO: f64 = 20.0;

/// A metric by percentile, with the percentile axis of HdrHistogram's plots.
pub(crate) fn percentiles(
    name: &str,
    metric: DistributionSpec,
    variants: &[VariantResult],
    raw_data: &[RawData],
) -> Option<Chart> {
    let lines = drawn_variants(variants, raw_data, |_, raw_data| raw_data.histograms.get(metric));
    let count_max = lines.iter().map(|(.., line)| line.count()).max().filter(|&count| count > 1)?;
    if lines.iter().all(|(.., line)| (line.quantile(1.0) as f64) < FLAT_FACTOR * line.quantile(0.0) as f64) {
        return None;
    }

    let nines = (count_max as f64).log10().ceil().clamp(2.0, NINES_MAX);
    let smallest =
        lines.iter().map(|(.., line)| line.quantile(FIRST_FRACTION)).min().unwrap_or(0).max(1) as f64 / 1e6;
    let largest = lines.iter().map(|(.., line)| line.quantile(1.0)).max().unwrap_or(1) as f64 / 1e6;

    let x = Axis { scale: Scale::Nines(nines), label: percent, name: "percentile" };
    let y = Axis { scale: Scale::fitting(smallest, largest, LOG_SCALE_RATIO), label: time, name: "at most" };
    let mut frame = Frame::new(&x, &y, Size::SMALL);

    for (index, variant, line) in &lines {
        // Stop at the highest percentile that the sample count supports.
        let last = Scale::Nines(nines).position(1.0 - 1.0 / line.count() as f64);
        let points = (0..=POINTS_MAX).map(|step| {
            let fraction = Scale::Nines(nines).value(last * step as f64 / POINTS_MAX as f64);
            (fraction, line.quantile(fraction) as f64 / 1e6)
        });
        frame.path(&format!("line {}", color(variant_colors(variants)[*index])), points.collect::<Vec<_>>());

        let summary = metric.summary(variant);
        for (fraction, key, us) in [
            (0.5, "p50", summary.p50),
            (0.9, "p90", summary.p90),
            (0.99, "p99", summary.p99),
            (0.999, "p999", summary.p999),
        ] {
            if fraction <= Scale::Nines(nines).value(last) {
                let data = format!(
                    r#"data-variant="{index}" data-path="{}.{key}" data-value="{us}""#,
                    metric.path()
                );
                let title = format!("{}, {key}: {}", variant.name, units::duration_us(us));
                let at = frame.to_pixels((fraction, us as f64 / 1e6));
                frame.svg.dot(&format!("dot {}", color(variant_colors(variants)[*index])), at, &title, &data);
            }
        }
    }

    Some(Chart {
        kind: "percentiles",
        title: format!("{name} by percentile"),
        captions: vec![
            "Dots: p50, p90, p99 and p99.9 of the result. The highest percentiles depend on few events."
                .into(),
        ],
        legend: legend(variants, &lines),
        svg: frame.svg,
    })
}
