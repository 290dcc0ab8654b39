//! Runs a scenario: the cluster trait, phases, faults, the runner and the recorder.

mod bandwidth;
mod boot;
mod cluster;
mod faults;
mod load;
mod machine;
mod progress;
mod queues;
mod recorder;
mod runner;
mod schedule;
mod steady;
mod stop;
mod tap;
#[cfg(test)]
mod testing;
mod traffic;

pub use boot::warm_boot;
pub use cluster::{
    Census, Cluster, ClusterError, Delivery, Equipment, Interface, Interrupted, Look, Stamped, Transfer,
    TransitTimes, contacts,
};
pub use machine::{Load, Pulse, Resources, Stall, busy_share, environment, interface_counters};
#[cfg(unix)]
pub use machine::{Lock, raise_descriptor_limit};
pub use progress::{Light, Phase, Progress, Snapshot, Strain};
pub use runner::run_variant;
pub use tap::Tap;

pub use rumormill_net::{Action, Impairment, Inspection, NodeCensus, NodeLook, Pace, moved};
