//! The connections of a node.

use rumormill_protocol::{NodeId, Time};

use crate::{
    util::PeerMap,
    wire::{Hello, Names},
};

/// A set of connections, one bit for each.
pub(crate) type LinkSet = u64;

/// All connections that are up. Only the module `node` opens and closes them.
#[derive(Debug, Default)]
pub(crate) struct PeerLinks {
    links: PeerMap<Link>,
    /// Bits of open connections.
    used_mask: LinkSet,
}

#[derive(Debug)]
struct Link {
    /// The bit of this connection. 0 if all bits are in use; the node then cannot remember what it sent to the peer.
    bit: LinkSet,
    /// The length of the roster, if both ends have the same. They know the addresses of its members.
    common_roster: u32,
    /// The number of members with short names.
    named: u32,
    /// The last Hello to the peer and the length of the log at that time, until the peer's Hello arrives.
    pending_hello: Option<Box<(Hello, u64)>>,
    awaits_first_hello: bool,
    /// The hash of the peer's member table at the last Hello, until this node sends its own table.
    table_hash: Option<u64>,
    contact: Liveness,
}

/// The contact with a peer. It is part of the link, because each message needs both.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Liveness {
    /// The time of the last message from the peer.
    pub(crate) heard_at: Time,
    /// The time since which both ends have reached each other.
    pub(crate) since: Time,
}

/// The outcome of [`PeerLinks::claim_bit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::node) enum BitClaim {
    /// The connection is closed, has a bit already, or cannot get one.
    Unchanged,
    /// The connection got a free bit.
    Assigned,
    /// The connection got this bit from another one. The node must forget what it sent over the bit.
    Reassigned(LinkSet),
}

impl PeerLinks {
    /// Opens a connection. Returns the bit of the connection that it replaces.
    pub(in crate::node) fn open(&mut self, now: Time, peer: NodeId) -> LinkSet {
        let replaced = self.close(peer);
        let link = Link {
            bit: 0,
            common_roster: 0,
            named: 0,
            pending_hello: None,
            awaits_first_hello: true,
            table_hash: None,
            contact: Liveness { heard_at: now, since: now },
        };
        self.links.insert(peer, link);
        self.claim_bit(peer, |_| true);
        replaced
    }

    /// Closes a connection and returns its bit.
    pub(in crate::node) fn close(&mut self, peer: NodeId) -> LinkSet {
        let bit = self.links.remove(peer).map_or(0, |link| link.bit);
        self.used_mask &= !bit;
        bit
    }

    /// Gives a connection a bit if it has none. If no bit is free, it takes the bit of a peer that does not need one.
    pub(in crate::node) fn claim_bit(
        &mut self,
        peer: NodeId,
        needs_bit: impl Fn(NodeId) -> bool,
    ) -> BitClaim {
        if !self.is_up(peer) || self.bit(peer) != 0 {
            return BitClaim::Unchanged;
        }
        let lowest_free_bit = !self.used_mask & self.used_mask.wrapping_add(1);
        let (bit, claim) = if lowest_free_bit == 0 {
            let mut links = self.links.iter_mut();
            let Some((_, spare)) = links.find(|(other, link)| link.bit != 0 && !needs_bit(*other)) else {
                return BitClaim::Unchanged;
            };
            let bit = std::mem::take(&mut spare.bit);
            (bit, BitClaim::Reassigned(bit))
        } else {
            (lowest_free_bit, BitClaim::Assigned)
        };
        let Some(link) = self.links.get_mut(peer) else { return BitClaim::Unchanged };
        link.bit = bit;
        self.used_mask |= bit;
        claim
    }

    pub(crate) fn contact(&self, peer: NodeId) -> Option<Liveness> {
        self.links.get(peer).map(|link| link.contact)
    }

    pub(crate) fn contact_mut(&mut self, peer: NodeId) -> Option<&mut Liveness> {
        self.links.get_mut(peer).map(|link| &mut link.contact)
    }

    pub(crate) fn is_up(&self, peer: NodeId) -> bool {
        self.links.contains(peer)
    }

    /// All connected peers, ascending.
    pub(crate) fn peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.links.peers()
    }

    /// The bit of a connection. 0 if there is no connection, or if it has no bit.
    pub(crate) fn bit(&self, peer: NodeId) -> LinkSet {
        self.links.get(peer).map_or(0, |link| link.bit)
    }

    /// How messages to a peer name members.
    pub(crate) fn names(&self, peer: NodeId) -> Names {
        match self.named(peer) {
            0 => Names::Full,
            named => Names::Roster(named),
        }
    }

    /// The number of members that have short names in messages to a peer.
    pub(crate) fn named(&self, peer: NodeId) -> u32 {
        self.links.get(peer).map_or(0, |link| link.named)
    }

    /// Both ends of a connection have agreed on short names for this number of members.
    pub(in crate::node) fn set_named(&mut self, peer: NodeId, named: u32) {
        if let Some(link) = self.links.get_mut(peer) {
            link.named = named;
        }
    }

    /// The length of the roster that a peer has too. 0 if it has another one, or none.
    pub(crate) fn common_roster(&self, peer: NodeId) -> u32 {
        self.links.get(peer).map_or(0, |link| link.common_roster)
    }

    /// Whether both ends have exchanged their latest Hello.
    pub(crate) fn has_exchanged_hello(&self, peer: NodeId) -> bool {
        self.links.get(peer).is_some_and(|link| link.pending_hello.is_none())
    }

    /// Whether a connection is up, and no Hello has arrived over it.
    /// The peer wrote any message that arrives before the Hello while it did not have this connection yet.
    pub(in crate::node) fn awaits_first_hello(&self, peer: NodeId) -> bool {
        self.links.get(peer).is_some_and(|link| link.awaits_first_hello)
    }

    /// Notes a Hello to a peer. `log_end` is the present length of this node's log.
    pub(in crate::node) fn record_sent_hello(&mut self, peer: NodeId, hello: Hello, log_end: u64) {
        if let Some(link) = self.links.get_mut(peer) {
            link.pending_hello = Some(Box::new((hello, log_end)));
        }
    }

    /// Takes in a peer's Hello. Returns this node's own Hello and the length of its log at that time.
    /// Returns `None` if this node has not sent one.
    pub(in crate::node) fn accept_hello(
        &mut self,
        peer: NodeId,
        theirs: &Hello,
        roster_len: usize,
    ) -> Option<(Hello, u64)> {
        let link = self.links.get_mut(peer)?;
        let (mine, log_end) = *link.pending_hello.take()?;
        link.awaits_first_hello = false;
        link.table_hash = Some(theirs.members);
        link.common_roster =
            if mine.roster == theirs.roster { u32::try_from(roster_len).unwrap_or(u32::MAX) } else { 0 };
        link.named = link.named.max(link.common_roster);
        Some((mine, log_end))
    }

    /// The hash of a peer's member table at the last Hello. Returns it once.
    pub(in crate::node) fn take_table_hash(&mut self, peer: NodeId) -> Option<u64> {
        self.links.get_mut(peer)?.table_hash.take()
    }
}
