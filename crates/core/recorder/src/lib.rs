//! Turns the events of a run into its metrics and warnings. This crate does no I/O.
//!
//! Start with the [`Recorder`]. It keeps the ground truth (`truth`) and the byte counters (`traffic`), and passes
//! what it observes to one `collector` per group of metrics. At the end, these write their values into a
//! [`Run`](rumormill_results::Run), and `validity` decides whether it can be trusted.

mod collector;
mod input;
mod moments;
mod recorder;
mod time;
mod traffic;
mod truth;
mod validity;

pub use self::{
    collector::detection::MIN_RECOVERY_WAIT,
    input::*,
    recorder::{EarlierRuns, InitialState, RecentWriteStats, Recorder},
    traffic::{SNAPSHOT_INTERVALS, links::uplink_limits, message_types::wire_bytes_by_category},
    validity::{
        BUSY_SATURATED_FRACTION, BUSY_WARNING_FRACTION, DROPS_SATURATED_FRACTION, LAG_SATURATED_US,
        LAG_WARNING_US, MEMORY_STALL_SATURATED_FRACTION, MEMORY_STALL_WARNING_FRACTION, stall::Stall,
        unsupported,
    },
};
