//! Outbound connections (`OutboundConnection`), which are unidirectional and opened on first use.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use rumormill_protocol::{Channel, ConnectionEvent, NodeId, NodeSet, Time};

use super::message::{CassandraMessage, Envelope, Verb};
use crate::common::Outbox;

/// Redial interval for an unresponsive host: `internode_tcp_connect_timeout` plus a 1 s backoff.
const REDIAL_AFTER: Duration = Duration::from_secs(3);

/// Messages to queue per pending connection before dropping the oldest. Cassandra allows 4 MiB, which
/// is too much for a whole simulated cluster.
const MAX_WAITING: usize = 8;

/// A node's connections and output queue.
#[derive(Debug)]
pub(super) struct ConnectionPool {
    pub(super) out: Outbox<CassandraMessage>,
    is_ipv6: bool,
    connected: NodeSet,
    dials: BTreeMap<NodeId, Dial>,
}

/// A pending connection.
#[derive(Debug)]
struct Dial {
    retry_at: Time,
    /// Queued messages and their expiry times.
    waiting: VecDeque<(Time, Verb)>,
}

impl ConnectionPool {
    pub(super) fn new(is_ipv6: bool) -> Self {
        Self { out: Outbox::default(), is_ipv6, connected: NodeSet::default(), dials: BTreeMap::new() }
    }

    /// Registers a connection that is already open at warm boot.
    pub(super) fn add_open(&mut self, peer: NodeId) {
        self.connected.insert(peer);
    }

    pub(super) fn send(&mut self, now: Time, to: NodeId, verb: Verb) {
        if self.connected.contains(to) {
            let category = verb.category();
            let message = CassandraMessage(Envelope { is_ipv6: self.is_ipv6, verb });
            return self.out.send(to, Channel::Stream, category, message);
        }

        let dial = self.dials.entry(to).or_insert_with(|| {
            self.out.pin(to);
            Dial { retry_at: now + REDIAL_AFTER, waiting: VecDeque::new() }
        });
        if dial.waiting.len() == MAX_WAITING {
            dial.waiting.pop_front();
        }
        dial.waiting.push_back((now + verb.timeout(), verb));
    }

    pub(super) fn handle(&mut self, now: Time, peer: NodeId, link: ConnectionEvent) {
        match link {
            ConnectionEvent::Up => {
                self.connected.insert(peer);
                let waiting = self.dials.remove(&peer).into_iter().flat_map(|dial| dial.waiting);
                for (_, verb) in waiting.filter(|(expires, _)| *expires > now) {
                    self.send(now, peer, verb);
                }
            }
            ConnectionEvent::Down => self.close(peer),
            ConnectionEvent::DialFailed => {
                if let Some(dial) = self.dials.get_mut(&peer) {
                    dial.retry_at = now;
                }
            }
            _ => {}
        }
    }

    /// Closes an open connection (`interruptOutbound`). The next message opens a new one.
    pub(super) fn close(&mut self, peer: NodeId) {
        if self.connected.contains(peer) {
            self.connected.remove(peer);
            self.out.close(peer);
        }
    }

    /// Retries failed dials that still have unexpired messages queued.
    pub(super) fn redial(&mut self, now: Time) {
        self.dials.retain(|&peer, dial| {
            if dial.retry_at > now {
                return true;
            }

            dial.waiting.retain(|(expires, _)| *expires > now);
            if dial.waiting.is_empty() {
                self.out.close(peer);
                return false;
            }

            dial.retry_at = now + REDIAL_AFTER;
            self.out.pin(peer);
            true
        });
    }
}
