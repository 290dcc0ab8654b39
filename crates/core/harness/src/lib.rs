//! Drives a run: it turns a scenario into a result. It knows no protocol and no backend, and prints nothing.
//!
//! Read [`Experiment`] first. It has one [`Variant`] for each cluster of a run. A variant has a [`NodeFactory`] from the [`Registry`] of
//! protocols, and a [`Backend`]. The backend starts the nodes as a [`Cluster`]. [`run_variant`] then drives the cluster through the phases,
//! writes and faults of the scenario. An [`Observer`] receives the progress.

mod backend;
mod boot;
mod change;
mod cluster;
mod experiment;
mod factory;
mod failure;
mod faults;
mod load;
mod machine;
mod network;
mod observer;
mod pool;
mod progress;
mod registry;
mod runner;
mod schedule;
mod steady;
mod stop;
mod tap;
#[cfg(test)]
mod testing;
mod variant;

pub use backend::Backend;
pub use boot::warm_boot;
pub use change::Change;
pub use cluster::{Cluster, ClusterError, Interrupted, Transfer, contacts};
pub use experiment::Experiment;
pub use factory::{NodeFactory, how_many};
pub use failure::Error;
pub use machine::{
    LoadMeter, MEMORY_SHARE, Pulse, Resources, SPARE_DESCRIPTORS, busy_share, cores, environment,
    interface_counters, room_for,
};
#[cfg(unix)]
pub use machine::{Lock, raise_descriptor_limit};
pub use network::{idle_timeout, network};
pub use observer::{NEW_LOGS, Observer, Silent};
pub use pool::{at_once, pool, repeat};
pub use progress::{Light, LiveStatus, Progress, Strain};
pub use registry::{Registry, SpecialNodes};
pub use runner::run_variant;
pub use tap::Tap;
pub use variant::{MeasuredVariant, Variant};

pub use rumormill_metrics::{
    Census, Delivery, Equipment, Interface, Look, Phase, Stall, Stamped, TransitTimes,
};
pub use rumormill_net::{Action, Impairment, Inspection, NodeCensus, NodeLook, Pace, moved};
