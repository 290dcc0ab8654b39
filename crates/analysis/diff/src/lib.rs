//! Regression detection between two summaries. This crate performs no I/O.
//!
//! ```text
//! two Sides ─► Pairing ─► Diff ─► Judgment ─► Summary, Layout
//! ```
//!
//! Start with [`Pairing`], which matches the rows and finds the settings that differ, and [`Comparison`], which takes
//! the other steps. `regression` finds the changes between runs, and `load` those between load tests. `gate` judges
//! both kinds alike.

mod comparable;
mod comparison;
mod diff;
mod gate;
mod layout;
mod load;
mod method;
mod pairing;
mod regression;
mod sides;

pub use comparable::{InvalidResults, SettingDifferences};
pub use comparison::Comparison;
pub use diff::{ComparedMetric, Diff, Finding, RateChange, UnmatchedMetric};
pub use gate::{Conclusion, Judgment};
pub use pairing::Pairing;
pub use regression::Criteria;
pub use sides::{Side, SideRow, Sides};
