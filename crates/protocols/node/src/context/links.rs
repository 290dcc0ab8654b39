//! Per-connection state.

use rumormill_protocol::{NodeId, Time};

use crate::{id_encoding::IdEncoding, util::PeerMap, wire::Hello};

/// A bitset of connections.
pub(crate) type LinkSet = u64;

/// The open connections. Only the `node` module adds and removes them.
#[derive(Debug, Default)]
pub(crate) struct PeerLinks {
    links: PeerMap<Link>,
    /// Bits of open connections.
    used_mask: LinkSet,
}

#[derive(Debug, Default)]
struct Link {
    /// This connection's bit, or 0 if none was free, in which case we can't track what it has been sent.
    bit: LinkSet,
    /// The number of initial members if both ends have the same ones, and so know their addresses. Otherwise
    /// 0.
    shared_initial_count: u32,
    /// Number of members that can be encoded by index.
    indexed_members: u32,
    /// Our last Hello and the log length when we sent it, held until the peer's Hello arrives.
    pending_hello: Option<Box<(Hello, u64)>>,
    awaits_first_hello: bool,
    /// The hash of the peer's member table at the last Hello, until this node sends its own table.
    table_hash: Option<u64>,
    /// The hash of the member set that both ends had when they last agreed on indexes.
    shared_set_hash: Option<u64>,
    /// Since when our table has been waiting for the peer to tell us whether it has the same member set.
    owes_table_since: Option<Time>,
    /// Whether one end was joining after a restart at the last Hello.
    has_rejoined: bool,
    contact: Liveness,
}

/// Liveness timestamps for a peer, stored with the link because every message touches both.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Liveness {
    /// The time of the last message from the peer.
    pub(crate) heard_at: Time,
    /// Start of the current period of uninterrupted contact.
    pub(crate) since: Time,
}

/// The outcome of [`PeerLinks::claim_bit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BitClaim {
    /// The connection is closed, has a bit already, or cannot get one.
    Unchanged,
    /// The connection got a free bit.
    Assigned,
    /// The bit was taken from another connection, so any state associated with it must be reset.
    Reassigned(LinkSet),
}

impl PeerLinks {
    /// Opens a connection. Returns the bit of the connection that it replaces.
    pub(crate) fn open(&mut self, now: Time, peer: NodeId) -> LinkSet {
        let replaced = self.close(peer);

        let contact = Liveness { heard_at: now, since: now };
        let link = Link { awaits_first_hello: true, contact, ..Link::default() };
        self.links.insert(peer, link);
        self.claim_bit(peer, |_| true);
        replaced
    }

    /// Closes a connection and returns its bit.
    pub(crate) fn close(&mut self, peer: NodeId) -> LinkSet {
        let bit = self.links.remove(peer).map_or(0, |link| link.bit);
        self.used_mask &= !bit;
        bit
    }

    /// Ensures that a connection has a bit. If none is free, takes one from a peer that doesn't need it.
    pub(crate) fn claim_bit(&mut self, peer: NodeId, needs_bit: impl Fn(NodeId) -> bool) -> BitClaim {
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

    pub(crate) fn liveness(&self, peer: NodeId) -> Option<Liveness> {
        self.links.get(peer).map(|link| link.contact)
    }

    pub(crate) fn liveness_mut(&mut self, peer: NodeId) -> Option<&mut Liveness> {
        self.links.get_mut(peer).map(|link| &mut link.contact)
    }

    pub(crate) fn is_up(&self, peer: NodeId) -> bool {
        self.links.contains(peer)
    }

    /// All connected peers, in ascending order.
    pub(crate) fn peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.links.peers()
    }

    /// The bit of a connection. 0 if there is no connection, or if it has no bit.
    pub(crate) fn bit(&self, peer: NodeId) -> LinkSet {
        self.links.get(peer).map_or(0, |link| link.bit)
    }

    /// Returns the member ID encoding to use with `peer`.
    pub(crate) fn id_encoding(&self, peer: NodeId) -> IdEncoding {
        match self.indexed_members(peer) {
            0 => IdEncoding::FullId,
            indexed_members => IdEncoding::Indexed(indexed_members),
        }
    }

    /// Number of members that can be encoded by index in messages to `peer`.
    pub(crate) fn indexed_members(&self, peer: NodeId) -> u32 {
        self.links.get(peer).map_or(0, |link| link.indexed_members)
    }

    /// Records that both ends agreed to encode the first `indexed_members` members by index.
    pub(crate) fn set_named(&mut self, peer: NodeId, indexed_members: u32, set_hash: u64) {
        if let Some(link) = self.links.get_mut(peer) {
            link.indexed_members = indexed_members;
            link.shared_set_hash = Some(set_hash);
        }
    }

    /// Whether `peer` is known to have the member set with this hash.
    pub(crate) fn shares_member_set(&self, peer: NodeId, set_hash: u64) -> bool {
        self.links.get(peer).is_some_and(|link| link.shared_set_hash == Some(set_hash))
    }

    /// Records that our table is due as soon as we know whether `peer` has the same member set.
    pub(crate) fn owe_table(&mut self, peer: NodeId, now: Time) {
        if let Some(link) = self.links.get_mut(peer) {
            link.owes_table_since.get_or_insert(now);
        }
    }

    /// Returns whether we owed `peer` our table, and clears that.
    pub(crate) fn take_owed_table(&mut self, peer: NodeId) -> bool {
        self.links.get_mut(peer).is_some_and(|link| link.owes_table_since.take().is_some())
    }

    /// The peers that we owe our table, and since when.
    pub(crate) fn owed_tables(&self) -> impl Iterator<Item = (NodeId, Time)> + '_ {
        self.links.iter().filter_map(|(peer, link)| Some((peer, link.owes_table_since?)))
    }

    /// Returns the length of the initial member list shared with `peer`, or 0 if there is none.
    pub(crate) fn shared_initial_count(&self, peer: NodeId) -> u32 {
        self.links.get(peer).map_or(0, |link| link.shared_initial_count)
    }

    /// Whether both ends have exchanged their latest Hello.
    pub(crate) fn has_exchanged_hello(&self, peer: NodeId) -> bool {
        self.links.get(peer).is_some_and(|link| link.pending_hello.is_none())
    }

    /// Whether the connection is open but hasn't delivered a Hello yet. Anything that arrives before the
    /// Hello was queued before the peer knew of this connection.
    pub(crate) fn awaits_first_hello(&self, peer: NodeId) -> bool {
        self.links.get(peer).is_some_and(|link| link.awaits_first_hello)
    }

    /// Records that a Hello has arrived, although it will be handled later.
    pub(crate) fn record_hello_arrival(&mut self, peer: NodeId) {
        if let Some(link) = self.links.get_mut(peer) {
            link.awaits_first_hello = false;
        }
    }

    /// Records an outgoing Hello along with the current log length.
    pub(crate) fn record_sent_hello(&mut self, peer: NodeId, hello: Hello, log_end: u64) {
        if let Some(link) = self.links.get_mut(peer) {
            link.pending_hello = Some(Box::new((hello, log_end)));
        }
    }

    /// Completes a Hello exchange. Returns our Hello and the log length when we sent it, or `None` if we have
    /// none pending.
    pub(crate) fn accept_hello(
        &mut self,
        peer: NodeId,
        theirs: &Hello,
        initial_count: usize,
    ) -> Option<(Hello, u64)> {
        let link = self.links.get_mut(peer)?;
        let (mine, log_end) = *link.pending_hello.take()?;

        link.awaits_first_hello = false;
        link.has_rejoined = [&mine, theirs].iter().any(|hello| hello.joining && hello.generation > 0);
        link.table_hash = Some(theirs.members_hash);
        link.shared_initial_count = if mine.initial_members_hash == theirs.initial_members_hash {
            u32::try_from(initial_count).unwrap_or(u32::MAX)
        } else {
            0
        };
        link.indexed_members = link.indexed_members.max(link.shared_initial_count);
        Some((mine, log_end))
    }

    /// Returns whether one end was joining after a restart at the last Hello, and clears that.
    pub(crate) fn take_rejoined(&mut self, peer: NodeId) -> bool {
        self.links.get_mut(peer).is_some_and(|link| std::mem::take(&mut link.has_rejoined))
    }

    /// Takes the member table hash from the peer's last Hello.
    pub(crate) fn take_table_hash(&mut self, peer: NodeId) -> Option<u64> {
        self.links.get_mut(peer)?.table_hash.take()
    }
}
