//! The load test: finds the highest rate of writes that a cluster sustains, and names its bottleneck. The crate prints nothing.
//!
//! Read [`LoadTest`] first. It boots a cluster, and measures one *step* after the other. Each step is a whole run at
//! one rate. `search` chooses the rates, `plan` makes the scenario of each step, and `evaluate` decides whether a step
//! passes. `bottleneck` proves the [`Cause`], and `conclusion` makes a row of the steps. [`LoadResult`] is the content
//! of `load.json`, and makes the table, the charts and the page.

mod bottleneck;
mod cause;
mod conclusion;
mod defaults;
mod evaluate;
pub mod files;
mod load_test;
mod plan;
mod result;
mod search;
mod stepper;
mod thresholds;

pub use cause::{Bottleneck, Cause, Resource};
pub use defaults::add_defaults;
pub use load_test::{LoadOutcome, LoadTest};
pub use result::{
    ErrorCounts, LoadResult, LoadStep, Probe, ScaledResource, StepTime, VariantLoad, rate, writes_per_second,
};
pub use thresholds::{LoadThresholds, RateThreshold};
