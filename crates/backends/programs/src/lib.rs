//! Runs unmodified programs, in any language, as the nodes of a scenario.
//!
//! Read [`Recipe`] first. It describes how to start a program, and what its log lines mean. [`launch`]
//! creates the nodes, each in its own network namespace. A switch sends every packet through the modelled
//! network. [`enter`] moves a run into a sandbox. When the sandbox ends, all its programs end.
//!
//! [`variant`] makes this crate the backend of a scenario.

mod address;
mod backend;
mod capacity;
mod check;
mod cluster;
mod error;
mod finding;
mod footprint;
mod host;
mod leave;
mod line_kind;
mod log;
mod machine;
mod node;
mod packet;
mod pattern;
mod priority;
mod process;
mod recipe;
mod sandbox;
mod spec;
mod steady_after;
mod suspicions;
mod switch;
mod template;
#[cfg(test)]
mod testing;
mod view;
mod watchdog;
mod work_dir;
mod write_template;

pub use address::NODES_MAX;
pub use backend::{protocol, variant};
pub use capacity::{ResourceCapacity, capacities};
pub use check::{CheckReport, check};
pub use cluster::{BOOT_MAX, launch};
pub use error::ProgramError;
pub use finding::PatternFinding;
pub use footprint::{CpuSample, ProgramFootprint, measure};
pub use host::DESCRIPTORS_PER_NODE;
pub use leave::Leave;
pub use pattern::Pattern;
pub use recipe::{EventPatterns, MemberQuery, Recipe};
pub use sandbox::{enter, serve_as_init};
pub use spec::{Spec, UnexpectedExits};
pub use steady_after::SteadyAfter;
pub use template::Template;
