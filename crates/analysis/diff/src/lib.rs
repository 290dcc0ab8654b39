//! Compares two results, and decides whether the new one is worse. The crate reads no files and prints nothing.
//!
//! Read [`Comparison`] first. `comparable` checks that both results are valid, and finds the settings that differ.
//! `regression` tests each metric, `thresholds` decides what fails, and `layout` makes a table of the [`Diff`].
//! [`LoadComparison`] does the same for two load tests.

mod across;
mod comparable;
mod comparison;
mod diff;
mod layout;
mod load;
mod regression;
mod report;
mod samples;
mod sides;
mod statistics;
mod thresholds;

pub use across::split;
pub use comparable::{InvalidResults, SettingDifferences};
pub use comparison::{Comparison, Conclusion, Criteria};
pub use diff::{ComparedMetric, Diff, Finding};
pub use load::{LoadComparison, LoadDiff, RateChange};
pub use sides::{ComparedPoint, Sides};
