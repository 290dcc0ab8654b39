//! Repeats published results. All runs are simulated.
//!
//! [`papers`] compares runs with the values of a publication. This takes minutes, so it passes each answer to a callback as
//! soon as it exists. A [`Store`] keeps the measured metrics, or has earlier ones.

mod estimate;
mod interval;
pub mod papers;
mod published;
mod store;

pub use published::{Agreement, Comparison, Paper, Published, Reproduction, agreeing};
pub use store::Store;
