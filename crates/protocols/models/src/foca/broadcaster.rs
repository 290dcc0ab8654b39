//! Connects foca's membership to the configured broadcast protocol.

use rumormill_protocol::{Entry, NodeId, StartParams, Time, mix, seeded_rng};

use super::{
    broadcast::{Broadcast, SendQueue},
    config::{BroadcastMethod, FocaConfig},
    message::{BroadcastMessage, Payload},
    plumtree::Plumtree,
    push::Push,
    received_writes::encode_write,
};

/// A [`Broadcast`] protocol together with its member list and send queue.
pub(super) struct Broadcaster {
    protocol: Box<dyn Broadcast>,
    /// The other live members, sorted by ID.
    members: Vec<NodeId>,
    pub(super) sends: SendQueue,
}

impl Broadcaster {
    /// Creates the protocol selected by `node.broadcast`, or `None` for foca's built-in broadcasts.
    pub(super) fn new(config: &FocaConfig, start: &StartParams) -> Option<Self> {
        let settings = &config.settings;
        let random = seeded_rng(mix(start.seed));
        let protocol: Box<dyn Broadcast> = match settings.broadcast {
            BroadcastMethod::Foca => return None,
            BroadcastMethod::Push => {
                Box::new(Push::new(start.me, random, config.swim().max_transmissions.get().into()))
            }
            BroadcastMethod::Plumtree => {
                let threshold = settings.optimization_threshold;
                let optimization = if threshold > 0 { Some(threshold) } else { None };
                Box::new(Plumtree::new(start.me, random, settings.prune_threshold, optimization))
            }
        };

        Some(Self { protocol, members: Vec::new(), sends: SendQueue::new() })
    }

    pub(super) fn member_changed(&mut self, now: Time, member: NodeId, is_alive: bool) {
        match (self.members.binary_search(&member), is_alive) {
            (Err(index), true) => self.members.insert(index, member),
            (Ok(index), false) => drop(self.members.remove(index)),
            _ => return,
        }
        self.protocol.member_changed(now, member, &self.members);
    }

    /// Broadcasts a local write.
    pub(super) fn broadcast(&mut self, now: Time, entry: &Entry) {
        let payload = Payload { dot: entry.dot, bytes: encode_write(entry).into() };
        self.protocol.broadcast(now, payload, &self.members, &mut self.sends);
    }

    /// Handles a message, returning its write if we haven't seen it before.
    pub(super) fn handle_message(
        &mut self,
        now: Time,
        from: NodeId,
        message: BroadcastMessage,
    ) -> Option<Payload> {
        self.protocol.handle_message(now, from, message, &self.members, &mut self.sends)
    }

    pub(super) fn handle_timeout(&mut self, now: Time) {
        self.protocol.handle_timeout(now, &self.members, &mut self.sends);
    }

    pub(super) fn next(&self) -> Option<Time> {
        self.protocol.next()
    }
}
