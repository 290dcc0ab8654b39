//! The coordinator: takes a cluster through a case and produces its result, whatever the protocol or backend. To
//! launch nodes on other hosts, it relies on the `fleet` backend (`crates/backends/fleet`).
//!
//! Start with [`Variant`], which binds one case of a matrix to a [`NodeFactory`] from the protocol
//! [`Registry`] and to a [`Backend`]. The backend starts the nodes as a [`Cluster`], and [`BootedCluster`]
//! drives them through the scenario's phases, workload and faults.
//!
//! This crate prints nothing. Implement [`Progress`] to receive status updates.

mod boot;
mod cluster;
mod dispatch;
mod factory;
mod faults;
mod log;
mod machine;
mod memory_estimate;
mod network;
mod pool;
mod preload;
mod progress;
mod registry;
mod remote;
mod runner;
mod schedule;
mod stable_cluster;
mod steady;
mod step;
mod stop;
#[cfg(test)]
mod testing;
mod variant;
mod workload;

pub use boot::warm_boot;
pub use cluster::{Cluster, Interrupted, RecordBurst, TransportSetup, contacts};
pub use factory::{NodeFactory, describe_size};
pub use log::{host_name, is_host_name, is_log, log_name, stem};
pub use machine::{
    ContentionDetector, Lock, MemoryWatch, ProcessMeter, Resources, SPARE_DESCRIPTORS, StallMonitor,
    UsageMeter, UsageSampler, busy_fraction, cores, environment, ignores_hangups, machine_cores,
    max_parallel_runs, processes_in, raise_descriptor_limit, set_jobs, thread_cpu_time, usable_cores,
};
pub use memory_estimate::{check_memory, memory_bytes};
pub use network::network;
pub use pool::pool;
pub use progress::{
    IN_PROGRESS_LOGS_DIR, NoProgress, Progress,
    live_run::LiveRun,
    status::{LiveStatus, LiveWrites, LoadLevel, MachineLoad},
};
pub use registry::{Registry, SpecialNodes};
pub use remote::{MAX_OUTAGE, MeasurementSchedule, PacketCounts, RemoteCluster, SocketCounts};
pub use runner::booted::BootedCluster;
pub use stable_cluster::Settling;
pub use variant::{
    Variant,
    backend::{Backend, ResourceNeeds},
    comparison,
};

pub use rumormill_net::{
    Action, ClockRate, Impairment, Inspection, NodeProgress, NodeSnapshot, StateQuery, StateReport,
    address_after_changes,
};
pub use rumormill_recorder::{
    CounterSnapshot, DeliveryBatch, INITIAL_WRITE, InterfaceCounter, ProgressSample, Stall, TimedEvent,
    unsupported,
};
pub use rumormill_results::Phase;
