//! Runs unmodified programs, written in any language, as the nodes of a scenario.
//!
//! A [`Recipe`] describes how to start a program and parse its log, and [`variant`] turns a scenario that
//! names one into a runnable variant. [`launch`] gives each node its own network namespace and routes every
//! packet through a userspace switch that applies the network model. [`enter_sandbox`] wraps the run in a
//! sandbox so that no program can outlive it.
//!
//! Namespaces only exist on Linux, so this crate is empty on other platforms.

#![cfg(target_os = "linux")]

mod address;
mod backend;
mod capacity;
mod check;
mod cluster;
mod host;
mod leave;
mod line_kind;
mod log;
mod node;
mod pattern;
mod priority;
mod process;
mod recipe;
mod sandbox;
mod spec;
mod steady_after;
mod subject;
mod suspicions;
mod switch;
mod template;
#[cfg(test)]
mod testing;
mod view;
mod watchdog;
mod work_dir;
mod write_template;

pub use address::MAX_NODES;
pub use backend::{carries_json, protocol, variant};
pub use check::{CheckReport, PatternCheck, check};
pub use cluster::{BOOT_TIMEOUT, launch};
pub use host::DESCRIPTORS_PER_NODE;
pub use leave::LeaveMethod;
pub use pattern::Pattern;
pub use recipe::{EventPatterns, MemberQuery, Recipe};
pub use sandbox::{enter_sandbox, serve_as_init};
pub use spec::{ProgramClusterSpec, UnexpectedExits};
pub use steady_after::SteadyAfter;
pub use subject::declaration;
pub use template::Template;
