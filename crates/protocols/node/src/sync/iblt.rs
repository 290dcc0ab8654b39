//! Anti-entropy with [rateless IBLTs](crate::riblt).
//!
//! The initiator sends a batch of coded symbols, and doubles their total until the peer can decode the
//! difference. Streaming them until told to stop, as in the paper, would waste a bandwidth-delay product in
//! every round. A difference that is too large for [`MAX_SYMBOLS`] is left to the hash tree.

use std::{collections::BTreeMap, time::Duration};

use rumormill_protocol::{NodeId, Time};

use super::{
    StrategyDefinition, SyncMessage,
    merkle::{self, Difference},
    periodic::{self, Exchange, SyncPayload},
};
use crate::{
    context::Context,
    replication::Replica,
    riblt::{self, CodedSymbol},
    store::KeyIndex,
    util::limits::MAX_SYMBOLS,
    wire::{Body, Reconcile},
};

pub(super) const DEFINITION: StrategyDefinition = StrategyDefinition {
    name: "iblt",
    description: "In each round, a node sends coded symbols until its peer can decode their difference.",
    messages: &[SyncMessage::SyncRequest, SyncMessage::Hashes, SyncMessage::Symbols],
    start: periodic::start::<SymbolStreams>,
    ..merkle::DEFINITION
};

/// Maximum number of unfinished exchanges in each direction.
const MAX_SESSIONS: usize = 64;
/// How long an exchange may go without progress.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);
/// Symbols in the first batch per expected item. The paper measures 1.35 to 1.72.
const SYMBOLS_PER_ITEM: f64 = 1.5;
/// A shorter retry wouldn't be worth its packet headers.
const MIN_RETRY_SYMBOLS: usize = 8;

#[derive(Debug, Default)]
struct SymbolStreams {
    index: KeyIndex,
    /// Our first symbols, which are extended on demand.
    symbols: Vec<CodedSymbol>,
    /// Moving average of the number of items that we decoded.
    typical_difference: f64,
    outgoing: BTreeMap<NodeId, Outgoing>,
    incoming: BTreeMap<NodeId, Incoming>,
}

#[derive(Debug, Default)]
struct Outgoing {
    expires_at: Time,
    symbols_sent: usize,
    /// The items toggled since the exchange began. We undo them, because all batches must encode the same set.
    later_changes: Vec<u64>,
}

#[derive(Debug, Default)]
struct Incoming {
    expires_at: Time,
    symbols: Vec<CodedSymbol>,
}

impl SyncPayload for SymbolStreams {
    const EXCHANGE: Exchange = Exchange::Comparison;

    fn send(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        self.update(replica, cx.now);
        let end = 1 + (SYMBOLS_PER_ITEM * self.typical_difference) as usize;
        self.send_batch(replica, cx, peer, Outgoing::default(), end);
    }

    /// Starting over would discard the symbols sent so far, so a slow exchange might never finish.
    fn is_busy_with(&self, now: Time, peer: NodeId) -> bool {
        self.outgoing.get(&peer).is_some_and(|session| session.expires_at > now)
    }

    fn receive(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId, step: &Reconcile) {
        self.update(replica, cx.now);
        match step {
            Reconcile::Symbols { first, more, symbols } => {
                self.add_symbols(cx.now, peer, *first, symbols);
                if !more {
                    self.answer_batch(replica, cx, peer);
                }
            }
            Reconcile::MoreSymbols => match self.outgoing.remove(&peer) {
                Some(session) if session.symbols_sent < MAX_SYMBOLS => {
                    let end = MIN_RETRY_SYMBOLS.max(2 * session.symbols_sent);
                    self.send_batch(replica, cx, peer, session, end);
                }
                _ => replica.queue_comparison(
                    cx,
                    peer,
                    Body::Reconcile(Reconcile::Root(self.index.root_hash())),
                ),
            },
            Reconcile::Done => drop(self.outgoing.remove(&peer)),
            _ => merkle::compare(&self.index, step).send(replica, cx, peer),
        }
    }

    fn forget(&mut self, peer: NodeId) {
        self.outgoing.remove(&peer);
        self.incoming.remove(&peer);
    }
}

impl SymbolStreams {
    /// Catches up with the store, and drops the sessions that have fallen too far behind.
    fn update(&mut self, replica: &mut Replica, now: Time) {
        let changes = replica.update_index(&mut self.index);
        riblt::toggle(&mut self.symbols, changes.iter().copied());

        self.incoming.retain(|_, session| session.expires_at > now);
        self.outgoing.retain(|_, session| {
            session.later_changes.extend(&changes);
            session.expires_at > now && session.later_changes.len() <= MAX_SYMBOLS
        });
    }

    fn first_symbols(&mut self, count: usize) -> Vec<CodedSymbol> {
        if self.symbols.len() < count {
            self.symbols = self.index.symbols(count.next_power_of_two());
        }
        self.symbols[..count].to_vec()
    }

    /// Sends the session's symbols up to index `end`.
    fn send_batch(
        &mut self,
        replica: &mut Replica,
        cx: &mut Context,
        peer: NodeId,
        mut session: Outgoing,
        end: usize,
    ) {
        let mut symbols = self.first_symbols(end.min(MAX_SYMBOLS));
        riblt::toggle(&mut symbols, session.later_changes.iter().copied());

        for chunk in symbols[session.symbols_sent..].chunks(Reconcile::MAX_ITEMS) {
            let first = session.symbols_sent;
            session.symbols_sent += chunk.len();
            let more = session.symbols_sent < symbols.len();
            let step = Reconcile::Symbols { first, more, symbols: chunk.to_vec() };
            replica.queue_comparison(cx, peer, Body::Reconcile(step));
        }

        if self.outgoing.len() < MAX_SESSIONS {
            session.expires_at = cx.now + SESSION_TIMEOUT;
            self.outgoing.insert(peer, session);
        }
    }

    /// Starts or continues the peer's session, or drops it if symbols are missing.
    fn add_symbols(&mut self, now: Time, peer: NodeId, first: usize, symbols: &[CodedSymbol]) {
        let mut session = self.incoming.remove(&peer).unwrap_or_default();
        if first == 0 {
            session.symbols.clear();
        }
        if session.symbols.len() == first && self.incoming.len() < MAX_SESSIONS {
            session.symbols.extend(symbols);
            session.expires_at = now + SESSION_TIMEOUT;
            self.incoming.insert(peer, session);
        }
    }

    fn answer_batch(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        let mut difference = Difference::default();
        if let Some(session) = self.incoming.remove(&peer) {
            let Some(decoded) = self.decode(&session.symbols) else {
                self.incoming.insert(peer, session);
                return replica.queue_comparison(cx, peer, Body::Reconcile(Reconcile::MoreSymbols));
            };
            difference = decoded;
        }
        replica.queue_comparison(cx, peer, Body::Reconcile(Reconcile::Done));
        difference.send(replica, cx, peer);
    }

    fn decode(&mut self, received: &[CodedSymbol]) -> Option<Difference> {
        let mut symbols = self.first_symbols(received.len());
        for (ours, theirs) in symbols.iter_mut().zip(received) {
            *ours ^= *theirs;
        }
        let items = riblt::decode(symbols)?;

        // One large difference, as after a partition, shouldn't inflate the following exchanges.
        let sample = (items.len() as f64).min(4.0 * self.typical_difference + 16.0);
        self.typical_difference += (sample - self.typical_difference) / 4.0;

        let mut difference = Difference::default();
        for item in items {
            match self.index.get(item) {
                Some(dot) => difference.ours.push(dot),
                None => difference.theirs.push(item),
            }
        }
        Some(difference)
    }
}
