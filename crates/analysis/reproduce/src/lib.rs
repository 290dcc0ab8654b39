//! Repeats published results, and compares gossip libraries in the same scenarios. All runs are simulated.
//!
//! - [`papers`] compares runs with the values of a publication.
//! - [`league`] ranks several libraries in the same scenarios.
//! - [`found`] searches for the smallest fault that breaks each library.
//!
//! Each takes minutes, so it passes each answer to a callback as soon as it exists. A [`Store`] keeps the measured
//! metrics, or has earlier ones.

pub mod found;
pub mod league;
pub mod papers;
mod published;
mod scenario_file;
mod shipped;
mod store;

pub use published::{Agreement, Comparison, Paper, Published, Reproduction, agreeing};
pub use store::Store;
