//! Fault injection search: finds the smallest fault that violates an invariant in a simulated cluster.
//!
//! A [`Hunt`] follows a finite plan. It starts with a fault-free cluster, then moves on to short and long
//! single-node faults, multi-node faults, and random combinations. Some violations only show up with a later
//! write or crash, so test cases include these too. As in property-based testing, a failing case is then
//! shrunk to what the violation really needs.
//!
//! One run proves nothing, so each case runs with many seeds and must fail significantly more often than it
//! does without its faults.
//!
//! The search is deterministic for a given scenario and seed. The time budget can only cut it short, in which
//! case its [`Outcome`] is never `Clean`.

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
pub use fault_space::fault_kinds;
pub use finding::{DurationRate, Finding};
pub use invariant::Invariant;
pub use plan::RemainingWork;
pub use report::{Coverage, HuntReport, Outcome};
pub use search::{Hunt, SearchEvent};
