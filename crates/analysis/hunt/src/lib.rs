//! Finds the smallest fault that breaks an invariant of a simulated cluster.
//!
//! A [`Hunt`] follows a finite plan. It first tests the cluster without a fault. Then it tests short faults of one
//! node, longer ones, faults of several nodes, and random combinations. Some invariants only break with a later write
//! or crash. These are parts of an `TestCase`, and the search leaves out what an invariant does not need. One run
//! proves nothing, so each attempt runs with many seeds, and must break an invariant in significantly more runs than
//! without the faults.
//!
//! The scenario and its seed decide each step. The clock can only end the search early, and its [`Outcome`] is then never clean.

mod case;
mod describe;
mod evidence;
mod fault_space;
mod finding;
mod invariant;
mod plan;
mod report;
mod runner;
mod search;
mod shrink;

pub use case::RequiredWrites;
pub use fault_space::kinds;
pub use finding::{DurationRate, Finding, SavedFinding};
pub use invariant::Invariant;
pub use plan::Unfinished;
pub use report::{HuntReport, Outcome, Tested};
pub use search::{Hunt, SearchEvent};
