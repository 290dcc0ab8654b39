//! A histogram as rows of bars.

use rumormill_protocol::{text::width, units};
use rumormill_results::Histogram;

use super::bars::bar;
use crate::{
    distribution::{Distribution, bins, log_scale, range},
    scale::Scale,
};

const BINS: usize = 5;

pub(super) fn render(distribution: Distribution, histogram: &Histogram, line_width: usize) -> String {
    let range = range([histogram]).unwrap_or(0.0..0.0);
    let scale = log_scale(&range).unwrap_or(Scale::Linear(range.start, range.end));

    let mut rows: Vec<(String, u64)> = Vec::new();
    for bin in bins(histogram, scale, BINS) {
        let label = format!("≤ {}", distribution.unit().show(bin.up_to));
        // Merge bins whose upper bounds round to the same label.
        match rows.last_mut().filter(|(last, _)| *last == label) {
            Some((_, samples)) => *samples += bin.samples,
            None => rows.push((label, bin.samples)),
        }
    }

    let samples_max = rows.iter().map(|(_, samples)| *samples).max().unwrap_or(0).max(1);
    let label_width = rows.iter().map(|(label, _)| width(label)).max().unwrap_or(0);
    let count_width = width(&units::count(samples_max));

    let mut text = format!("{} (n = {})\n", distribution.title(), units::count(histogram.count()));
    for (label, samples) in rows {
        let prefix = format!("  {label:<label_width$}  {:>count_width$} ", units::count(samples));
        let room = line_width.saturating_sub(width(&prefix));
        let line = prefix + &bar(samples as f64 / samples_max as f64, room);
        text += &format!("{}\n", line.trim_end());
    }
    text
}
