//! What a benchmark measures and saves. This crate does no I/O.
//!
//! Every metric is one row of the table in [`metric`]. A [`Run`] holds their values for one seed, and is the
//! content of `result.json`. A [`SummaryBuilder`] aggregates runs into the [`Summary`] of `summary.json`, checks
//! each [`Threshold`], and merges the warnings, which are the [`Problem`]s that the runs had.
//! [`significance`] decides whether two sets of runs differ.

mod histogram;
pub mod metric;
mod printable;
mod run;
pub mod significance;
mod summary;
pub mod text;
mod threshold;
pub mod units;
mod warning;

pub use self::{
    histogram::*,
    metric::{Better, Level, Metric, MetricGroup, Metrics, Statistic, Value, mean},
    printable::*,
    run::*,
    summary::*,
    threshold::*,
    units::Unit,
    warning::*,
};
