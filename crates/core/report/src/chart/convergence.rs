//! The delivery latency CDF.

use rumormill_metrics::{RawData, VariantResult};

use super::{
    Chart, Size, color, drawn_variants,
    frame::{Axis, Frame, percent, time},
    legend,
    scale::Scale,
    variant_colors,
};
use crate::export::curve::curve;

/// The time axis starts when the fastest variant reaches this fraction of nodes.
const FIRST_FRACTION: f64 = 0.005;

/// Plots the fraction of nodes that have received a write against the time since it was issued.
pub(crate) fn convergence(variants: &[VariantResult], raw_data: &[RawData]) -> Option<Chart> {
    let curves = drawn_variants(variants, raw_data, curve);
    let mut first = f64::INFINITY;
    let mut last = 0.0;
    for (.., curve) in &curves {
        // Before a curve reaches `FIRST_FRACTION`, the chart would be empty.
        if let Some((begun, _)) = curve.iter().find(|(_, fraction)| *fraction >= FIRST_FRACTION) {
            first = begun.min(first);
        }
        last = curve.last().map_or(last, |(end, _)| end.max(last));
    }
    if !first.is_finite() || last <= 0.0 {
        return None;
    }

    let scale = Scale::Log(first * 0.9, (last * 1.1).max(first * 2.0));
    let x = Axis { scale, label: time, name: "time since the write" };
    let y = Axis { scale: Scale::Linear(0.0, 1.0), label: percent, name: "nodes with the write" };
    let mut frame = Frame::new(&x, &y, Size::SMALL);
    for (index, _, curve) in &curves {
        let shown = curve.iter().copied().filter(|&(seconds, _)| seconds >= first * 0.9);
        frame.path(&format!("line {}", color(variant_colors(variants)[*index])), shown);
    }

    Some(Chart {
        kind: "delivery",
        title: "Delivery: nodes that have a write".into(),
        captions: vec![
            "Share of the other nodes that have a write, by the time since the write, over \
            all writes of the measured phase."
                .into(),
        ],
        legend: legend(variants, &curves),
        svg: frame.svg,
    })
}
