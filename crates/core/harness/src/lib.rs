//! Drives a run: it turns a scenario into a result. It knows no protocol and no backend, and prints nothing.
//!
//! Read [`Experiment`] first. It has one [`Variant`] for each cluster of a run. A variant has a [`NodeFactory`]
//! from the [`Registry`] of protocols, and a [`Backend`]. The backend starts the nodes as a [`Cluster`].
//! [`BootedCluster`] then drives the cluster through the phases, writes and faults of the scenario.
//! A [`Progress`] receives the progress.

mod backend;
mod boot;
mod change;
mod cluster;
mod dispatch;
mod exits;
mod experiment;
mod factory;
mod failure;
mod faults;
mod machine;
mod network;
mod observer;
mod pool;
mod progress;
mod registry;
mod remote;
mod runner;
mod schedule;
mod stable_cluster;
mod steady;
mod steps;
mod stop;
#[cfg(test)]
mod testing;
mod variant;
mod workload;

pub use backend::{Backend, Demand};
pub use boot::warm_boot;
pub use change::Change;
pub use cluster::{Cluster, ClusterError, Interrupted, Transfer, contacts};
pub use experiment::Experiment;
pub use factory::{NodeFactory, describe_size};
pub use failure::Error;
pub use machine::{
    Contention, Gauge, Lock, MEMORY_FRACTION, Resources, SPARE_DESCRIPTORS, StallMonitor, UsageMeter,
    busy_fraction, cores, environment, interface_counters, max_parallel_runs, raise_descriptor_limit,
    set_jobs, thread_cpu_time, usable_cores,
};
pub use network::{idle_timeout, network};
pub use observer::Observer;
pub use pool::{parallel_map, pool, repeat};
pub use progress::{LiveStatus, LiveWrites, LoadLevel, MachineLoad, NEW_LOGS, Progress, Silent};
pub use registry::{Registry, SpecialNodes};
pub use remote::{MeasurementSchedule, OUTAGE_MAX, RemoteCluster};
pub use runner::BootedCluster;
pub use steps::Steps;
pub use variant::{MeasuredVariant, Variant};

pub use rumormill_metrics::{
    BootTimes, Capabilities, CounterSnapshot, Delivery, Interface, Phase, ProgressSample, Stall, TimedEvent,
    TransitTimes,
};
pub use rumormill_net::{
    Action, ClockRate, ContentQuery, ContentReport, Impairment, Inspection, NodeProgress, NodeSnapshot, moved,
};
