//! Result schema, histograms, statistics and verdicts. This crate does no I/O.
//!
//! Read [`RunResult`] first. It is the content of `result.json`. [`judge`] decides whether a result can be
//! trusted.

mod awaited;
pub mod bandwidth;
pub mod boot;
mod catalogue;
pub mod conflicts;
pub mod consensus;
pub mod convergence;
pub mod detection;
pub mod election;
pub mod epidemic;
mod family;
pub mod fault;
mod fidelity;
mod field;
mod figure;
mod figure_spec;
mod histogram;
mod judge;
mod limit;
pub mod load;
mod log;
pub mod membership;
mod metric;
mod noise;
mod problem;
pub mod queues;
mod reading;
mod record;
mod recording;
mod regression;
mod result;
mod schema;
mod series;
pub mod shards;
mod split;
pub mod statistics;
pub mod turnover;
mod unreported;

pub use awaited::Awaited;
pub use bandwidth::{Bandwidth, Layers, bytes_by_cause, cause_path, causes, wire_bytes_by_cause};
pub use boot::Boot;
pub use catalogue::{all_sections, figures, sections};
pub use conflicts::Conflicts;
pub use consensus::{Consensus, OpenReason, OpenSlots};
pub use convergence::{Convergence, LastTimes, WritesAt};
pub use detection::{DeathsInReach, Detection, FailureTimes, FalseDeathSpan, RecoveryAtLeast};
pub use election::Election;
pub use epidemic::{Epidemic, EpidemicTheory, Milestone, Rounds, StandardErrors, mean};
pub use family::{Family, Gap};
pub use fault::FaultReport;
pub use fidelity::{Difference, differences};
pub use field::{Measured, Statistic};
pub use figure::{Better, Figure, Item, Level, Section};
pub use figure_spec::{FigureSpec, Percentiles};
pub use histogram::Histogram;
pub use judge::{
    BUSY_SATURATED_SHARE, BUSY_WARNING_SHARE, Conditions, DROPS_SATURATED_SHARE, FEW_FAILURES, Handshaking,
    LAG_SATURATED_US, LAG_WARNING_US, Learning, LongestStall, ProbeTimeoutTooShort, RealTime,
    STALLED_SATURATED_SHARE, STALLED_WARNING_SHARE, StallEffect, judge,
};
pub use limit::Limit;
pub use load::LoadReport;
pub use log::{host_name, is_host_name, is_log, log_name, stem};
pub use membership::Membership;
pub use metric::{Histograms, Metric};
pub use noise::{
    Part, alarm_errors, bandwidth_errors, error_of_count, seed_differences, time_errors, wire_parts,
};
pub use problem::Problem;
pub use queues::{QueueDepth, QueueDepths};
pub use record::Record;
pub use recording::{NodeTraffic, OPINIONS_MAX, Opinion, Opinions, Recording};
pub use regression::{
    Answer, Cell, Compared, Counted, Diff, Finding, Growth, Method, Row, across, can_answer, diff, growths,
};
pub use result::*;
pub use schema::RESULT_SCHEMA;
pub use series::{SAMPLES_MAX, Sample, Series, Span};
pub use shards::{Shards, UnservedAt};
pub use split::{Leaderless, Split};
pub use turnover::Turnover;
