//! The main histograms side by side, made of block characters.

use console::measure_text_width as width;
use rumormill_results::{Histogram, Histograms, Metric, metric};

use super::Palette;
use crate::{
    distribution::{MAIN_HISTOGRAMS, bins, shared_scale},
    scale::Scale,
};

/// The size of a histogram, in characters.
const COLUMNS: usize = 24;
const LINES: usize = 4;
const GAP: &str = "    ";
const EIGHTHS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

pub(super) fn render(histograms: &Histograms, line_width: usize, palette: Palette) -> String {
    let drawn = MAIN_HISTOGRAMS.into_iter().filter_map(|metric| Some(draw(metric, histograms.get(metric)?)));
    let abreast = (line_width + GAP.len()) / (COLUMNS + GAP.len());

    let mut text = String::new();
    for group in Vec::from_iter(drawn).chunks(abreast.max(1)) {
        for index in 0..LINES + 2 {
            let style = match index {
                0 => palette.plain().bold(),
                1..=LINES => palette.plain().cyan(),
                _ => palette.plain().dim(),
            };
            let parts: Vec<_> = group.iter().map(|lines| format!("{:COLUMNS$}", lines[index])).collect();
            text += &format!("{}\n", style.apply_to(parts.join(GAP).trim_end()));
        }
    }
    text
}

/// The title, the lines of the bars and the axis.
fn draw(metric: Metric, histogram: &Histogram) -> Vec<String> {
    let [lowest, highest] = [0.0, 1.0].map(|end| histogram.quantile(end) as f64 / metric.histogram_scale());
    let scale = match shared_scale(metric, &[histogram]) {
        Scale::Linear(..) => Scale::Linear(0.9 * lowest, highest).rounded(),
        logarithmic => logarithmic.rounded(),
    };
    let title = if metric == metric::BANDWIDTH { "bandwidth per node" } else { metric.base_name };
    let mut lines = vec![format!("{title}{}", scale.note())];

    let bins = bins(metric, histogram, scale, COLUMNS);
    let tallest = bins.iter().copied().fold(1, u64::max) as f64;
    let heights = bins.iter().map(|&samples| (samples as f64 / tallest * (8 * LINES) as f64).ceil() as usize);
    for line in (0..LINES).rev() {
        lines.push(heights.clone().map(|eighths| EIGHTHS[eighths.saturating_sub(8 * line).min(8)]).collect());
    }

    let [low, high] = [0.0, 1.0].map(|end| metric.unit.show_short(scale.value(end)));
    lines
        .push(format!("{low} {} {high}", "─".repeat(COLUMNS.saturating_sub(width(&low) + width(&high) + 2))));
    lines
}
