//! The messages that nodes exchange.

use std::sync::Arc;

use rumormill_protocol::{Dot, NodeId};

use super::{ElectionMessage, Proposal, Reconcile, Update, UpdateList};
use crate::{
    dictionary::Dictionary,
    id_encoding::IdEncoding,
    member_state::MemberState,
    riblt::CodedSymbol,
    store::{EntryList, StatePage, VersionList},
    util::limits::MAX_MEMBERS,
};

/// A message between two nodes.
///
/// Only `body` is transmitted. The other fields are encoding options, which decoding doesn't restore.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// How to encode references to members.
    pub id_encoding: IdEncoding,
    /// How to compress the body, if that makes it smaller.
    pub compression: Compression,
    /// The payload.
    pub body: Body,
}

/// The payload of a [`Message`].
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    /// Probes the receiver's liveness.
    Ping {
        /// The probe's sequence number, echoed in the ack.
        seq: u16,
        /// Whether this retries an unacknowledged ping. A retry and its ack use the reliable stream.
        is_retry: bool,
        /// Checksum of the sender's data, salted with `seq`.
        checksum: StateChecksum,
        /// Piggybacked membership updates.
        updates: Vec<Update>,
    },
    /// Confirms that the target of a direct or indirect probe is alive.
    Ack {
        /// The probe's sequence number.
        seq: u16,
        /// Piggybacked membership updates.
        updates: Vec<Update>,
    },
    /// Asks the receiver to ping another member (SWIM's ping-req).
    PingRequest {
        /// The probe's sequence number.
        seq: u16,
        /// The member to ping.
        target: NodeId,
        /// Piggybacked membership updates.
        updates: Vec<Update>,
    },
    /// Reports that an indirect probe's target hasn't responded (Lifeguard's nack).
    Nack {
        /// The probe's sequence number.
        seq: u16,
    },
    /// Standalone membership updates.
    Updates(UpdateList),
    /// Starts a comparison of both nodes' hashes, or replies to one.
    Hello(Hello),
    /// A chunk of the sender's member table, for a peer whose table differs.
    Members {
        /// Node ID of the first member in `dense`.
        first: u32,
        /// Whether more chunks follow.
        more: bool,
        /// States of consecutive members of the shared initial member list.
        dense: Vec<MemberState>,
        /// Members that are outside the shared initial member list, have changed address or have left.
        updates: UpdateList,
    },
    /// Offers or accepts encoding all known members by index. See [`IdEncoding::Indexed`].
    MemberIndex {
        /// Hash of the sender's member set. The message is ignored unless the receiver's matches.
        member_set_hash: u64,
        /// Number of indexes that the sender has assigned, including those of expired members.
        indexed_count: u32,
        /// Whether this accepts an offer.
        is_reply: bool,
    },
    /// Requests the receiver's digest, to find out which writes it is missing.
    DigestRequest,
    /// The sender's versions. The receiver responds with the writes that the sender is missing.
    Digest(Digest),
    /// Announces the sender's versions. The receiver requests any missing writes that aren't pushed in time.
    Versions(Digest),
    /// Announces the versions that changed since these two nodes last synced, sorted by writer.
    ChangedVersions(Vec<Dot>),
    /// Requests the receiver's half of an exchange: its full state, versions, changed versions or hashes.
    SyncRequest,
    /// Writes that the receiver is known to be missing.
    Delta {
        /// Whether the receiver has now caught up with the sender.
        complete: bool,
        /// The writes, in counter order for each writer.
        entries: EntryList,
    },
    /// Unsolicited writes, in counter order for each writer. The receiver may be missing earlier ones.
    Rumors(EntryList),
    /// Unsolicited writes by one writer, skipping counters that have been superseded.
    SparseWrites {
        /// Counter of the preceding write in the sender's log, which the receiver must already have.
        after: u64,
        /// The writes, in counter order.
        entries: EntryList,
    },
    /// Requests a flow control acknowledgment.
    FlowAckRequest,
    /// Acknowledges everything up to the oldest outstanding [`FlowAckRequest`](Self::FlowAckRequest).
    FlowAck {
        /// When the request arrived, in microseconds on the acknowledging node's clock. Wraps around.
        arrived_at_us: u32,
    },
    /// Announces writes by their sorted dots (Plumtree's IHAVE). The receiver requests those it is missing.
    IHave(Vec<Dot>),
    /// The first coded symbols of the writes made before their writer failed, left or restarted. A sketch
    /// without symbols asks for an [`Inventory`](Self::Inventory).
    GapSketch(Vec<CodedSymbol>),
    /// Requests writes from ended generations by their hashes, which the receiver's sketch revealed.
    GapRequest(Vec<u64>),
    /// Lists the sender's writes from ended generations, so that the receiver can send any that are missing.
    Inventory {
        /// Whether this replies to an inventory. If not, the receiver sends its own for the same writers.
        is_reply: bool,
        /// For each writer covered, the dots of its ended generations followed by its version, sorted.
        dots: Vec<Dot>,
    },
    /// Makes the receiver the sender's parent in the broadcast tree, and their link eager (Plumtree's GRAFT).
    Graft,
    /// Requests missing writes.
    IWant {
        /// Whether the receiver should also push future writes.
        eager: bool,
        /// The sender's version of each requested writer, sorted by writer. All later writes are wanted.
        after: Vec<(NodeId, u64)>,
    },
    /// Makes the link lazy, so that writes are announced instead of pushed (Plumtree's PRUNE).
    Prune,
    /// Rebuilds the broadcast tree.
    Wave(Wave),
    /// One page of the sender's full state.
    FullState(StatePage),
    /// Requests the receiver's full state, whatever its sync strategy.
    FullStateRequest {
        /// Whether this replies to a request. If not, the receiver also sends one.
        is_reply: bool,
    },
    /// A step of hash-based set reconciliation.
    Reconcile(Reconcile),
    /// A leader election message.
    Election(ElectionMessage),
    /// A consensus message.
    Proposal(Proposal),
}

impl Body {
    /// Whether this is a ping, ack or nack that mentions no members, so that [`IdEncoding`] is irrelevant.
    pub(crate) const fn has_no_member_ids(&self) -> bool {
        match self {
            Self::Ping { updates, .. } | Self::Ack { updates, .. } => updates.is_empty(),
            Self::Nack { .. } => true,
            _ => false,
        }
    }
}

/// Short hashes that let probes detect divergence. They are salted per probe, so collisions don't persist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateChecksum {
    /// Hash of the member table.
    pub members: u16,
    /// Hash of all writes and decided values.
    pub state: u16,
}

/// A summary of a node's data, exchanged when a connection opens and again if the nodes diverge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Hello {
    /// Whether this replies to the receiver's Hello, and so needs no reply itself.
    pub is_reply: bool,
    /// Whether the sender is joining and has no member table yet.
    pub joining: bool,
    /// Hash of the initial member list. If both ends have the same one, they encode its members by index.
    pub initial_members_hash: u64,
    /// Hash of the member table.
    pub members_hash: u64,
    /// Hash of all writes, or 0 if the sync strategy doesn't use it.
    pub state_hash: u64,
    /// How many times the sender has restarted.
    pub generation: u32,
    /// Hash of the decided consensus values, or 0 if there are none.
    pub decisions_hash: u64,
}

/// The part of a version vector that covers a range of writers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Digest {
    /// The first node ID in the range.
    pub first: u32,
    /// The end of the range, exclusive.
    pub end: u32,
    /// The sender's highest counter for each writer in the range, omitting those it has no writes from.
    pub versions: VersionList,
}

impl Digest {
    /// Whether this is the last part of the sender's digest.
    pub(crate) const fn is_last(&self) -> bool {
        self.end as usize >= MAX_MEMBERS
    }
}

/// A message flooded from the root to rebuild the broadcast tree.
///
/// Each node forwards the wave once it has a parent, offering child slots to only some of its neighbors, and
/// takes the first offer it receives. This yields short paths to the root, as in the 802.1D spanning tree
/// protocol, while bounding each node's fanout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wave {
    /// The wave's sequence number. Saturates at `u64::MAX`, which only a forged wave can reach.
    pub epoch: u64,
    /// The member that started the wave. Within an epoch, the lowest ID wins.
    pub root: NodeId,
    /// The sender's hop count from the root.
    pub distance: u32,
    /// Whether the sender is offering the receiver a child slot.
    pub offers_child_slot: bool,
}

/// How messages of more than 64 bytes are compressed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Compression {
    /// Not at all.
    None,
    /// With zstd.
    Zstd,
    /// With zstd, and with this dictionary if they carry writes. All nodes must have the same one.
    Dictionary(Arc<Dictionary>),
}

impl Compression {
    pub(crate) const fn is_on(&self) -> bool {
        !matches!(self, Self::None)
    }

    pub(crate) fn dictionary(&self) -> Option<&Dictionary> {
        if let Self::Dictionary(dictionary) = self { Some(dictionary) } else { None }
    }
}
