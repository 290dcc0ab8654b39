//! Tracks how much of a batch is done.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use rumormill_coordinator::LiveStatus;

pub(super) struct Tracker {
    runs: Vec<TrackedRun>,
    rows: BTreeMap<String, TrackedRow>,
}

struct TrackedRun {
    row: String,
    /// Progress from 0 to 1.
    fraction: f64,
    began_at: Instant,
    /// The remaining cluster time at its first status.
    cluster_time: Option<Duration>,
}

/// Runs that differ only in their seed, and so take about equally long.
#[derive(Default)]
struct TrackedRow {
    /// The predicted cost of one run.
    cost: f64,
    runs: usize,
    /// The sum of the runs' fractions.
    done: f64,
    ended: usize,
    /// The total time of those that have ended.
    took: Duration,
}

impl Tracker {
    /// Takes the row name and predicted cost of each run.
    pub(super) fn new(planned: impl Iterator<Item = (String, f64)>) -> Self {
        let mut runs = Vec::new();
        let mut rows = BTreeMap::new();
        for (row, cost) in planned {
            rows.entry(row.clone()).or_insert(TrackedRow { cost, ..TrackedRow::default() }).runs += 1;
            runs.push(TrackedRun { row, fraction: 0.0, began_at: Instant::now(), cluster_time: None });
        }
        Self { runs, rows }
    }

    pub(super) fn start(&mut self, position: usize) {
        self.runs[position].began_at = Instant::now();
    }

    pub(super) fn tick(&mut self, position: usize, status: &LiveStatus) {
        let Some(left) = status.left else { return };
        let total = *self.runs[position].cluster_time.get_or_insert(left);
        if !total.is_zero() {
            self.advance(position, 1.0 - left.div_duration_f64(total).min(1.0));
        }
    }

    /// Records the fraction of a run that is done.
    pub(super) fn advance(&mut self, position: usize, fraction: f64) {
        let before = std::mem::replace(&mut self.runs[position].fraction, fraction);
        self.row(position).done += fraction - before;
    }

    pub(super) fn end(&mut self, position: usize, now: Instant) {
        self.advance(position, 1.0);
        let took = now - self.runs[position].began_at;
        let row = self.row(position);
        row.ended += 1;
        row.took += took;
    }

    fn row(&mut self, position: usize) -> &mut TrackedRow {
        self.rows.get_mut(&self.runs[position].row).expect("every run has a row")
    }

    pub(super) fn ended(&self) -> usize {
        self.rows.values().map(|row| row.ended).sum()
    }

    /// Weights each row by the time that its runs have taken, or else by its predicted cost.
    pub(super) fn fraction_done(&self) -> f64 {
        let ended_cost: f64 = self.rows.values().map(|row| row.cost * row.ended as f64).sum();
        let took: Duration = self.rows.values().map(|row| row.took).sum();
        let weight = |row: &TrackedRow| match row.ended {
            0 => row.cost,
            ended => ended_cost * row.took.div_duration_f64(took) / ended as f64,
        };

        let done: f64 = self.rows.values().map(|row| weight(row) * row.done).sum();
        let total: f64 = self.rows.values().map(|row| weight(row) * row.runs as f64).sum();
        done / total
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measured_times_replace_wrong_predictions() {
        let mut tracker =
            Tracker::new(["slow", "fast", "slow", "fast"].into_iter().map(|row| (row.into(), 1.0)));
        for (position, seconds) in [9, 1, 9].into_iter().enumerate() {
            tracker.end(position, tracker.runs[position].began_at + Duration::from_secs(seconds));
        }
        assert!((tracker.fraction_done() - 19.0 / 20.0).abs() < 1e-9);
    }
}
