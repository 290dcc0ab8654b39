//! Repeats published results, and compares gossip libraries in the same scenarios. All runs are simulated.
//!
//! - [`papers`] compares runs with the values of a publication.
//! - [`league`] ranks several libraries in the same scenarios.
//! - [`throughput`] ranks them by the rate of writes that they sustain.
//! - [`found`] searches for the smallest fault that breaks each library.
//!
//! Each takes minutes, so it passes each answer to a callback as soon as it exists. A [`Store`] keeps the measured metrics, or has earlier ones.

pub mod found;
pub mod league;
mod libraries;
pub mod papers;
mod published;
mod ranking;
mod scenario_file;
mod store;
pub mod throughput;

pub use published::{Agreement, Comparison, Paper, Published, Reproduction, agreeing};
pub use ranking::Ranking;
pub use store::Store;
