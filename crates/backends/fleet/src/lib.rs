//! Runs one cluster in several processes, on one or several hosts.
//!
//! [`Fleet`] and [`Processes`] are the backends.
//!
//! A coordinator starts agents with a [`Launcher`], and talks to them over their standard input and output.
//! Each agent runs a share of the nodes, see [`serve`]. The [`FleetCluster`] behaves like any other cluster.
//! Its agents get actions and questions ahead, and carry them out on time. They send events and answers to the
//! coordinator, which records them. So the distance between both changes no metric.
//! Between each other, the agents send test packets, which find firewalls and loss, and compare their clocks.
//!
//! Each end has a thread that reads and one that writes, so a broken connection blocks nobody. The coordinator's pings
//! compare the clocks, and show both ends that the connection works.

use std::{
    hash::{BuildHasher, RandomState},
    thread,
};

use rumormill_harness::ClusterError;

mod agent;
mod backend;
mod clock;
mod cluster;
mod encoding;
mod frame;
mod last_input;
mod launcher;
mod location;
mod message;
mod pipe;
mod upload;

pub use agent::{AgentError, AgentOptions, Hosting, Interface, Launch, LocalHosting, serve};
pub use backend::{Fleet, HostOptions, Processes};
pub use cluster::{FleetCluster, FleetSpec};
pub use launcher::{Launcher, PodTemplate, Pods};
pub use message::Setup;
pub use pipe::{AgentPipe, AgentStart};

/// Starts a thread. Fails if the operating system refuses it.
fn spawn<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<thread::JoinHandle<T>, ClusterError> {
    thread::Builder::new().spawn(work).map_err(ClusterError::NoThread)
}

/// A number that differs between runs.
fn random_number() -> u64 {
    RandomState::new().hash_one(())
}
