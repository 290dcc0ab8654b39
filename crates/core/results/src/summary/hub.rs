//! Whether a row's mean bandwidth hides a node that sends far more.

use crate::{Conditions, Metrics, Row, RunEntry, Summary, metric, significance::SIGNIFICANCE};

/// A hub sends at least this multiple of the mean. The inner nodes of a spanning tree send about three times as much.
const MIN_HUB_FACTOR: f64 = 4.0;

/// The same for a node that sends most of the bytes, which in a tiny cluster takes little.
const MIN_MAJORITY_FACTOR: f64 = 3.0;

/// Above this multiple of the mean, a node is a hub even if a single burst in a single run made it one.
const OUTSIZED_FACTOR: f64 = 10.0;

/// The busiest node of a row, if the mean bandwidth doesn't describe it.
#[derive(Clone, Copy, Debug)]
pub struct Hub<'a> {
    /// The row.
    pub row: &'a Row,
    /// The run in which it sent the most, whose evidence names it.
    pub run: &'a RunEntry,
    /// Its bandwidth as a multiple of the row's mean.
    pub factor: f64,
}

impl Hub<'_> {
    /// Whether it sends so much that a summary must name it, whatever that is about.
    pub fn is_outsized(&self) -> bool {
        self.factor > OUTSIZED_FACTOR
    }
}

impl Summary {
    /// The busiest node of a row, if it is outsized, or stands out by more than luck in most runs.
    pub fn hub<'a>(&'a self, row: &'a Row) -> Option<Hub<'a>> {
        let factor =
            row.metrics.number(metric::BANDWIDTH_NODE_MAX)? / row.metrics.number(metric::BANDWIDTH)?;
        if factor.is_nan() || factor <= MIN_MAJORITY_FACTOR {
            return None;
        }

        let cluster = row.cluster()?;
        let hub = Hub { row, run: self.worst_run(row, metric::BANDWIDTH_NODE_MAX)?, factor };
        let runs = self.runs_of(row);
        let runs_with_hub = runs.iter().filter(|run| has_hub(&run.metrics, cluster) == Some(true)).count();
        (hub.is_outsized() || 2 * runs_with_hub > runs.len()).then_some(hub)
    }
}

/// `None` if the run lacks a figure.
fn has_hub(metrics: &Metrics, cluster: &Conditions) -> Option<bool> {
    let number = |metric| Some(metrics.valid(metric)?.number);
    let mean = number(metric::BANDWIDTH)?;
    let busiest = number(metric::BANDWIDTH_NODE_MAX)?;
    let peak = number(metric::BANDWIDTH_MAX)?.max(busiest);

    // One burst can't be told from luck, but a mean doesn't describe a node that sends most of the bytes either way.
    let sends_most =
        2.0 * busiest > number(metric::BANDWIDTH_CLUSTER)? && busiest > MIN_MAJORITY_FACTOR * mean;
    let chance = cluster.nodes as f64 * chance_of_luck(mean / peak, busiest / peak, cluster.measured_seconds);
    Some(sends_most || busiest > MIN_HUB_FACTOR * mean && chance < SIGNIFICANCE)
}

/// An upper bound on the chance that independent samples between 0 and 1, with this `mean`, average `high` or more
/// (Hoeffding 1963, JASA 58, theorem 1).
fn chance_of_luck(mean: f64, high: f64, samples: f64) -> f64 {
    let rest = 1.0 - high;
    ((mean / high).powf(high) * ((1.0 - mean) / rest).powf(rest)).powf(samples)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bound is exact if every sample is 1, and otherwise above the binomial tail.
    #[test]
    fn the_bound_holds_for_coin_flips() {
        assert!((chance_of_luck(0.5, 1.0, 10.0) - 1.0 / 1024.0).abs() < 1e-12);
        assert!((11.0 / 1024.0..0.05).contains(&chance_of_luck(0.5, 0.9, 10.0)));
        assert_eq!(chance_of_luck(0.5, 0.5, 10.0), 1.0);
    }
}
