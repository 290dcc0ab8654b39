//! The one test that decides whether a metric differs between two sets of runs, in `diff` and in titles alike.
//!
//! A [`MetricTest`] compares the logarithms of one metric, paired by seed where it can. A [`Correction`] accounts for
//! the other metrics that are tested along with it. [`RowTests`] applies both to the rows of a summary.

mod correction;
mod rows;
mod samples;
mod t_test;

pub use self::{
    correction::Correction,
    rows::{Outcome, RowTests},
    samples::{Evidence, MetricTest, judged_metrics, paired_runs},
    t_test::TTest,
};

/// The significance level, applied after correcting for multiple tests.
pub const SIGNIFICANCE: f64 = 0.05;

/// The largest relative change that is too small to matter.
pub const TOLERANCE: f64 = 0.05;

/// The least tolerance for CPU time and memory, which vary even between identical runs.
pub const COST_TOLERANCE: f64 = 0.5;

/// The minimum number of runs per side for a test.
pub const MIN_RUNS: usize = 3;
