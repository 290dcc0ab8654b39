use rumormill_protocol::{Entry, NodeId, Start, Time, generator, mix};

use super::{
    broadcast::{Broadcast, Sends},
    config::{BroadcastMethod, FocaConfig},
    message::{BroadcastMessage, Payload},
    plumtree::Plumtree,
    push::Push,
    received_writes::encode_write,
};

/// Spreads writes over the members that foca knows, without foca's own broadcasts.
pub(super) struct Broadcaster {
    protocol: Box<dyn Broadcast>,
    /// All live members but this node, in the order of their numbers.
    members: Vec<NodeId>,
    /// Messages that have not been sent.
    pub(super) sends: Sends,
}

impl Broadcaster {
    /// Creates the protocol of `node.broadcast`. `None` if foca spreads writes itself.
    pub(super) fn new(config: &FocaConfig, start: &Start) -> Option<Self> {
        let settings = &config.settings;
        let random = generator(mix(start.seed));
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
        Some(Self { protocol, members: Vec::new(), sends: Sends::new() })
    }

    /// Handles a member that is alive now, or dead.
    pub(super) fn member_changed(&mut self, now: Time, member: NodeId, is_alive: bool) {
        match (self.members.binary_search(&member), is_alive) {
            (Err(index), true) => self.members.insert(index, member),
            (Ok(index), false) => drop(self.members.remove(index)),
            _ => return,
        }
        self.protocol.member_changed(now, member, &self.members);
    }

    /// Spreads a write of this node.
    pub(super) fn spread(&mut self, now: Time, entry: &Entry) {
        let payload = Payload { dot: entry.dot, bytes: encode_write(entry).into() };
        self.protocol.spread(now, payload, &self.members, &mut self.sends);
    }

    /// Handles a message. Returns a new write.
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
