//! Turns the events of a run into metrics, statistics and a verdict. This crate does no I/O.
//!
//! Read [`RunResult`] first. It is the content of `result.json`. [`Recorder`] turns a run into one of its variants,
//! and [`validate()`] decides whether that can be trusted. Each family of metrics is one module,
//! such as [`detection`], with its block, its rows and its collector.

pub mod bandwidth;
mod bits;
pub mod boot;
mod catalog;
mod censored;
pub mod churn;
mod collector;
pub mod conflicts;
pub mod consensus;
pub mod content;
pub mod convergence;
pub mod detection;
mod drift;
pub mod election;
pub mod epidemic;
mod event;
mod family;
pub mod fault;
mod fidelity;
mod field;
mod histogram;
mod histograms;
mod log;
pub mod membership;
mod metric;
mod metric_spec;
mod phase;
mod problem;
pub mod queues;
mod reading;
mod record;
mod recorder;
mod recording;
mod result;
mod schema;
mod series;
mod snapshot;
mod stages;
mod stall;
pub mod statistics;
mod threshold;
pub mod throughput;
mod time;
mod traffic;
mod truth;
mod unreported;
pub mod usage;
pub mod utilization;
mod validity;
pub mod workload;
mod write_sample;
mod zone_times;

pub use bandwidth::{Bandwidth, Layers, bytes_by_cause, cause_path, causes, wire_bytes_by_cause};
pub use boot::{BootResult, is_member};
pub use catalog::{all_sections, metrics, sections};
pub use censored::CensoredHistogram;
pub use churn::Churn;
pub use conflicts::Conflicts;
pub use consensus::{ConsensusResult, OpenReason, OpenSlots};
pub use content::{ContentResult, NotChecked};
pub use convergence::{Convergence, ConvergenceWindow, CriticalPath};
pub use detection::{Detection, FailureTimes, FalsePositiveDetails, RecoveryLowerBound, TrafficWindow};
pub use drift::Drift;
pub use election::ElectionResult;
pub use epidemic::{EpidemicResult, EpidemicRun, EpidemicTheory, Milestone, Rounds, StandardErrors, mean};
pub use event::{Delivery, INITIAL_WRITE, TimedEvent, TransitTimes};
pub use family::{Family, Gap};
pub use fault::FaultReport;
pub use fidelity::{Difference, differences};
pub use field::{MetricValue, Statistic};
pub use histogram::Histogram;
pub use histograms::Histograms;
pub use log::{host_name, is_host_name, is_log, log_name, stem};
pub use membership::MembershipResult;
pub use metric::{Better, Item, Level, Metric, Section};
pub use metric_spec::{MetricSpec, Percentiles};
pub use phase::Phase;
pub use problem::{
    Awaited, Direction, Leaderless, LongestStall, MissingEvents, Problem, Remedy, Severity, Split,
    StallEffect,
};
pub use queues::{QueueDepth, QueueDepths};
pub use reading::ParseResultError;
pub use record::{Measurement, Record};
pub use recorder::{EarlierRuns, InitialState, Recent, Recorder, RunOutcome};
pub use recording::{NodeTraffic, Recording, STATUS_CHANGES_MAX, StatusChange, StatusChanges};
pub use result::*;
pub use schema::RESULT_SCHEMA;
pub use series::{SAMPLES_MAX, Sample, Span, TimeSeries};
pub use snapshot::{BootTimes, Capabilities, CounterSnapshot, Interface, ProgressSample, TimedSnapshot};
pub use stages::StageResult;
pub use stall::Stall;
pub use threshold::{Selector, Threshold, ThresholdError};
pub use throughput::Throughput;
pub use traffic::PARTS;
pub use usage::{CpuQuota, MachineUsage};
pub use utilization::{Busiest, Utilization};
pub use validity::{
    BUSY_SATURATED_FRACTION, BUSY_WARNING_FRACTION, Conditions, DROPS_SATURATED_FRACTION, DetectorWarmUp,
    FEW_FAILURES, Handshaking, LAG_SATURATED_US, LAG_WARNING_US, ProbeTimeoutTooShort, RealTime,
    STALLED_SATURATED_FRACTION, STALLED_WARNING_FRACTION, validate,
};
pub use workload::WorkloadResult;
