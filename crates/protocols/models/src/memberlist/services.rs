//! The services of members in Docker Swarm before moby/moby#53142. A node deletes the services of a member that
//! it declares dead. If the member is alive again, the node first needs the member's networks, which come
//! with a push/pull. The services follow with the next exchange of tables.
//! Each node starts one per `push_pull_interval`, with a random member.

use std::collections::BTreeMap;

use rand::RngExt;
use rumormill_protocol::{Event, NodeId, Time};

use super::{Memberlist, Services, member::State, state::PushPull};

/// The members whose services a node has deleted, each with the time at which they return.
/// `None` until the node knows the member's networks again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct MissingServices(BTreeMap<NodeId, Option<Time>>);

impl MissingServices {
    pub(super) fn are_missing(&self, member: NodeId) -> bool {
        self.0.contains_key(&member)
    }

    /// The next time at which services return.
    pub(super) fn next(&self) -> Option<Time> {
        self.0.values().flatten().min().copied()
    }
}

impl Memberlist {
    /// Deletes the services of a dead member. Returns whether users notice its death, because its services were there.
    pub(super) fn delete_services(&mut self, member: NodeId) -> bool {
        self.config.services != Services::Deleted || self.missing_services.0.insert(member, None).is_none()
    }

    /// A restarted member publishes its services.
    pub(super) fn record_published_services(&mut self, member: NodeId) {
        self.missing_services.0.remove(&member);
    }

    /// Takes over the networks that the sender of a push/pull knows. Two nodes that reconnect also exchange their services.
    pub(super) fn learn_networks(&mut self, now: Time, from: NodeId, state: &PushPull, reconnects: bool) {
        let known = |member: &NodeId| state.missing_services.0.get(member) != Some(&None);
        let lacking = self.missing_services.0.iter().filter(|(member, at)| at.is_none() && known(member));
        let learned: Vec<NodeId> = lacking.map(|(member, _)| *member).collect();
        for member in learned {
            if self.member(member).state() == State::Alive {
                // The next exchange that this node starts, or that another one starts with it.
                let own: f64 = self.random.random();
                let others = -(1.0 - self.random.random::<f64>()).ln();
                let wait = if reconnects && member == from { 0.0 } else { own.min(others) };
                let at = now + self.config.push_pull_interval.mul_f64(wait);
                self.missing_services.0.insert(member, Some(at));
            }
        }
        self.restore_services(now);
    }

    /// Reports the members whose services are back.
    pub(super) fn restore_services(&mut self, now: Time) {
        while let Some((&member, _)) =
            self.missing_services.0.iter().find(|(_, at)| at.is_some_and(|at| at <= now))
        {
            self.missing_services.0.remove(&member);
            if self.member(member).state().is_up() {
                self.report(member, Event::Alive);
            }
        }
    }
}
