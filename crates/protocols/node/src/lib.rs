//! rumormill's own gossip node: membership, failure detection, replicated state and elections, without I/O.
//!
//! Read [`Node`] first, then [`Config`]. A node consists of three parts, which do not know each other:
//!
//! - `membership` decides who belongs to the cluster: the table of members, the choice of partners, and the failure detector.
//! - `replication` holds the writes of all nodes, and one of the strategies in `sync` decides how they spread.
//! - `quorum` elects a leader and agrees on values.
//!
//! `node` passes each input to the part that handles it. All parts share one `Context` with the time, the member
//! table, the connections and the queue of outputs. `wire` defines the messages. `node::spec` has the limits
//! and the estimates of resources. `pool` holds data that the nodes of one process share,
//! so that thousands of them fit into memory.

use std::sync::Arc;

use rumormill_protocol::AnySpec;

mod config;
mod membership;
mod node;
mod quorum;
mod replication;
mod settings;
mod shared_cache;
mod sync;
mod util;
mod wire;

pub use config::{Compression, Config, ElectionMode, Lifeguard, Peers, SyncStrategy};
pub use membership::MemberState;
pub use node::Node;
pub use quorum::{Ballot, Candidacy, ElectionBody, ElectionMessage, Promises, Proposal, ProposalBody, Votes};
pub use replication::store::{StatePage, VersionList};
pub use settings::{Election, LifeguardMode, NodeSettings, PeersMode};
pub use shared_cache::SharedCache;
pub use wire::{Body, Digest, Hello, Message, Names, StateChecksum, Update, Wave};

/// Lists the protocols of this crate: only [`Node`].
pub fn all() -> Vec<Arc<dyn AnySpec>> {
    vec![rumormill_protocol::spec::<Node>()]
}
