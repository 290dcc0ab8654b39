//! Simulates rumor spreading on a complete graph, the model behind most published results on gossip. It
//! scales to millions of nodes.
//!
//! [`Epidemic`] defines the rules, [`Trajectory`] is the outcome of one repetition, and [`Theory`] holds the
//! analytical predictions. Use [`simulate`] to run a scenario.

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
