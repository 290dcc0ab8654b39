//! Measures two versions of a program in turn, until it is clear whether the new one is worse.
//!
//! A [`Gate`] has the options. [`Gate::build`] returns the [`Programs`] of both versions, [`Gate::choose_protocol`] the protocol that they
//! run, and [`Gate::run`] a [`GateReport`]. Each run is a process of its own, with the command line of rumormill.

mod advice;
mod base;
mod compare;
mod copy;
mod faults;
mod options;
mod programs;
mod protocol;
mod running;
mod version;

pub use compare::{GateReport, GateVerdict};
pub use options::Gate;
pub use programs::Programs;
