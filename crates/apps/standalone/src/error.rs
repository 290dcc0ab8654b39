//! Why a node stopped or rejected a write.

use std::{io, net::SocketAddr, path::PathBuf, sync::Arc};

use rumormill_node::CompressionMode;
use rumormill_protocol::{MAX_KEY_BYTES, MAX_VALUE_BYTES, SHARED_KEY_PREFIX};
use thiserror::Error;

/// Why a node failed to start, or is no longer running.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// The node listens on a wildcard address and advertises none.
    #[error("peers can't dial the wildcard address {0}")]
    Wildcard(SocketAddr),
    /// The advertised address is a wildcard, has no port or uses the wrong IP version.
    #[error("peers can't reach {listen} at {advertise}")]
    Advertise {
        /// The address to advertise.
        advertise: SocketAddr,
        /// The address to bind.
        listen: SocketAddr,
    },
    /// A seed's address is malformed.
    #[error("invalid seed address `{0}`: expected HOST:PORT")]
    SeedAddress(String),
    /// Two protocol settings conflict.
    #[error("{}", .0.message)]
    Settings(rumormill_protocol::Error),
    /// The key file doesn't exist, and the node may not found a cluster.
    #[error("key file {0} doesn't exist")]
    MissingKey(PathBuf),
    /// The key file has the wrong format.
    #[error("invalid key file {0}: expected 64 hexadecimal digits")]
    InvalidKey(PathBuf),
    /// The dictionary has the wrong format.
    #[error("invalid dictionary {0}: expected the output of `zstd --train`, at most 1 MiB")]
    InvalidDictionary(PathBuf),
    /// This kind of compression needs a dictionary and has none, or the reverse.
    #[error("`node.compression` is \"{0}\", which doesn't match the choice of dictionary")]
    Compression(CompressionMode),
    /// Another node holds the data directory's lock.
    #[error("data directory {0} is in use by another node")]
    Locked(PathBuf),
    /// The generation file has the wrong format.
    #[error("invalid generation file {0}")]
    InvalidGeneration(PathBuf),
    /// The file with the node's own keys fails its checksums, or has the wrong format.
    #[error("{0} is damaged")]
    DamagedKeys(PathBuf),
    /// That file was written by the node with this other ID.
    #[error("{0} holds the keys of node {1}")]
    ForeignKeys(PathBuf, u16),
    /// The node has run without this data directory, so its keys and the cluster's may each lack writes of the other.
    /// The directory is refused until [`Node::start_trusting_data_dir`](crate::Node::start_trusting_data_dir) is called.
    #[error("data directory {0} is out of date: this ID has since run without it, in generation {1}")]
    OutOfDate(PathBuf, u32),
    /// The node has no stored generation and no seeds to ask, and may not found a cluster.
    #[error("this node has no stored generation, and no seeds to ask for it")]
    UnknownGeneration,
    /// The ID has been restarted so often that the wire format can't represent another generation.
    #[error("this ID has used up its generations")]
    GenerationsExhausted,
    /// Another process has taken over the ID, so peers would ignore this node's writes. After this error and the next
    /// two, the data directory is [out of date](Self::OutOfDate).
    #[error("the cluster knows this ID with a higher generation than this node's ({0})")]
    Superseded(u32),
    /// An earlier process wrote or left in the same generation, so peers would ignore some of this node's writes.
    #[error("another process has already run with this ID in generation {0}")]
    GenerationReused(u32),
    /// Another process runs, or has run, with the same ID and generation at this address.
    #[error("duplicate node ID: the cluster knows another process with this ID at {0}")]
    DuplicateId(SocketAddr),
    /// An operation on a file, a socket or the TLS library failed.
    #[error("failed to {0}: {1}")]
    Io(String, Arc<io::Error>),
    /// The node is no longer running. [`Node::stopped`](crate::Node::stopped) has the reason.
    #[error("the node has stopped")]
    Stopped,
}

impl Error {
    /// Returns an adapter for `map_err`. `action` follows "failed to".
    pub(crate) fn failed_to(action: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        |error| Self::Io(action.into(), Arc::new(error))
    }
}

/// Why a write failed. It then has no effect, except after [`OutcomeUnknown`](Self::OutcomeUnknown).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum WriteError {
    /// The key is empty, too long or reserved.
    #[error(
        "a key must have 1 to {MAX_KEY_BYTES} bytes and not start with `{SHARED_KEY_PREFIX}` or end with NUL"
    )]
    InvalidKey,
    /// The value is too long.
    #[error("a value can have at most {MAX_VALUE_BYTES} bytes")]
    ValueTooLarge,
    /// The key to delete doesn't exist.
    #[error("no such key")]
    NotFound,
    /// The node's values would exceed its quota.
    #[error("this node has reached its limit of 8 MiB of values")]
    Full,
    /// The node has too many keys and tombstones.
    #[error(
        "this node has reached its limit of 65,536 keys; the tombstones of deleted keys count too, until at most \
         16,384 keys have a value"
    )]
    TooManyKeys,
    /// The node has yet to join the cluster and catch up. See [`Node::ready`](crate::Node::ready).
    #[error("the node is still joining the cluster and catching up")]
    NotReady,
    /// The node is leaving or has stopped.
    #[error("the node is shutting down")]
    Stopped,
    /// The data directory can't store the write, usually because its disk is full.
    #[error("failed to store the write in the data directory: {0}")]
    Storage(io::ErrorKind),
    /// The write may be in the data directory, and then takes effect when the node restarts.
    #[error("the outcome is unknown: the data directory may have stored the write, so repeat it")]
    OutcomeUnknown,
}
