//! Simulates rumor spreading on a complete graph, the model behind most published results on gossip. It
//! scales to millions of nodes.
//!
//! [`Epidemic`] defines the rules, [`Trajectory`] is the outcome of one repetition, and [`Theory`] holds the
//! analytical predictions.

mod bits;
mod clocks;
mod population;
mod repetition;
mod rules;
mod settings;
mod targets;
mod theory;
mod trajectory;

pub use rules::{CallSchedule, Spread, StopRule};
pub use settings::Epidemic;
pub use theory::{Prediction, Theory};
pub use trajectory::Trajectory;
