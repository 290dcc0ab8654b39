use std::sync::Arc;

use rumormill_protocol::{DecodeError, Reader};

use super::identity::ChitchatId;

/// A node's heartbeat and version, as another node knows them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct NodeDigest {
    pub(super) id: ChitchatId,
    pub(super) heartbeat: u64,
    /// The version of the node's last write.
    pub(super) version: u64,
}

/// The heartbeats and versions of all nodes, in the order of their identities.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ChitchatDigest {
    pub(super) nodes: Arc<[NodeDigest]>,
    /// Length of the encoded digest.
    pub(super) bytes: usize,
}

/// Length of a heartbeat and two versions.
const NUMBERS_BYTES: usize = 3 * 8;
/// Length of the shortest entry: a name of two characters and an IPv4 address.
const ENTRY_BYTES_MIN: usize = 19 + NUMBERS_BYTES;

/// Length of the entry of a node.
pub(super) fn entry_bytes(id: ChitchatId, ipv6: bool) -> usize {
    id.bytes(ipv6) + NUMBERS_BYTES
}

impl ChitchatDigest {
    pub(super) fn new(nodes: Vec<NodeDigest>, ipv6: bool) -> Self {
        let bytes = 2 + nodes.iter().map(|node| entry_bytes(node.id, ipv6)).sum::<usize>();
        Self { nodes: nodes.into(), bytes }
    }

    pub(super) fn put(&self, out: &mut Vec<u8>, ipv6: bool) {
        out.extend((self.nodes.len() as u16).to_le_bytes());
        for node in &*self.nodes {
            node.id.put(out, ipv6);
            out.extend(node.heartbeat.to_le_bytes());
            // The version of the latest deletion that the sender has forgotten. There are no deletions.
            out.extend([0; 8]);
            out.extend(node.version.to_le_bytes());
        }
    }

    /// Reads a digest, and stores in `ipv6` whether its nodes have IPv6 addresses.
    pub(super) fn read(reader: &mut Reader<'_>, ipv6: &mut bool) -> Result<Self, DecodeError> {
        let count = usize::from(u16::from_le_bytes(reader.array()?));
        if count > reader.remaining() / ENTRY_BYTES_MIN {
            return Err(DecodeError::TooLong);
        }
        let mut nodes = Vec::with_capacity(count);
        for _ in 0..count {
            let id = ChitchatId::read(reader, ipv6)?;
            let heartbeat = u64::from_le_bytes(reader.array()?);
            let forgotten = u64::from_le_bytes(reader.array()?);
            let version = u64::from_le_bytes(reader.array()?);
            if forgotten != 0 {
                return Err(DecodeError::Range);
            }
            nodes.push(NodeDigest { id, heartbeat, version });
        }
        // The library orders nodes by their names.
        nodes.sort_by_key(|node| node.id);
        nodes.dedup_by_key(|node| node.id);
        Ok(Self::new(nodes, *ipv6))
    }
}
