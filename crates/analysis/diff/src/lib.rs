//! Regression detection between two results. This crate performs no I/O.
//!
//! Start with [`Comparison`]. `comparable` validates both results and finds the settings that differ,
//! `regression` tests each metric, `thresholds` decides what fails, `conclusion` and `contrast` word the outcome, and `layout`
//! renders the resulting [`Diff`]. [`LoadComparison`] is the equivalent for load tests.

mod across;
mod comparable;
mod comparison;
mod conclusion;
mod contrast;
mod criteria;
mod diff;
mod failures;
mod layout;
mod load;
mod method;
mod regression;
mod report;
mod sides;
mod thresholds;

pub use across::split_by_setting;
pub use comparable::{InvalidResults, SettingDifferences};
pub use comparison::Comparison;
pub use conclusion::Conclusion;
pub use criteria::Criteria;
pub use diff::{ComparedMetric, Diff, Finding, UnmatchedMetric};
pub use failures::Failures;
pub use load::{LoadComparison, LoadDiff, RateChange};
pub use report::ReadRecording;
pub use sides::{ComparedPoint, SavedRun, Sides};
