//! Decides when a node has caught up with the cluster.
//!
//! Replicas live in memory, so a node that has just started is no substitute for any other until it has copied
//! the state of a *ready* peer. That peer may itself be behind after a partition, so the node also copies
//! from every ready seed that it can reach. Nodes that aren't ready set the joining flag in their Hellos.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rumormill_node::{Body, RECOVERY_TIMEOUT};
use rumormill_protocol::{NodeId, Time};

use crate::seeds::IDENTIFY_TIMEOUT;

/// How many exchanges with a peer must end without bringing old writes. The first may answer a digest from
/// before the peer was ready, and a peer skips gap repair while its send window is still full.
const QUIET_ROUNDS_NEEDED: u8 = 3;

/// How long a connected, ready peer may take to deliver its next chunk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);

/// A timer that fires this late means that we were paused, so our peers had no chance to answer.
const STALL: Duration = Duration::from_millis(200);

/// The progress of a node that isn't ready yet.
pub(crate) struct CatchUp {
    may_start_alone: bool,
    /// Until this time, more seeds may be found.
    discovering_until: Option<Time>,
    last_progress_at: Time,
    seeds: BTreeSet<NodeId>,
    peers: BTreeMap<NodeId, Peer>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Peer {
    NotReady,
    Sending { quiet_rounds: u8 },
    Copied,
}

/// How the wait ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Ready {
    CaughtUp,
    Alone,
}

impl CatchUp {
    pub(crate) fn new(now: Time, has_restarted: bool, may_start_alone: bool) -> Self {
        Self {
            may_start_alone,
            discovering_until: has_restarted.then(|| now + IDENTIFY_TIMEOUT),
            last_progress_at: now,
            seeds: BTreeSet::new(),
            peers: BTreeMap::new(),
        }
    }

    pub(crate) fn add_seed(&mut self, seed: NodeId) {
        self.seeds.insert(seed);
    }

    /// Returns whether to ask the sender for everything that we lack.
    pub(crate) fn handle_message(&mut self, now: Time, from: NodeId, body: &Body) -> bool {
        let peer = match (body, self.peers.get(&from)) {
            (Body::Hello(hello), None) if hello.joining => {
                self.peers.insert(from, Peer::NotReady);
                return false;
            }
            (Body::Hello(hello), None | Some(Peer::NotReady)) if !hello.joining => {
                Peer::Sending { quiet_rounds: 0 }
            }
            (Body::Delta { complete: true, .. }, Some(Peer::Sending { quiet_rounds })) => {
                match quiet_rounds + 1 {
                    QUIET_ROUNDS_NEEDED => Peer::Copied,
                    quiet_rounds => Peer::Sending { quiet_rounds },
                }
            }
            (Body::Delta { .. } | Body::FullState(_), Some(Peer::Sending { .. })) => {
                self.last_progress_at = now;
                return false;
            }
            _ => return false,
        };

        self.last_progress_at = now;
        self.peers.insert(from, peer);
        peer != Peer::Copied
    }

    /// Records the arrival of a write from a generation that has ended. Versions can't tell whether more of
    /// those are missing.
    pub(crate) fn record_old_write(&mut self) {
        for peer in self.peers.values_mut() {
            if let Peer::Sending { quiet_rounds } = peer {
                *quiet_rounds = 0;
            }
        }
    }

    /// Abandons the transfer from a peer whose connection was closed or replaced, since it may have restarted.
    pub(crate) fn disconnect(&mut self, now: Time, peer: NodeId) {
        if let Some(Peer::Sending { .. }) = self.peers.get(&peer) {
            self.peers.remove(&peer);
            self.last_progress_at = now;
        }
    }

    /// When to call [`poll`](Self::poll) if no message arrives.
    pub(crate) fn deadline(&self) -> Option<Time> {
        let is_receiving = self.peers.values().any(|peer| matches!(peer, Peer::Sending { .. }));
        let patience = if is_receiving { CHUNK_TIMEOUT } else { RECOVERY_TIMEOUT };
        let may_give_up = self.may_start_alone || self.has_copy();
        self.discovering_until.or(may_give_up.then(|| self.last_progress_at + patience))
    }

    pub(crate) fn poll(&mut self, now: Time) -> Option<Ready> {
        if self.deadline().is_some_and(|at| now > at + STALL) {
            self.last_progress_at = now;
        }
        self.discovering_until.take_if(|until| *until <= now);

        let is_settled = |seed| matches!(self.peers.get(seed), Some(Peer::NotReady | Peer::Copied));
        let has_heard_all = self.discovering_until.is_none() && self.seeds.iter().all(is_settled);
        let has_timed_out = self.deadline().is_some_and(|at| at <= now);
        if self.has_copy() {
            (has_heard_all || has_timed_out).then_some(Ready::CaughtUp)
        } else {
            has_timed_out.then_some(Ready::Alone)
        }
    }

    fn has_copy(&self) -> bool {
        self.peers.values().any(|peer| *peer == Peer::Copied)
    }
}

#[cfg(test)]
mod tests {
    use rumormill_node::Hello;

    use super::*;

    fn at(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    fn hello(joining: bool) -> Body {
        Body::Hello(Hello { joining, ..Hello::default() })
    }

    fn transfer(catch_up: &mut CatchUp, peer: u32, joining: bool) {
        catch_up.handle_message(at(0), NodeId(peer), &hello(joining));
        for _ in 0..QUIET_ROUNDS_NEEDED {
            catch_up.handle_message(
                at(0),
                NodeId(peer),
                &Body::Delta { complete: true, entries: Vec::new().into() },
            );
        }
    }

    #[test]
    fn a_node_copies_from_every_ready_seed() {
        let mut catch_up = CatchUp::new(at(0), false, true);
        for seed in 1..=3 {
            catch_up.add_seed(NodeId(seed));
        }
        transfer(&mut catch_up, 1, true);
        transfer(&mut catch_up, 2, false);
        assert_eq!(catch_up.poll(at(1)), None);

        transfer(&mut catch_up, 3, false);
        assert_eq!(catch_up.poll(at(1)), Some(Ready::CaughtUp));
    }

    #[test]
    fn only_a_node_with_its_directory_starts_without_a_ready_peer() {
        for has_directory in [true, false] {
            let mut catch_up = CatchUp::new(at(0), false, has_directory);
            transfer(&mut catch_up, 1, true);
            assert_eq!(catch_up.poll(at(9)), None);
            assert_eq!(catch_up.poll(at(10)), has_directory.then_some(Ready::Alone));
        }
    }

    #[test]
    fn neither_a_slow_peer_nor_our_own_pause_counts_as_silence() {
        let mut catch_up = CatchUp::new(at(0), false, true);
        assert_eq!(catch_up.poll(at(11)), None);

        catch_up.handle_message(at(12), NodeId(1), &hello(false));
        assert_eq!(catch_up.poll(at(22)), None);
    }
}
