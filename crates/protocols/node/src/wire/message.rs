use std::net::SocketAddr;

use rumormill_protocol::{Dot, Entry, NodeId};

use super::names::Names;
use crate::{
    config::Compression,
    membership::MemberState,
    quorum::{ElectionMessage, Proposal},
    replication::store::{StatePage, VersionList},
    util::limits::MAX_MEMBERS,
};

/// A message between two nodes. Only `body` is sent. The other fields describe its encoding.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// How the message names members.
    pub names: Names,
    /// Whether the message is compressed.
    pub compression: Compression,
    /// The content.
    pub body: Body,
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    /// Asks whether the receiver is alive.
    Ping {
        /// The number of the probe. The ack repeats it.
        seq: u16,
        /// Whether this ping repeats one without an ack. Both it and its ack then use the stream, which is reliable.
        again: bool,
        /// A hash of what the sender holds, with `seq` as salt.
        checksum: StateChecksum,
        /// Membership updates for the receiver.
        updates: Vec<Update>,
    },
    /// Answers a ping, or a ping request: the target is alive.
    Ack {
        /// The number of the probe.
        seq: u16,
        /// Membership updates for the receiver.
        updates: Vec<Update>,
    },
    /// Asks the receiver to ping another member (SWIM's ping-req).
    PingRequest {
        /// The number of the probe.
        seq: u16,
        /// The member to ping.
        target: NodeId,
        /// Membership updates for the receiver.
        updates: Vec<Update>,
    },
    /// Reports to the sender of a ping request that no ack arrived (Lifeguard).
    Nack {
        /// The number of the probe.
        seq: u16,
    },
    /// Membership updates.
    Updates(Vec<Update>),
    /// The first message on a connection. Both ends send one and compare them.
    Hello(Hello),
    /// A part of the member table, for a peer whose table differs.
    Members {
        /// The number of the first member in `dense`.
        first: u32,
        /// Whether further parts of the same table follow.
        more: bool,
        /// The states of members in the common roster, in the order of their numbers.
        dense: Vec<MemberState>,
        /// Members outside the common roster, and members whose address has changed.
        updates: Vec<Update>,
    },
    /// Offers short names for all known members, or accepts such an offer.
    Names {
        /// Hash of the set of members that the sender knows. The receiver ignores the message unless it knows the same set.
        known: u64,
        /// The number of short names that the sender has given, including those of expired members.
        ranked: u32,
        /// Whether this accepts an offer.
        answer: bool,
    },
    /// Asks for the receiver's digest, because the sender does not know what the receiver lacks.
    DigestRequest,
    /// The versions of a range of writers.
    Digest(Digest),
    /// Announces the versions of a range of writers. The receiver requests what it lacks, unless that arrives along the tree.
    Versions(Digest),
    /// Announces the versions that have changed since the last exchange of these two nodes, ascending by writer.
    Changes(Vec<Dot>),
    /// Asks for the receiver's part of an exchange: its state, its versions or their changes.
    Exchange,
    /// Writes that the receiver lacks, in the order in which the sender applied them.
    Delta {
        /// Whether the receiver now has all that the sender has.
        complete: bool,
        /// The writes.
        entries: Vec<Entry>,
    },
    /// Writes that the sender passes on to everyone, in the order in which it applied them. The receiver may lack earlier ones.
    Rumors(Vec<Entry>),
    /// Writes of one writer with gaps between their counters. Later writes have replaced those in the gaps.
    Run {
        /// The counter of the writer's last write before these that the sender holds. The receiver needs it first.
        after: u64,
        /// The writes, ascending.
        entries: Vec<Entry>,
    },
    /// Asks for a receipt.
    FlowAckRequest,
    /// Confirms that the sender has received all messages before the receiver's oldest open [`FlowAckRequest`](Self::FlowAckRequest).
    FlowAck {
        /// The arrival of the request on the sender's clock, in microseconds. After the greatest number it starts again at 0.
        arrived_at_us: u32,
    },
    /// Announces writes, ascending. The receiver requests those that it lacks.
    IHave(Vec<Dot>),
    /// Begins a comparison of the closed writes, which are those of generations that have ended.
    PastWritesHash {
        /// The hash of the sender's closed writes.
        hash: u64,
    },
    /// Asks for the closed writes that the sender lacks.
    Inventory {
        /// Whether this answers the receiver's inventory. Otherwise the receiver also lists its writes of the same writers.
        answer: bool,
        /// For some writers, the sender's closed writes and its version, ascending.
        dots: Vec<Dot>,
    },
    /// Makes the receiver the sender's parent in the tree: it sends new writes immediately from now on.
    Graft,
    /// Requests writes.
    IWant {
        /// Whether the receiver also sends new writes immediately from now on.
        eager: bool,
        /// Writers, ascending, and the last counter that the sender has of each. It requests the later writes.
        after: Vec<(NodeId, u64)>,
    },
    /// Asks the receiver to announce new writes, and not to send them immediately.
    Prune,
    /// Builds the tree along which writes travel.
    Wave(Wave),
    /// A part of the sender's whole state.
    FullState(StatePage),
    /// A message of an election.
    Election(ElectionMessage),
    /// A message about a value to agree on.
    Proposal(Proposal),
}

impl Body {
    /// Whether it is a probe or an answer to one, and contains no member names. Their form does not matter then.
    pub(crate) const fn has_no_member_names(&self) -> bool {
        match self {
            Self::Ping { updates, .. } | Self::Ack { updates, .. } => updates.is_empty(),
            Self::Nack { .. } => true,
            _ => false,
        }
    }
}

/// The state of a member, as one node tells it to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Update {
    /// The member.
    pub member: NodeId,
    /// Its state.
    pub state: MemberState,
    /// For a suspicion: the node that raised or confirmed it, if that matters.
    pub accuser: Option<NodeId>,
    /// The address of a member that is alive or suspect, if the receiver may not know it.
    pub address: Option<SocketAddr>,
    /// For a member that has left: the time since its goodbye, in milliseconds. Otherwise 0.
    pub age_ms: u32,
}

impl Update {
    /// An update without accuser, address and age.
    pub const fn new(member: NodeId, state: MemberState) -> Self {
        Self { member, state, accuser: None, address: None, age_ms: 0 }
    }
}

/// A short hash of what a node holds. Its salt changes, so that two different tables do not have equal hashes twice in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateChecksum {
    /// The hash of the member table.
    pub members: u16,
    /// The hash of all writes.
    pub state: u16,
}

/// The first message on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello {
    /// Whether this answers the receiver's Hello. Nobody answers an answer.
    pub answer: bool,
    /// Whether the sender is joining and knows nobody yet.
    pub joining: bool,
    /// Hash of the roster. If both are equal, messages name members by their numbers.
    pub roster: u64,
    /// Hash of the member table.
    pub members: u64,
    /// Hash of all writes.
    pub state: u64,
    /// Counts the restarts of the sender.
    pub generation: u32,
    /// Hash of the agreed values. 0 if there are none.
    pub decided: u64,
}

/// The versions of a range of writers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Digest {
    /// The first writer of the range.
    pub first: u32,
    /// The writer after the last one of the range.
    pub end: u32,
    /// Writers, ascending, and the last counter that the sender has of each. The sender has nothing of the others.
    pub versions: VersionList,
}

impl Digest {
    /// Whether this is the last part of the sender's digest.
    pub(crate) const fn is_last(&self) -> bool {
        self.end as usize >= MAX_MEMBERS
    }
}

/// A message that builds the tree. A member sends it over all its links, and each node passes it on once it has
/// a parent. A node offers only some of its partners to become its children, and each node takes the first offer.
/// So the tree has short paths to the root, as in 802.1D, but no node sends a write more than a few times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wave {
    /// Counts the waves. It stays at the greatest number, which only a forged wave reaches.
    pub epoch: u64,
    /// The member that started the wave. If two waves have the same epoch, the lower root wins.
    pub root: NodeId,
    /// The number of links from the root to the sender.
    pub distance: u32,
    /// Whether the sender has room for the receiver as a child.
    pub offers: bool,
}
