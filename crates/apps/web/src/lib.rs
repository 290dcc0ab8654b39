//! The live page for `--watch` and the observer that feeds it.
//!
//! [`Watch`] follows a run on any backend without affecting its result, and turns its events into [`Part`]s.
//! [`SITE`] contains the page that draws them.

mod changes;
mod outline;
mod site;
mod statuses;
#[cfg(test)]
mod tests;
mod watch;

pub use crate::{
    site::SITE,
    watch::{Part, Watch},
};
