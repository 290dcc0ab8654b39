//! Computes metrics, statistics and a validity verdict from a run's events. This crate does no I/O.
//!
//! Start with [`RunResult`], which is the content of `result.json`. A [`Recorder`] consumes events and
//! produces a [`VariantResult`], and [`validate()`] decides whether it can be trusted. Each metric group,
//! such as [`detection`], has a module with its result type, catalog entries and collector.

pub mod bandwidth;
mod bits;
pub mod boot;
mod catalog;
pub mod catch_up;
mod censored;
pub mod churn;
mod collector;
pub mod conflicts;
pub mod consensus;
pub mod consistency;
pub mod convergence;
mod delivery_batch;
pub mod detection;
mod drift;
pub mod election;
mod event;
pub mod fault;
mod fidelity;
mod field;
mod group;
mod histogram;
mod histograms;
mod log;
pub mod membership;
mod metric;
mod metric_spec;
mod phase;
mod problem;
pub mod queues;
mod raw_data;
mod reading;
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

pub use bandwidth::{
    Bandwidth, Layers, bytes_by_category, categories, category_path, wire_bytes_by_category,
};
pub use boot::{BootResult, is_member};
pub use catalog::{all_sections, metrics, metrics_from, sections};
pub use catch_up::CatchUpResult;
pub use censored::CensoredHistogram;
pub use churn::Churn;
pub use conflicts::Conflicts;
pub use consensus::{ConsensusResult, OpenReason, OpenSlots};
pub use consistency::{ConsistencyResult, NotChecked};
pub use convergence::{Convergence, ConvergenceWindow};
pub use delivery_batch::DeliveryBatch;
pub use detection::{Detection, FalsePositiveDetails, RecoveryLowerBound};
pub use drift::Drift;
pub use election::ElectionResult;
pub use event::{INITIAL_WRITE, TimedEvent};
pub use fault::FaultReport;
pub use fidelity::{Difference, differences};
pub use field::{MetricValue, Statistic};
pub use group::{MetricGroup, UnsupportedMetric};
pub use histogram::Histogram;
pub use histograms::Histograms;
pub use log::{host_name, is_host_name, is_log, log_name, stem};
pub use membership::MembershipResult;
pub use metric::{Better, Item, Level, Metric, Section};
pub use metric_spec::{DistributionSpec, MetricSpec};
pub use phase::Phase;
pub use problem::{
    Direction, LongestStall, MissingEvents, NoLeaderReason, Problem, PropagatedEvent, Remedy, Severity,
    SplitBrainCauses, StallEffect,
};
pub use queues::{QueueDepth, QueueDepths};
pub use raw_data::{Measurement, RawData};
pub use reading::{ParseResultError, SchemaMismatch};
pub use recorder::{EarlierRuns, InitialState, RecentWriteStats, Recorder, RunOutcome};
pub use recording::{NodeTraffic, Recording, STATUS_CHANGES_MAX, StatusChange, StatusChanges};
pub use result::*;
pub use schema::RESULT_SCHEMA;
pub use series::{SAMPLES_MAX, SampledRate, SeriesInterval, TimeSeries, downsample};
pub use snapshot::{Capabilities, CounterSnapshot, InterfaceCounter, ProgressSample, TimedSnapshot};
pub use stages::StageResult;
pub use stall::Stall;
pub use statistics::mean;
pub use threshold::{Selector, Threshold, ThresholdError};
pub use throughput::Throughput;
pub use traffic::SNAPSHOT_INTERVALS;
pub use usage::{CpuQuota, MachineUsage};
pub use utilization::{Busiest, Utilization};
pub use validity::{
    BUSY_SATURATED_FRACTION, BUSY_WARNING_FRACTION, Conditions, DROPS_SATURATED_FRACTION, DetectorWarmUp,
    HandshakeCause, LAG_SATURATED_US, LAG_WARNING_US, MEMORY_STALL_SATURATED_FRACTION,
    MEMORY_STALL_WARNING_FRACTION, ProbeTimeoutTooShort, RealTimeConditions, validate,
};
pub use workload::{ValueFileStats, WorkloadResult};
