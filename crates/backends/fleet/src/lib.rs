//! Runs a cluster across several processes ([`Processes`]) or hosts ([`Fleet`]).
//!
//! The coordinator starts agents with a [`Launcher`] and talks to them over stdin and stdout. Each agent runs
//! a range of nodes (see [`serve`]), and [`FleetCluster`] presents them to the harness as one cluster.
//! Actions and queries are sent ahead of time and executed on schedule, so the latency between coordinator
//! and agents doesn't affect any metric. Agents also probe each other to detect firewalls, measure packet
//! loss and estimate clock offsets.
//!
//! Both ends use dedicated reader and writer threads, so a stalled connection blocks nothing else. The
//! coordinator's pings serve as both clock samples and keep-alives.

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
mod event_queue;
mod frame;
mod inputs;
mod last_input;
mod launcher;
mod location;
mod message;
mod pipe;
mod upload;

pub use agent::{AgentError, AgentOptions, Interface, LaunchParams, LocalNodeHost, NodeHost, serve};
pub use backend::{Fleet, HostOptions, Processes};
pub use cluster::{FleetCluster, FleetSpec};
pub use encoding::encode_report;
pub use event_queue::EventQueue;
pub use launcher::{Launcher, PodTemplate, Pods};
pub use message::AgentSetup;
pub use pipe::{AgentPipe, AgentSpawner};

/// Like [`thread::spawn`], but returns an error instead of panicking.
fn spawn<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<thread::JoinHandle<T>, ClusterError> {
    thread::Builder::new().spawn(work).map_err(ClusterError::NoThread)
}

/// A number that differs between runs.
fn random_number() -> u64 {
    RandomState::new().hash_one(())
}

/// Joins several errors into one message, followed by their distinct hints.
fn join_errors(errors: &[String]) -> String {
    let mut messages = Vec::new();
    let mut all_hints = Vec::new();
    for error in errors {
        let (message, hints) = rumormill_protocol::split_hints(error);
        messages.push(message);
        if !all_hints.contains(&hints) {
            all_hints.push(hints);
        }
    }

    messages.join("; ") + &all_hints.concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_errors_end_with_their_distinct_hints() {
        let errors = ["a\nhint: x", "b", "c\nhint: x", "d\nhint: y"].map(str::to_owned);
        assert_eq!(join_errors(&errors), "a; b; c; d\nhint: x\nhint: y");
    }
}
