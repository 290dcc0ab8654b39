//! Bandwidth by category, which is a message type or a kind of transport overhead.

use rumormill_metrics::{VariantResult, categories};
use rumormill_protocol::units;

use super::{
    Chart, Size, VARIANTS_MAX,
    rows::{BAR_HEIGHT, ROW_HEIGHT, draw_labels},
    svg::Svg,
};

/// Number of colors for categories. Further categories share the last color.
const CATEGORY_COLORS: usize = 8;

/// Plots each category as a fraction of the variant's wire bytes.
pub(crate) fn by_category(variants: &[VariantResult], size: Size) -> Option<Chart> {
    let drawn = &variants[..variants.len().min(VARIANTS_MAX)];
    let categories: Vec<_> = categories(drawn).into_iter().take(CATEGORY_COLORS - 1).collect();
    if categories.is_empty() {
        return None;
    }

    let mut svg = Svg::new(size.width, ROW_HEIGHT * drawn.len() as f64);
    for (index, variant) in drawn.iter().enumerate() {
        let top = ROW_HEIGHT * index as f64;
        let total = variant.bandwidth.layers_bytes_per_node_per_second.wire;
        draw_labels(&mut svg, top, &variant.name, &units::bytes_per_second(total));

        let mut parts = Vec::new();
        for category in &categories {
            let bytes = variant.bandwidth.by_category_bytes_per_node_per_second.get(category).unwrap_or(&0.0);
            parts.push((category.as_str(), bytes.max(0.0) / total));
        }
        let rest = 1.0 - parts.iter().map(|(_, fraction)| fraction).sum::<f64>();
        parts.push((OTHERS, rest.max(0.0)));

        let mut left = 0.0;
        for (category, (label, fraction)) in
            parts.into_iter().enumerate().filter(|(_, (_, fraction))| *fraction > 0.0)
        {
            let width = (size.width * fraction).min(size.width - left);
            let title = format!("{}: {label} {}", variant.name, units::percent(fraction));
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

fn category_legend(categories: &[String]) -> Vec<(String, String)> {
    let named = (0..).zip(categories).map(|(index, category)| (category_color(index), category.clone()));
    named.chain([(category_color(CATEGORY_COLORS - 1), OTHERS.to_owned())]).collect()
}

/// The CSS color class for the category at `index`.
fn category_color(index: usize) -> String {
    format!("c{}", index.min(CATEGORY_COLORS - 1))
}
