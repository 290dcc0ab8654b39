//! Finds the smallest fault that breaks a promise of a simulated cluster.
//!
//! A [`Hunt`] first tests the cluster without a fault. Then it tests short faults of one node, longer ones, faults of several nodes,
//! and random combinations. Some promises only break with a later write or crash. These are parts of an `Attempt`, and the
//! search leaves out what a promise does not need. One run proves nothing, so each attempt runs with many seeds, and must break a promise in
//! significantly more runs than without the faults.

mod attempt;
mod laboratory;
mod ladder;
mod promise;
mod report;
mod search;
mod shrink;
mod versions;
mod words;

pub use attempt::Written;
pub use ladder::kinds;
pub use promise::Promise;
pub use report::{DurationRate, Find, HuntReport, Tested};
pub use search::{Hunt, News};
pub use versions::{Regression, Trial, VersionTrial, regressions, trials};
