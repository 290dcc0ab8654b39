//! Properties that hold for random scenarios.
//!
//! Most laws pass scenario text to the binary and read `summary.json`, so they know nothing of its internals.
//! `cargo test` checks a fixed sample. For a campaign with new scenarios, set the number of cases per law:
//!
//! ```sh
//! PROPTEST_CASES=200 cargo test --test laws
//! ```
//!
//! A failure is shrunk and printed as a scenario file. Once it is fixed, save the file in `cases/LAW/`, where
//! it is checked before the random ones.

mod accounting;
mod advice;
mod answers;
#[path = "../common/mod.rs"]
mod common;
mod defaults;
mod equivalence;
mod gate;
mod generator;
mod outcomes;
mod outputs;
mod program;
mod recovery;
mod runner;
mod samples;
mod scenario;
mod series;
mod settings;
mod summaries;
mod traces;
mod workloads;
