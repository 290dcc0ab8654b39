//! Read access to a node's members and values.

use std::net::SocketAddr;

use rumormill_net::{NodeGeneration, QuicNode};
use rumormill_protocol::{Dot, Entry, IpVersion, Key, MessageCategory, NodeId, Status, Value};

/// A member of the cluster, as this node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Member {
    /// The member's ID.
    pub id: u16,
    /// Its advertised address, or `None` if it was already gone when this node heard of it.
    pub address: Option<SocketAddr>,
    /// Whether it is alive, suspect or dead, or has left.
    pub status: Status,
    /// Increases with each restart.
    pub generation: u32,
}

/// A key and its current value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyValue {
    /// The node that owns the key.
    pub node: u16,
    /// The key, which is unique within `node`.
    pub key: Key,
    /// The value.
    pub value: Value,
}

/// A change that a node has learned of from its peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A member joined, restarted or changed its status.
    Member(Member),
    /// A write or delete arrived. Gossip skips superseded writes, and keys expire without an event.
    Changed {
        /// The node that owns the key.
        node: u16,
        /// The key that changed.
        key: Key,
    },
}

/// What a node stores, and what it has sent since it started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stats {
    /// The number of keys with a value, from all nodes.
    pub keys: usize,
    /// The bytes of each type of message, after compression.
    pub message_bytes: Vec<(&'static str, u64)>,
    /// The bytes on the wire, including QUIC, UDP and IP overhead.
    pub wire_bytes: u64,
}

pub(crate) fn stats(node: &QuicNode) -> Stats {
    let logs = node.view().stored_state().into_iter().flat_map(|state| state.logs);
    let keys = logs.map(|(_, log)| log.iter().filter(|entry| has_value(entry)).count()).sum();

    let sent = node.traffic_counters();
    let message_bytes =
        MessageCategory::ALL.iter().map(|category| (category.name(), sent.compressed[category.index()]));
    let ip = IpVersion::from_address(node.address().ip());

    Stats { keys, message_bytes: message_bytes.collect(), wire_bytes: sent.wire_bytes(ip) }
}

pub(crate) fn member(node: &QuicNode, id: NodeId, status: Status) -> Option<Member> {
    if status == Status::Unknown {
        return None;
    }
    let generation = node.view().generation_of(id);
    Some(Member { id: id.0.try_into().ok()?, address: node.address_of(id), status, generation })
}

pub(crate) fn members(node: &QuicNode) -> Vec<Member> {
    let ids = (0..node.view().id_limit().0).map(NodeId);
    ids.filter_map(|id| member(node, id, node.view().status(id))).collect()
}

/// Returns the event for a write, unless it is internal or has been superseded.
pub(crate) fn change(node: &QuicNode, dot: Dot) -> Option<Event> {
    let key = node.view().written_key(dot)?;
    Some(Event::Changed { node: dot.writer.0.try_into().ok()?, key })
}

pub(crate) fn entries(node: &QuicNode) -> Vec<KeyValue> {
    let mut entries = Vec::new();
    for (writer, log) in node.view().stored_state().into_iter().flat_map(|state| state.logs) {
        let Ok(node) = writer.0.try_into() else { continue };
        for Entry { key, value, .. } in log.iter().filter(|entry| has_value(entry)) {
            entries.push(KeyValue { node, key: key.clone(), value: value.clone() });
        }
    }
    entries
}

/// Returns the last write to each of `writer`'s keys, including deletes.
pub(crate) fn writes_of(node: &QuicNode, writer: NodeId) -> Vec<Entry> {
    let logs = node.view().stored_state().into_iter().flat_map(|state| state.logs);
    let log = logs.filter(|(other, _)| *other == writer).flat_map(|(_, log)| log.to_vec());
    log.filter(|entry| !Entry::is_internal_key(&entry.key)).collect()
}

/// Whether an entry is neither a tombstone nor a compaction marker.
fn has_value(entry: &Entry) -> bool {
    !Entry::is_internal_key(&entry.key) && !entry.metadata.deletes()
}
