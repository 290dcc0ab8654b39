//! The delivery latency CDF in `convergence.csv`: the fraction of nodes that have received a write vs. the
//! time since it was issued, over all measured writes.

use rumormill_metrics::{RawData, VariantResult, convergence};

use super::csv::field;

/// Number of points per curve, spaced logarithmically in time.
const POINTS: usize = 160;

/// Minimum time span, in case every write was delivered instantly.
const SHORTEST_SECONDS: f64 = 1e-5;

const HEADER: &str = "variant,seconds,fraction";

/// Computes `(seconds, fraction delivered)` points. Returns `None` without a histogram, or if the number of
/// missing deliveries is unknown.
fn curve(variant: &VariantResult, raw_data: &RawData) -> Option<Vec<(f64, f64)>> {
    let times = raw_data.histograms.get(convergence::DELIVERY)?;
    let convergence = &variant.convergence;
    let expected = match convergence.expected_deliveries {
        0 if convergence.undelivered_writes > 0 => return None,
        0 => times.count(),
        expected => expected,
    };

    let last = (times.quantile(1.0) as f64 / 1e6).max(SHORTEST_SECONDS);
    let first = (times.quantile(0.0) as f64 / 1e6).clamp(SHORTEST_SECONDS / 10.0, last);
    let factor = (last / first).powf(1.0 / (POINTS - 1) as f64);

    let points = (0..POINTS).map(|index| {
        let seconds = if index + 1 == POINTS { last } else { first * factor.powi(index as i32) };
        // Round to the precision of the CSV file.
        let seconds = (seconds * 1e6).round() / 1e6;
        (seconds, times.count_at_most(seconds * 1e6 + 0.5) as f64 / expected as f64)
    });
    Some(points.collect())
}

pub(crate) fn write(variant: &VariantResult, raw_data: &RawData) -> Option<String> {
    let mut table = format!("{HEADER}\n");
    for (seconds, fraction) in curve(variant, raw_data)? {
        table += &format!("{},{seconds:.6},{fraction:.6}\n", field(&variant.name));
    }
    Some(table)
}
