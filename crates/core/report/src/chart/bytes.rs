//! Bandwidth breakdowns by protocol layer and by category (message type or transport overhead).

use rumormill_metrics::{VariantResult, categories};
use rumormill_protocol::units;

use super::{
    Chart, VARIANTS_MAX, WIDTH,
    rows::{BAR_HEIGHT, ROW_HEIGHT, draw_labels},
    svg::{Anchor, Svg},
    variant_colors,
};

/// Number of colors for categories. Further categories share the last color.
pub(super) const CATEGORY_COLORS: usize = 8;

/// Height of the variant name above its bars.
const NAME_HEIGHT: f64 = 20.0;

/// Plots sent bytes at each layer, from message to wire. Each variant has its own scale.
pub(crate) fn by_layer(variants: &[VariantResult]) -> Option<Chart> {
    let drawn = &variants[..variants.len().min(VARIANTS_MAX)];
    if drawn.iter().all(|variant| variant.bandwidth.layers_bytes_per_node_per_second.wire <= 0.0) {
        return None;
    }

    let mut all = Vec::new();
    for (variant, color) in drawn.iter().zip(variant_colors(variants)) {
        let layers = &variant.bandwidth.layers_bytes_per_node_per_second;
        let layers = [("messages", layers.compressed), ("transport", layers.quic), ("wire", layers.wire)];
        all.push((variant, layer_bars(layers, color)));
    }

    let mut svg = Svg::new(WIDTH, all.iter().map(|(_, bars)| NAME_HEIGHT + bars.height()).sum());
    let mut top = 0.0;
    for (variant, bars) in all {
        svg.text("label", Anchor::Start, (0.0, top + 14.0), &variant.name);
        svg.nest((0.0, top + NAME_HEIGHT), &bars);
        top += NAME_HEIGHT + bars.height();
    }

    Some(Chart {
        kind: "layers",
        title: "Bytes by layer".into(),
        captions: vec![
            "Messages, with the headers of QUIC or TCP, and with UDP and IP headers. Each \
            variant has its own scale."
                .into(),
        ],
        legend: Vec::new(),
        svg,
    })
}

/// A bar for each layer, between its name and its value.
fn layer_bars(layers: [(&str, f64); 3], color: usize) -> Svg {
    const PITCH: f64 = 24.0;
    const TEXT_WIDTH: f64 = 80.0;

    let mut svg = Svg::new(WIDTH, PITCH * layers.len() as f64);
    let largest = layers.iter().map(|(_, bytes)| *bytes).fold(f64::MIN_POSITIVE, f64::max);
    let class = format!("fill {}", super::color(color));
    for (index, (name, bytes)) in layers.into_iter().enumerate() {
        let top = PITCH * index as f64;
        let length = ((WIDTH - 2.0 * TEXT_WIDTH) * bytes / largest).max(1.0);
        let value = units::bytes_per_second(bytes);

        svg.text("step", Anchor::Start, (0.0, top + 16.0), name);
        svg.rect(&class, (TEXT_WIDTH, top + 5.0), (length, BAR_HEIGHT), &format!("{name}: {value}"));
        svg.text("value", Anchor::Start, (TEXT_WIDTH + length + 7.0, top + 16.0), &value);
    }
    svg
}

/// Plots each category as a fraction of the variant's wire bytes.
pub(crate) fn by_category(variants: &[VariantResult]) -> Option<Chart> {
    let drawn = &variants[..variants.len().min(VARIANTS_MAX)];
    let categories: Vec<_> = categories(drawn).into_iter().take(CATEGORY_COLORS - 1).collect();
    if categories.is_empty() {
        return None;
    }

    let mut svg = Svg::new(WIDTH, ROW_HEIGHT * drawn.len() as f64);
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
            let width = (WIDTH * fraction).min(WIDTH - left);
            let title = format!("{}: {label} {}", variant.name, units::percent(fraction));
            let color = category_color(if label == OTHERS { CATEGORY_COLORS - 1 } else { category });
            svg.rect(&format!("fill {color}"), (left, top + 20.0), (width, BAR_HEIGHT), &title);
            left += width;
        }
    }

    Some(Chart {
        kind: "causes",
        title: "Bytes by category".into(),
        captions: vec![
            "Shares of each variant's wire bytes. The transport adds quic-* and ip-udp-headers.".into(),
        ],
        legend: category_legend(&categories),
        svg,
    })
}

/// The label for categories that don't get their own color.
pub(super) const OTHERS: &str = "all others";

pub(super) fn category_legend(categories: &[String]) -> Vec<(String, String)> {
    let named = (0..).zip(categories).map(|(index, category)| (category_color(index), category.clone()));
    named.chain([(category_color(CATEGORY_COLORS - 1), OTHERS.to_owned())]).collect()
}

/// The CSS color class for the category at `index`.
pub(super) fn category_color(index: usize) -> String {
    format!("c{}", index.min(CATEGORY_COLORS - 1))
}
