//! Bandwidth by category, which is a message type or a kind of transport overhead.

use rumormill_protocol::units;
use rumormill_results::{Run, main_message_types, metric};

use super::{
    Chart, Size, VARIANTS_MAX,
    rows::{BAR_HEIGHT, ROW_HEIGHT, draw_labels},
    svg::Svg,
};

/// Number of colors for categories. Further categories share the last color.
const CATEGORY_COLORS: usize = 8;

/// Plots each category as a fraction of the variant's wire bytes.
pub(crate) fn by_category(runs: &[Run], size: Size) -> Option<Chart> {
    let drawn = &runs[..runs.len().min(VARIANTS_MAX)];
    let types = main_message_types(&Vec::from_iter(drawn));
    let categories: Vec<_> =
        types.iter().filter_map(|metric| metric.message_type).take(CATEGORY_COLORS - 1).collect();
    if categories.is_empty() {
        return None;
    }

    let mut svg = Svg::new(size.width, ROW_HEIGHT * drawn.len() as f64);
    for (index, run) in drawn.iter().enumerate() {
        let top = ROW_HEIGHT * index as f64;
        let total = run.metrics.or_zero(metric::BANDWIDTH);
        draw_labels(&mut svg, top, &run.labels.variant, &units::bytes_per_second(total));

        let mut parts = Vec::new();
        for &category in &categories {
            let bytes = run.metrics.or_zero(metric::BANDWIDTH_FOR.of_type(category));
            parts.push((category, bytes.max(0.0) / total));
        }
        let rest = 1.0 - parts.iter().map(|(_, fraction)| fraction).sum::<f64>();
        parts.push((OTHERS, rest.max(0.0)));

        let mut left = 0.0;
        for (category, (label, fraction)) in
            parts.into_iter().enumerate().filter(|(_, (_, fraction))| *fraction > 0.0)
        {
            let width = (size.width * fraction).min(size.width - left);
            let title = format!("{}: {label} {}", run.labels.variant, units::percent(fraction));
            let color = category_color(if label == OTHERS { CATEGORY_COLORS - 1 } else { category });
            svg.rect(&format!("fill {color}"), (left, top + 20.0), (width, BAR_HEIGHT), &title);
            left += width;
        }
    }

    Some(Chart {
        kind: "message-types",
        title: "Bandwidth by message type".into(),
        captions: vec![
            "Each bar is 100% of a variant's traffic with the first seed. The transport adds quic-* and ip-udp-headers.".into(),
        ],
        legend: category_legend(&categories),
        svg,
    })
}

/// The label for categories that don't get their own color.
const OTHERS: &str = "all others";

fn category_legend(categories: &[&str]) -> Vec<(String, String)> {
    let named =
        (0..).zip(categories).map(|(index, category)| (category_color(index), (*category).to_owned()));
    named.chain([(category_color(CATEGORY_COLORS - 1), OTHERS.to_owned())]).collect()
}

/// The CSS color class for the category at `index`.
fn category_color(index: usize) -> String {
    format!("c{}", index.min(CATEGORY_COLORS - 1))
}
