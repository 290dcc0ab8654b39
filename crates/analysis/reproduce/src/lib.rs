//! Reproduces published gossip results in the simulator.
//!
//! [`papers`] runs a publication's scenario and compares the measurements with the published values. This
//! takes minutes, so each result is passed to a callback as soon as it is ready. A [`ResultStore`] saves new
//! measurements or loads earlier ones.

mod estimate;
mod interval;
pub mod papers;
mod published;
mod store;

pub use published::{Agreement, Comparison, Paper, PublishedValue, Reproduction, agreement_summary};
pub use store::ResultStore;
