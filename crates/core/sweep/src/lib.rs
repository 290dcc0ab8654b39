//! Many runs of a scenario, with its matrix and repetitions, and the files of their results. The crate prints nothing.
//!
//! A [`Plan`] lists the runs. [`measure_and_save`] measures them into a [`Destination`], and returns an [`Outcome`].
//! Analyses that only need values call [`results`] or [`metrics`]. All three report to a [`SweepProgress`]. Simulated
//! runs share the cores of the machine.

mod destination;
pub mod files;
mod parallel;
mod plan;
mod progress;
mod resume;
mod run;
mod summary;
mod task;
mod values;

pub use destination::Destination;
pub use plan::Plan;
pub use progress::{SweepProgress, announcement};
pub use run::{OneRun, Outcome, measure_and_save};
pub use summary::SweepSummary;
pub use values::{metrics, results};
