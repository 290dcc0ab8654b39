//! rumormill's gossip node: a sans-I/O implementation of membership, failure detection, state replication and
//! leader election.
//!
//! Start with [`Node`] and [`Config`]. A node has three independent subsystems:
//!
//! - `membership` maintains the member table, selects overlay neighbors and runs the SWIM failure detector.
//! - `replication` stores every node's writes and disseminates them using one of the strategies in `sync`.
//! - `quorum` implements leader election and consensus.
//!
//! The `node` module dispatches inputs to the subsystems, which share a `Context` holding the current time,
//! member table, connections and output queue. `wire` defines the messages and their encoding, and
//! `shared_cache` deduplicates data so that thousands of nodes fit in one process.
//!
//! # Terminology
//!
//! - A node's *generation* counts its restarts.
//! - A *warm boot* starts a cluster with membership and state already converged. Its nodes are the
//!   *initial members*.
//! - Each writer numbers its writes with a *counter*. Its *version* is the highest counter that a node has.
//! - A *link* is an open connection to a peer, together with the state that we keep for it.
//! - *Sticky* peers are long-lived overlay neighbors, while *uniform* peers are picked at random. See
//!   [`Peers`].

use std::sync::Arc;

use rumormill_protocol::AnySpec;

mod config;
mod dictionary;
mod membership;
mod node;
pub mod patch;
mod quorum;
mod replication;
pub mod riblt;
mod settings;
mod shared_cache;
mod sync;
mod util;
mod wire;

pub use config::{Compression, Config, ElectionMode, Lifeguard, Peers, SyncStrategy};
pub use dictionary::Dictionary;
pub use membership::MemberState;
pub use node::Node;
pub use quorum::{Ballot, Candidacy, ElectionBody, ElectionMessage, Promises, Proposal, ProposalBody, Votes};
pub use replication::{
    RECOVERY_TIMEOUT,
    store::{EntryList, StatePage, VersionList, counter_floor, generation_of},
};
pub use settings::{CompressionMode, Election, LifeguardMode, NodeSettings, PeersMode};
pub use shared_cache::SharedCache;
pub use wire::{
    Body, Branch, Digest, Hello, IdEncoding, Message, Reconcile, StateChecksum, Update, UpdateList, Wave,
};

/// Returns the protocols this crate implements, which is just [`Node`].
pub fn all() -> Vec<Arc<dyn AnySpec>> {
    vec![rumormill_protocol::spec::<Node>()]
}
