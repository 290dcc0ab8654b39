//! Result schema, histograms, byte ledger, statistics and verdicts. This crate does no I/O.
//!
//! Read [`RunResult`] first. It is the content of `result.json`. [`judge`] decides whether a result can be
//! trusted.

mod awaited;
mod catalogue;
mod fault_kind;
mod fault_words;
mod fidelity;
mod figure;
mod histogram;
mod ip;
mod judge;
mod ledger;
mod limit;
mod log;
mod metric;
mod noise;
mod printable;
mod problem;
mod recording;
mod regression;
mod result;
mod schema;
mod series;
mod settings;
mod split;
pub mod statistics;
mod unit;
pub mod units;

pub use awaited::Awaited;
pub use catalogue::{all_sections, cause_path, causes, figures, sections};
pub use fault_kind::FaultKind;
pub use fault_words::FaultWords;
pub use fidelity::{Difference, differences};
pub use figure::{Better, Figure, Level, Measured, Section};
pub use histogram::Histogram;
pub use ip::IpVersion;
pub use judge::{
    BUSY_SATURATED_SHARE, BUSY_WARNING_SHARE, Conditions, DROPS_SATURATED_SHARE, FEW_FAILURES, Handshaking,
    LAG_SATURATED_US, LAG_WARNING_US, Learning, LongestStall, ProbeTimeoutTooShort, RealTime,
    STALLED_SATURATED_SHARE, STALLED_WARNING_SHARE, StallEffect, judge,
};
pub use ledger::{Ledger, ZONES_MAX};
pub use limit::Limit;
pub use log::{host_name, is_host_name, is_log, log_name, stem};
pub use metric::{Histograms, Metric};
pub use noise::{
    Part, alarm_errors, bandwidth_errors, error_of_count, seed_differences, time_errors, wire_parts,
};
pub use printable::{is_hidden, printable, printable_lines};
pub use problem::Problem;
pub use recording::{NodeTraffic, OPINIONS_MAX, Opinion, Opinions, Recording};
pub use regression::{
    Answer, Cell, Compared, Counted, Diff, Finding, Growth, Method, Row, across, can_answer, diff, growths,
};
pub use result::*;
pub use schema::RESULT_SCHEMA;
pub use series::{SAMPLES_MAX, Sample, Series, Span};
pub use split::{Leaderless, Split};
pub use unit::Unit;
