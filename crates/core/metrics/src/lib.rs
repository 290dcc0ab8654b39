//! Result schema, histograms, statistics and verdicts. This crate does no I/O.
//!
//! Read [`RunResult`] first. It is the content of `result.json`. [`judge`] decides whether a result can be
//! trusted.

mod awaited;
mod bandwidth;
mod boot;
mod catalogue;
mod conflicts;
mod consensus;
mod convergence;
mod detection;
mod election;
mod epidemic;
mod fault;
mod fidelity;
mod figure;
mod histogram;
mod judge;
mod limit;
mod load;
mod log;
mod membership;
mod metric;
mod noise;
mod problem;
mod queues;
mod record;
mod recording;
mod regression;
mod result;
mod schema;
mod series;
mod shards;
mod split;
pub mod statistics;
mod turnover;

pub use awaited::Awaited;
pub use bandwidth::*;
pub use boot::*;
pub use catalogue::{all_sections, cause_path, causes, figures, sections};
pub use conflicts::*;
pub use consensus::*;
pub use convergence::*;
pub use detection::*;
pub use election::*;
pub use epidemic::*;
pub use fault::*;
pub use fidelity::{Difference, differences};
pub use figure::{Better, Figure, Level, Measured, Section};
pub use histogram::Histogram;
pub use judge::{
    BUSY_SATURATED_SHARE, BUSY_WARNING_SHARE, Conditions, DROPS_SATURATED_SHARE, FEW_FAILURES, Handshaking,
    LAG_SATURATED_US, LAG_WARNING_US, Learning, LongestStall, ProbeTimeoutTooShort, RealTime,
    STALLED_SATURATED_SHARE, STALLED_WARNING_SHARE, StallEffect, judge,
};
pub use limit::Limit;
pub use load::*;
pub use log::{host_name, is_host_name, is_log, log_name, stem};
pub use membership::*;
pub use metric::{Histograms, Metric};
pub use noise::{
    Part, alarm_errors, bandwidth_errors, error_of_count, seed_differences, time_errors, wire_parts,
};
pub use problem::Problem;
pub use queues::*;
pub use record::Record;
pub use recording::{NodeTraffic, OPINIONS_MAX, Opinion, Opinions, Recording};
pub use regression::{
    Answer, Cell, Compared, Counted, Diff, Finding, Growth, Method, Row, across, can_answer, diff, growths,
};
pub use result::*;
pub use schema::RESULT_SCHEMA;
pub use series::{SAMPLES_MAX, Sample, Series, Span};
pub use shards::*;
pub use split::{Leaderless, Split};
pub use turnover::*;
