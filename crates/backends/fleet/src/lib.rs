//! Runs a cluster across several processes ([`Processes`]) or hosts ([`Fleet`]).
//!
//! The coordinator starts agents with a [`Launcher`] and talks to them over stdin and stdout. Each agent runs
//! a range of nodes (see [`serve`]), and [`FleetCluster`] presents them as one cluster.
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

use itertools::Itertools;
use rumormill_protocol::Error;

pub(crate) mod address;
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

pub use address::Interface;
pub use agent::{AgentOptions, LaunchParams, LocalNodeHost, NodeHost, serve};
pub use backend::{Fleet, Processes};
pub use cluster::{FleetCluster, FleetSpec};
pub use encoding::encode_report;
pub use event_queue::EventQueue;
pub use launcher::{Launcher, PodTemplate, Pods};
pub use message::{AgentSetup, HostOptions};
pub use pipe::{AgentPipe, AgentSpawner};

/// Like [`thread::spawn`], but returns an error instead of panicking.
fn spawn<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<thread::JoinHandle<T>, Error> {
    thread::Builder::new().spawn(work).map_err(Error::no_thread)
}

/// A number that differs between runs.
fn random_number() -> u64 {
    RandomState::new().hash_one(())
}

/// Joins several errors into one message, followed by their distinct hints.
fn join_errors(errors: impl IntoIterator<Item = Error>) -> Error {
    let (messages, hints): (Vec<_>, Vec<_>) =
        errors.into_iter().map(|error| (error.message, error.hints)).unzip();
    Error::failed(messages.join("; ")).with_hints(hints.concat().into_iter().unique().collect_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_errors_end_with_their_distinct_hints() {
        let errors = [("a", Some("x")), ("b", None), ("c", Some("y")), ("d", Some("x"))];
        let errors = errors.map(|(message, hint)| Error::failed(message).with_hints(hint));
        assert_eq!(join_errors(errors).to_string(), "a; b; c; d\nhint: x\nhint: y");
    }
}
