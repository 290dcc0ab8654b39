//! Plans, schedules and saves the runs of a scenario. The crate prints nothing.
//!
//! A [`Plan`] lists one run per variant, sweep point and seed. [`measure_and_save`] measures them into a
//! [`Destination`] and returns their summary. A single run takes the same path as a sweep of thousands.

mod destination;
pub mod files;
mod fingerprint;
mod plan;
mod replay;
mod resume;
mod run;
mod schedule;

pub use destination::{Destination, Draft, Outcome};
pub use plan::Plan;
pub use rumormill_report::export::KeyColumns;
pub use run::measure_and_save;
pub use schedule::SweepProgress;
