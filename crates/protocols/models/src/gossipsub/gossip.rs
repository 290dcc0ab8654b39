//! Gossip about messages: a node announces recent messages to peers outside its mesh, and these ask for the ones that they lack.

use std::time::Duration;

use rumormill_protocol::{Dot, NodeId, Time};

use super::{
    Gossipsub,
    rpc::{IDS_MAX, Rpc},
};

/// Maximum number of IHAVEs that a node accepts from a peer between two heartbeats, as in rust-libp2p.
const IHAVES_MAX: usize = 10;

/// How long a node waits for a message that it has asked for, before it asks another peer.
const PROMISED_FOR: Duration = Duration::from_secs(3);

impl Gossipsub {
    /// Announces recent messages of a topic.
    pub(super) fn announce(&mut self, topic: u8) {
        let mut ids = self.cache.recent(self.config.settings.mcache_gossip, topic);
        if ids.is_empty() {
            return;
        }
        ids.truncate(IDS_MAX);
        let others = self.outside(topic);
        let share = (self.config.settings.gossip_factor * others.len() as f64) as usize;
        for peer in self.draw(others, share.max(self.config.settings.d_lazy)) {
            self.send(peer, Rpc::IHave(topic, ids.clone()));
        }
    }

    pub(super) fn handle_ihave(&mut self, now: Time, from: NodeId, mut ids: Vec<Dot>) {
        let Some(peer) = self.peers.get_mut(&from) else { return };
        peer.ihaves += 1;
        if peer.ihaves > IHAVES_MAX {
            return;
        }
        ids.retain(|id| !self.cache.has_seen(*id) && !self.promises.contains_key(id));
        ids.truncate(IDS_MAX.saturating_sub(peer.requested_ids));
        if ids.is_empty() {
            return;
        }
        peer.requested_ids += ids.len();
        if !self.config.settings.iwant_all {
            for id in &ids {
                self.promises.insert(*id, (from, now + PROMISED_FOR));
            }
        }
        self.send(from, Rpc::IWant(ids));
    }

    pub(super) fn handle_iwant(&mut self, from: NodeId, ids: &[Dot]) {
        for id in ids {
            if let Some(post) = self.cache.serve_iwant(*id, from) {
                self.send_post(from, post);
            }
        }
    }
}
