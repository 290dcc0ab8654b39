//! The statistical tests of a regression. All functions are pure.

mod holm;
mod moderated;
mod power;
mod rank;

pub(crate) use holm::holm;
pub(crate) use moderated::Moderated;
pub(crate) use power::repetitions_needed;
pub(crate) use rank::{mann_whitney, smallest};
