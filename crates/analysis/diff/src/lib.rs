//! Compares two results, and decides whether the new one is worse. The crate reads no files and prints nothing.
//!
//! Read [`Comparison`] first. `comparable` checks that both results are valid, and finds the settings that differ.
//! `regression` tests each metric, `limits` applies the user's limits, and `text` puts the [`Diff`] into words.
//! [`LoadComparison`] does the same for two load tests.

mod across;
mod comparable;
mod comparison;
mod diff;
mod limits;
mod load;
mod regression;
mod sides;
mod statistics;
mod study;
mod text;

pub use across::split;
pub use comparable::{NotValid, SettingDifferences};
pub use comparison::{Comparison, Conclusion, Criteria};
pub use diff::{ComparedMetric, Diff, Finding, Method};
pub use load::{LoadComparison, LoadDiff, RateChange};
pub use sides::{ComparedCell, Sides};
