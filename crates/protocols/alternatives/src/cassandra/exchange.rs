//! The SYN, ACK and ACK2 exchange (`Gossiper` and its three verb handlers).

use std::{cmp::Ordering, sync::Arc};

use rumormill_protocol::{Event, NodeId, Time};

use super::{
    Cassandra,
    member::{Liveness, Version},
    message::{Digest, EndpointState, Verb},
};
use crate::common::{KeyWrite, generation_base_counter};

impl Cassandra {
    pub(super) fn digests(&self) -> Arc<[Digest]> {
        let known = (0..).zip(&self.members).filter(|(_, member)| member.liveness != Liveness::Unknown);
        known.map(|(node, member)| Digest { node: NodeId(node), version: member.version }).collect()
    }

    /// Compares only the members listed in the SYN. Its sender learns about others by receiving a SYN
    /// itself.
    pub(super) fn handle_syn(&mut self, now: Time, from: NodeId, digests: &[Digest]) {
        let mut wanted = Vec::new();
        let mut newer = Vec::new();
        for &Digest { node, version } in digests {
            let Some(member) = self.members.get(node.index()) else { continue };
            match version.cmp(&member.version) {
                Ordering::Greater => wanted.push(Digest { node, version: member.version }),
                Ordering::Less => newer.push(self.state_after(node, version)),
                Ordering::Equal => {}
            }
        }

        self.links.send(now, from, Verb::Ack(wanted, newer));
    }

    pub(super) fn handle_ack(
        &mut self,
        now: Time,
        from: NodeId,
        wanted: &[Digest],
        newer: Vec<EndpointState>,
    ) {
        self.apply_all(now, newer);

        let has_newer_state = |digest: &&Digest| {
            self.members.get(digest.node.index()).is_some_and(|member| member.version > digest.version)
        };
        let states =
            wanted.iter().filter(has_newer_state).map(|digest| self.state_after(digest.node, digest.version));
        let ack2 = Verb::Ack2(states.collect());
        self.links.send(now, from, ack2);
    }

    /// The delta of `node`'s state since `known`. Our own state is always sent in full.
    pub(super) fn state_after(&self, node: NodeId, known: Version) -> EndpointState {
        let member = &self.members[node.index()];
        let version = member.version;
        let is_full = node == self.start.me || known.generation != version.generation;
        let known_writes = if is_full { 0 } else { known.writes };

        let mut writes = if node == self.start.me { self.past_writes.clone() } else { Vec::new() };
        if version.writes > known_writes {
            let counter = generation_base_counter(version.restarts()) + u64::from(known_writes);
            writes.extend(self.writes.writes_after(node, counter).map(KeyWrite::from_entry));
        }
        EndpointState { node, version, tokens: is_full.then_some(member.tokens), writes }
    }

    pub(super) fn apply_all(&mut self, now: Time, states: Vec<EndpointState>) {
        for state in states {
            if state.node != self.start.me && state.node.index() < self.members.len() {
                self.apply(now, state);
            }
        }
    }

    /// Reports a new heartbeat to the detector, and stores the state (`notifyFailureDetector` and
    /// `applyStateLocally`).
    fn apply(&mut self, now: Time, EndpointState { node, version, tokens, writes }: EndpointState) {
        let known = self.members[node.index()].version;
        self.writes_received += writes.len() as u64;

        match version.generation.cmp(&known.generation) {
            Ordering::Less => return,
            Ordering::Equal if version.heartbeat > known.heartbeat => self.record_heartbeat(now, node),
            Ordering::Equal => {}
            // We can't apply this delta, because it was computed for us before we restarted.
            Ordering::Greater if tokens.is_none() => return,
            Ordering::Greater => {
                self.writes.forget(node);
                self.handle_new_generation(now, node);
            }
        }

        let member = &mut self.members[node.index()];
        member.version = version.max(known);
        member.tokens = tokens.unwrap_or(member.tokens);
        for write in writes {
            let write = write.into_entry(node);
            if self.writes.apply(&write) {
                self.links.out.emit(Event::Applied(write.dot));
            }
        }

        self.send_echo(now, node);
    }
}
