//! Load testing: finds a cluster's maximum sustained write rate and its bottleneck.
//!
//! Start with [`LoadTest`], which measures a series of *steps*, each a complete run at one write rate.
//! `search` chooses the rates, `plan` builds each step's scenario, and `evaluate` decides whether it passed.
//! `bottleneck` then diagnoses the [`LimitCause`], and `conclusion` summarizes the steps as one row.
//!
//! [`LoadResult`] is saved as `load.json` and provides the tables, charts and HTML report. Printing is left
//! to the caller.

mod bottleneck;
mod cause;
mod conclusion;
mod defaults;
mod evaluate;
pub mod files;
mod live;
mod load_test;
mod plan;
mod result;
mod search;
mod stepper;
mod thresholds;

pub use cause::{Bottleneck, LimitCause, Resource};
pub use defaults::add_defaults;
pub use live::LiveSteps;
pub use load_test::{LoadOutcome, LoadTest};
pub use result::{
    ErrorCounts, LatencyPercentile, LoadResult, LoadStep, Probe, ScaledResource, VariantLoad, rate,
    writes_per_second,
};
pub use thresholds::{LoadThresholds, RateThreshold};
