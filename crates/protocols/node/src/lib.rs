//! rumormill's gossip node: a sans-I/O implementation of membership, failure detection, state replication and
//! leader election.
//!
//! Start with [`Node`] and [`Config`]. From the bottom up, each layer uses only the earlier ones:
//!
//! 1. `util`, `riblt`, `dictionary`, `patch`, `member_state` and `id_encoding` are small building blocks.
//! 2. `store` holds every node's writes.
//! 3. `wire` defines the messages and their encoding.
//! 4. `context` holds what the subsystems share: the time, configuration, member table, neighbors, connections
//!    and output queue.
//! 5. The subsystems don't know each other. `membership` runs the SWIM failure detector and spreads its findings,
//!    `replication` applies, sends and repairs writes, and `quorum` implements leader election and consensus.
//! 6. `sync` has the strategies, which decide when `replication` sends what, and to whom.
//! 7. `settings` turns scenario keys into a [`Config`], and `node` dispatches inputs to the subsystems.
//!
//! # Terminology
//!
//! - A node's *generation* counts its restarts.
//! - A *warm boot* starts a cluster with membership and state already converged. Its nodes are the
//!   *initial members*.
//! - Each writer numbers its writes with a *counter*. Its *version* is the highest counter that a node has, and a
//!   *dot* is a writer with a counter, which identifies a write.
//! - A *writer's log* has its latest write to each key. The *applied log* has the dots of all writers' recent
//!   writes, in the order in which this node applied them.
//! - A *shared key* is one that any node may write. Its concurrent writes are *siblings*.
//! - A *page* is one message's worth of the full state.
//! - A *link* is an open connection to a peer, together with the state that we keep for it.
//! - *Sticky* peers are long-lived overlay neighbors, while *uniform* peers are picked at random. See
//!   [`Peers`].

use std::sync::Arc;

use rumormill_protocol::AnySpec;

mod context;
mod dictionary;
mod id_encoding;
mod member_state;
mod membership;
mod node;
pub mod patch;
mod quorum;
mod replication;
pub mod riblt;
mod settings;
mod store;
mod sync;
mod util;
mod wire;

pub use context::{Config, ElectionMode, Lifeguard, Peers, SharedCache, SyncStrategy};
pub use dictionary::Dictionary;
pub use id_encoding::IdEncoding;
pub use member_state::MemberState;
pub use node::Node;
pub use replication::RECOVERY_TIMEOUT;
pub use settings::{CompressionMode, Election, LifeguardMode, NodeSettings, PeersMode};
pub use store::{EntryList, StatePage, VersionList, counter_floor, generation_of};
pub use wire::{
    Ballot, Body, Branch, Candidacy, Compression, Digest, ElectionBody, ElectionMessage, Hello, Message,
    Promises, Proposal, ProposalBody, Reconcile, StateChecksum, Update, UpdateList, Votes, Wave,
};

/// Returns the protocols this crate implements, which is just [`Node`].
pub fn all() -> Vec<Arc<dyn AnySpec>> {
    vec![rumormill_protocol::spec::<Node>()]
}
