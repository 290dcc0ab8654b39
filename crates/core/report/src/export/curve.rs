//! The convergence curve and its file `convergence.csv`. The curve gives the share of nodes that have a
//! write, over the time since the write. It covers all writes of the measured phase. Each variant has
//! [`POINTS`] points.

use rumormill_metrics::{Record, VariantResult, convergence};

use super::csv::field;

/// Number of points in a curve. Their times form a geometric series.
const POINTS: usize = 160;

/// Shortest length of a curve, in case all nodes had all writes immediately.
const SHORTEST_SECONDS: f64 = 1e-5;

const HEAD: &str = "variant,seconds,fraction";

/// The curve of a variant: seconds since the write, and the share of the other nodes that had it. `None` if
/// there is no distribution, or if the number of missing deliveries is unknown.
pub(crate) fn curve(variant: &VariantResult, record: &Record) -> Option<Vec<(f64, f64)>> {
    let times = record.histograms.get(convergence::DELIVERY)?;
    let convergence = &variant.convergence;
    let awaited = match convergence.expected_deliveries {
        0 if convergence.undelivered_writes > 0 => return None,
        0 => times.count(),
        awaited => awaited,
    };
    let last = (times.quantile(1.0) as f64 / 1e6).max(SHORTEST_SECONDS);
    let first = (times.quantile(0.0) as f64 / 1e6).clamp(SHORTEST_SECONDS / 10.0, last);
    let factor = (last / first).powf(1.0 / (POINTS - 1) as f64);
    let points = (0..POINTS).map(|index| {
        let seconds = if index + 1 == POINTS { last } else { first * factor.powi(index as i32) };
        // Rounded as in the table.
        let seconds = (seconds * 1e6).round() / 1e6;
        (seconds, times.count_until(seconds * 1e6 + 0.5) as f64 / awaited as f64)
    });
    Some(points.collect())
}

pub(crate) fn write(variant: &VariantResult, record: &Record) -> Option<String> {
    let mut table = format!("{HEAD}\n");
    for (seconds, fraction) in curve(variant, record)? {
        table += &format!("{},{seconds:.6},{fraction:.6}\n", field(&variant.name));
    }
    Some(table)
}
