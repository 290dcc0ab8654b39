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
mod formed;
mod machine;
mod network;
mod observer;
mod pool;
mod progress;
mod registry;
mod remote;
mod runner;
mod schedule;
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
pub use factory::{NodeFactory, how_many};
pub use failure::Error;
pub use machine::{
    Contention, Gauge, Lock, MEMORY_SHARE, Pulse, Resources, SPARE_DESCRIPTORS, UsageMeter, busy_share,
    cores, environment, interface_counters, raise_descriptor_limit, room_for, set_jobs, thread_cpu_time,
    usable_cores,
};
pub use network::{idle_timeout, network};
pub use observer::Observer;
pub use pool::{parallel_map, pool, repeat};
pub use progress::{Light, LiveStatus, LiveWrites, NEW_LOGS, Progress, Silent, Strain};
pub use registry::{Registry, SpecialNodes};
pub use remote::{OUTAGE_MAX, RemoteCluster, Timetable};
pub use runner::BootedCluster;
pub use steps::Steps;
pub use variant::{MeasuredVariant, Variant};

pub use rumormill_metrics::{
    BootStamps, Capabilities, CounterSnapshot, Delivery, Interface, Look, Phase, Stall, TimedEvent,
    TransitTimes,
};
pub use rumormill_net::{
    Action, ContentQuery, ContentReport, Impairment, Inspection, NodeLook, NodeSnapshot, Pace, moved,
};
