//! Runs one cluster in several processes, on one or several hosts.
//!
//! [`Fleet`] and [`Processes`] are the backends.
//!
//! A coordinator starts agents with a [`Launcher`], and talks to them over their standard input and output. Each agent
//! runs a share of the nodes, see [`serve`]. The [`FleetCluster`] behaves like any other cluster. Its agents send
//! counters and events in batches to the coordinator, which records them.
//!
//! Each end has a thread that reads and one that writes, so a broken connection blocks nobody. The coordinator's pings
//! compare the clocks, and show both ends that the connection works.

use std::time::Duration;

mod agent;
mod backend;
mod clock;
mod cluster;
mod form;
mod frame;
mod last_input;
mod launcher;
mod location;
mod message;
mod pipe;

pub use agent::{AgentError, AgentOptions, Hosting, Launch, LocalHosting, serve};
pub use backend::{Fleet, Processes};
pub use cluster::{FleetCluster, FleetSpec, OnLoss};
pub use launcher::{AgentCommand, Launcher, Pods};
pub use message::Setup;
pub use pipe::AgentPipe;

/// A connection without incoming data is lost after this time. The agent then ends, and the coordinator gives it up.
const SILENCE_MAX: Duration = Duration::from_secs(7);
