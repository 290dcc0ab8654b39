//! The load test: finds the highest rate of writes that a cluster sustains, and names its bottleneck. The crate prints nothing.
//!
//! Read [`LoadTest`] first. It boots a cluster, and measures one *step* after the other. Each step is a whole run at
//! one rate. `search` chooses the rates, `plan` makes the scenario of each step, and `judge` decides whether a step
//! is kept. `bottleneck` proves the [`Cause`], and `answer` puts the steps into words. [`LoadResult`] is the content
//! of `load.json`, and makes the table, the charts and the page.

mod answer;
mod bottleneck;
mod cause;
mod defaults;
pub mod files;
mod judge;
mod limits;
mod load_test;
mod plan;
mod result;
mod search;
mod stepper;

pub use cause::{Bottleneck, Cause, Resource};
pub use defaults::add_defaults;
pub use limits::{LoadLimits, SustainedLimit};
pub use load_test::{LoadOutcome, LoadTest};
pub use result::{LoadResult, LoadStep, Probe, Relief, StepTime, VariantLoad, rate, writes_per_second};
