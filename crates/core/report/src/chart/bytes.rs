use rumormill_metrics::{VariantResult, causes};
use rumormill_protocol::units;

use super::{
    Chart, VARIANTS_MAX, WIDTH,
    rows::{BAR_HEIGHT, ROW_HEIGHT, draw_labels},
    svg::{Anchor, Svg},
    variant_colors,
};

/// Number of colours for causes. Further causes share the last colour.
pub(super) const CAUSE_COLORS: usize = 8;

/// Height of the name above the layers of a variant.
const NAME_HEIGHT: f64 = 20.0;

/// The sent bytes, measured at each layer from the message to the wire. Each variant has its own scale.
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
        captions: vec!["Messages, with the headers of QUIC or TCP, and with UDP and IP headers. Each variant has its own scale."
            .into()],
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

/// The wire bytes by cause, as shares of each variant's bytes.
pub(crate) fn by_cause(variants: &[VariantResult]) -> Option<Chart> {
    let drawn = &variants[..variants.len().min(VARIANTS_MAX)];
    let causes: Vec<_> = causes(drawn).into_iter().take(CAUSE_COLORS - 1).collect();
    if causes.is_empty() {
        return None;
    }
    let mut svg = Svg::new(WIDTH, ROW_HEIGHT * drawn.len() as f64);
    for (index, variant) in drawn.iter().enumerate() {
        let top = ROW_HEIGHT * index as f64;
        let total = variant.bandwidth.layers_bytes_per_node_per_second.wire;
        draw_labels(&mut svg, top, &variant.name, &units::bytes_per_second(total));
        let mut parts = Vec::new();
        for cause in &causes {
            let bytes = variant.bandwidth.by_cause_bytes_per_node_per_second.get(cause).unwrap_or(&0.0);
            parts.push((cause.as_str(), bytes.max(0.0) / total));
        }
        let rest = 1.0 - parts.iter().map(|(_, fraction)| fraction).sum::<f64>();
        parts.push((OTHERS, rest.max(0.0)));
        let mut left = 0.0;
        for (cause, (label, fraction)) in
            parts.into_iter().enumerate().filter(|(_, (_, fraction))| *fraction > 0.0)
        {
            let width = (WIDTH * fraction).min(WIDTH - left);
            let title = format!("{}: {label} {}", variant.name, units::percent(fraction));
            let color = cause_color(if label == OTHERS { CAUSE_COLORS - 1 } else { cause });
            svg.rect(&format!("fill {color}"), (left, top + 20.0), (width, BAR_HEIGHT), &title);
            left += width;
        }
    }
    Some(Chart {
        kind: "causes",
        title: "Bytes by cause".into(),
        captions: vec![
            "Shares of each variant's wire bytes. The transport adds quic-* and ip-udp-headers.".into(),
        ],
        legend: legend_of_causes(&causes),
        svg,
    })
}

/// The name of all further causes.
pub(super) const OTHERS: &str = "all others";

/// The colours of these causes, and of all others.
pub(super) fn legend_of_causes(causes: &[String]) -> Vec<(String, String)> {
    let named = (0..).zip(causes).map(|(index, cause)| (cause_color(index), cause.clone()));
    named.chain([(cause_color(CAUSE_COLORS - 1), OTHERS.to_owned())]).collect()
}

/// CSS class for the colour of a cause, by its position.
pub(super) fn cause_color(index: usize) -> String {
    format!("c{}", index.min(CAUSE_COLORS - 1))
}
