//! Validates a [`Scenario`](crate::Scenario), and works out what follows from it.

mod crash_round;
pub(crate) mod differences;
mod drain;
mod faults;
pub(crate) mod fidelity;
mod history;
pub(crate) mod mode;
pub(crate) mod plan;
mod repetitions;
pub(crate) mod rules;
mod shape;
mod size;
mod state;
pub(crate) mod support;
pub(crate) mod unused_keys;
pub(crate) mod validated;
mod validation;
mod work;
mod writers;
