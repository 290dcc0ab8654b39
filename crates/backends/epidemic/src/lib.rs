//! Simulates a rumor among up to millions of nodes that can all reach each other. Published results about
//! gossip use this model.
//!
//! Read [`Epidemic`] first, which has the rules. [`Course`] is the result of one repetition, and [`Theory`]
//! has the values from the literature. [`experiment`] makes this crate the backend of a scenario.

mod backend;
mod bits;
mod clocks;
mod course;
mod interest;
mod population;
mod settings;
mod targets;
mod theory;

pub use backend::experiment;
pub use course::{Course, MILESTONES_PERCENT};
pub use settings::Epidemic;
pub use theory::Theory;
