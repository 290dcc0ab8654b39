//! The three histograms of a single variant, as text for the terminal.

use rumormill_metrics::{Histogram, Record, VariantResult};
use rumormill_protocol::{Unit, text::width, units};

use crate::{
    Distribution,
    bars::bar,
    chart::Scale,
    distribution::{bins, log_scale, range},
};

/// Number of lines of a histogram.
const BINS: usize = 6;

/// The percentiles of each distribution that the variant has. With a record, they also have a small histogram.
pub(crate) fn histograms(variant: &VariantResult, record: Option<&Record>) -> String {
    let mut blocks = Vec::new();
    for distribution in Distribution::ALL {
        let Some(percentiles) = distribution.percentiles(variant) else { continue };
        let mut block = format!("{}\n  {}\n", distribution.title(), percentiles.join("   "));
        if let Some(histogram) = record.and_then(|record| distribution.histogram(record)) {
            block += &lines(histogram, distribution.unit(), distribution.missing_count(variant));
        }
        blocks.push(block);
    }
    blocks.join("\n")
}

/// One line for each bin, and one for the events that are `missing`.
fn lines(histogram: &Histogram, unit: Unit, missing: u64) -> String {
    let range = range([histogram]).unwrap_or(0.0..0.0);
    let scale = log_scale(&range).unwrap_or(Scale::Linear(range.start, range.end));
    let mut rows: Vec<(String, u64)> = Vec::new();
    for bin in bins(histogram, scale, BINS) {
        let label = format!("up to {}", unit.show(bin.up_to));
        // The bins of a narrow range can have the same rounded end.
        match rows.last_mut().filter(|(last, _)| *last == label) {
            Some((_, samples)) => *samples += bin.samples,
            None => rows.push((label, bin.samples)),
        }
    }
    if missing > 0 {
        rows.push(("not by the end".to_owned(), missing));
    }
    let samples_max = rows.iter().map(|(_, samples)| *samples).max().unwrap_or(0).max(1);
    let label_width = rows.iter().map(|(label, _)| width(label)).max().unwrap_or(0);
    let count_width = width(&units::count(samples_max));
    let mut text = String::new();
    for (label, samples) in rows {
        let line = format!(
            "  {label:<label_width$}  {:>count_width$} {}",
            units::count(samples),
            bar(samples as f64 / samples_max as f64)
        );
        text += &format!("{}\n", line.trim_end());
    }
    text
}
