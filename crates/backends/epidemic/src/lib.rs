//! Simulates a rumor among up to millions of nodes that can all reach each other. Published results about
//! gossip use this model.
//!
//! Read [`Epidemic`] first, which has the rules. [`Trajectory`] is the result of one repetition, and [`Theory`]
//! has the values from the literature. [`simulate`] runs a scenario.

mod bits;
mod clocks;
mod interest;
mod population;
mod run;
mod settings;
mod targets;
mod theory;
mod trajectory;

pub use run::simulate;
pub use settings::Epidemic;
pub use theory::Theory;
pub use trajectory::{MILESTONES_PERCENT, Trajectory};
