//! The connections of a node to its members (`OutboundConnection`).
//! A connection opens with the first message, and carries no answers.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use rumormill_protocol::{Channel, LinkEvent, NodeId, NodeSet, Time};

use super::message::{CassandraMessage, Envelope, Verb};
use crate::outbox::Outbox;

/// Time between two dials of a host that does not answer: `internode_tcp_connect_timeout`, and a wait of 1 s.
const REDIAL_AFTER: Duration = Duration::from_secs(3);

/// Maximum number of messages that wait for one connection. The oldest are dropped first.
/// Cassandra keeps 4 MiB, but all nodes together would need too much memory.
const WAITING_MAX: usize = 8;

/// The connections, and all outputs of the node.
#[derive(Debug)]
pub(super) struct Links {
    pub(super) out: Outbox<CassandraMessage>,
    is_ipv6: bool,
    connected: NodeSet,
    dials: BTreeMap<NodeId, Dial>,
}

/// A connection that messages wait for.
#[derive(Debug)]
struct Dial {
    again_at: Time,
    /// The messages, each with the time at which it expires.
    waiting: VecDeque<(Time, Verb)>,
}

impl Links {
    pub(super) fn new(is_ipv6: bool) -> Self {
        Self { out: Outbox::new(), is_ipv6, connected: NodeSet::new(), dials: BTreeMap::new() }
    }

    /// Notes a connection that the warm boot has opened.
    pub(super) fn add_open(&mut self, peer: NodeId) {
        self.connected.insert(peer);
    }

    pub(super) fn send(&mut self, now: Time, to: NodeId, verb: Verb) {
        if self.connected.contains(to) {
            let cause = verb.cause();
            let message = CassandraMessage(Envelope { is_ipv6: self.is_ipv6, verb });
            return self.out.send(to, Channel::Stream, cause, message);
        }
        let dial = self.dials.entry(to).or_insert_with(|| {
            self.out.connect(to);
            Dial { again_at: now + REDIAL_AFTER, waiting: VecDeque::new() }
        });
        if dial.waiting.len() == WAITING_MAX {
            dial.waiting.pop_front();
        }
        dial.waiting.push_back((now + verb.timeout(), verb));
    }

    pub(super) fn handle(&mut self, now: Time, peer: NodeId, link: LinkEvent) {
        match link {
            LinkEvent::Up => {
                self.connected.insert(peer);
                let waiting = self.dials.remove(&peer).into_iter().flat_map(|dial| dial.waiting);
                for (_, verb) in waiting.filter(|(expires, _)| *expires > now) {
                    self.send(now, peer, verb);
                }
            }
            LinkEvent::Down => self.close(peer),
            LinkEvent::DialFailed => {
                if let Some(dial) = self.dials.get_mut(&peer) {
                    dial.again_at = now;
                }
            }
        }
    }

    /// Closes an open connection (`interruptOutbound`). The next message opens a new one.
    pub(super) fn close(&mut self, peer: NodeId) {
        if self.connected.contains(peer) {
            self.connected.remove(peer);
            self.out.release(peer);
        }
    }

    /// Repeats the dials that have failed, as long as messages wait for them.
    pub(super) fn redial(&mut self, now: Time) {
        self.dials.retain(|&peer, dial| {
            if dial.again_at > now {
                return true;
            }
            dial.waiting.retain(|(expires, _)| *expires > now);
            if dial.waiting.is_empty() {
                self.out.release(peer);
                return false;
            }
            dial.again_at = now + REDIAL_AFTER;
            self.out.connect(peer);
            true
        });
    }
}
