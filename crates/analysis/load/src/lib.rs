//! Load testing: finds a cluster's maximum sustained write rate and its bottleneck.
//!
//! Start with [`measure_and_save`], which measures a series of *steps* for each variant of a [`LoadTest`]. A step is
//! an ordinary run on a fresh cluster, at one write rate. `light_load` finds the latency that the variant needs,
//! `search` chooses the rates, `state` the keys, `plan` builds each step's scenario, and `evaluate` decides whether
//! it passed. `bottleneck` and `network` then diagnose the limit, and `conclusion` turns the steps into an entry of
//! the summary.

mod bottleneck;
mod conclusion;
mod defaults;
mod evaluate;
mod light_load;
mod load_test;
mod network;
mod plan;
mod run;
mod search;
mod state;
mod variant_test;

pub use defaults::{STATE_KEYS, add_defaults};
pub use load_test::LoadTest;
pub use run::measure_and_save;
