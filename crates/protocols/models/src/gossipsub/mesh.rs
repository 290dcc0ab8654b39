//! The mesh: the peers to which a node forwards each message.
//! At each heartbeat, a node keeps its size between `d_low` and `d_high`.

use rand::RngExt;
use rumormill_protocol::{NodeId, Time};

use super::{Gossipsub, rpc::Rpc};

impl Gossipsub {
    /// The peers to which this node forwards each message of a topic.
    pub fn mesh(&self, topic: u8) -> Vec<NodeId> {
        let mut mesh = Vec::new();
        for (id, peer) in &self.peers {
            if peer.mesh.contains(topic) {
                mesh.push(*id);
            }
        }
        mesh
    }

    /// The other subscribers of a topic.
    pub(super) fn outside(&self, topic: u8) -> Vec<NodeId> {
        let mut outside = Vec::new();
        for (id, peer) in &self.peers {
            if peer.is_outside(topic) {
                outside.push(*id);
            }
        }
        outside
    }

    /// Draws peers in random order.
    pub(super) fn draw(&mut self, mut peers: Vec<NodeId>, count: usize) -> Vec<NodeId> {
        for index in 0..count.min(peers.len()) {
            let other = self.random.random_range(index..peers.len());
            peers.swap(index, other);
        }
        peers.truncate(count);
        peers
    }

    /// Adds peers to the mesh of a topic if it is too small, and removes some if it is too large.
    pub(super) fn balance_mesh(&mut self, now: Time, topic: u8) {
        let (d, d_low, d_high, d_out) = {
            let settings = &self.config.settings;
            (settings.d, settings.d_low, settings.d_high, settings.d_out)
        };
        let mesh = self.mesh(topic);
        if mesh.len() < d_low {
            let candidates = self.candidates(now, topic, false);
            for peer in self.draw(candidates, d - mesh.len()) {
                self.graft(peer, topic);
            }
        } else if mesh.len() >= d_high {
            let mut excess = mesh.len() - d;
            let mut outbound = self.outbound(&mesh);
            let count = mesh.len();
            for peer in self.draw(mesh, count) {
                let is_outbound = self.peers[&peer].is_outbound;
                if excess == 0 || is_outbound && outbound <= d_out {
                    continue;
                }
                if is_outbound {
                    outbound -= 1;
                }
                excess -= 1;
                self.prune(now, peer, topic);
            }
        }
        let outbound = self.outbound(&self.mesh(topic));
        if outbound < d_out {
            let candidates = self.candidates(now, topic, true);
            for peer in self.draw(candidates, d_out - outbound) {
                self.graft(peer, topic);
            }
        }
    }

    fn outbound(&self, mesh: &[NodeId]) -> usize {
        mesh.iter().filter(|peer| self.peers[peer].is_outbound).count()
    }

    /// The peers that the mesh of a topic can get.
    fn candidates(&self, now: Time, topic: u8, only_outbound: bool) -> Vec<NodeId> {
        let mut candidates = self.outside(topic);
        candidates
            .retain(|id| (self.peers[id].is_outbound || !only_outbound) && !self.backs_off(now, *id, topic));
        candidates
    }

    fn backs_off(&self, now: Time, peer: NodeId, topic: u8) -> bool {
        self.backoffs.get(&(peer, topic)).is_some_and(|until| *until > now)
    }

    fn graft(&mut self, to: NodeId, topic: u8) {
        if let Some(peer) = self.peers.get_mut(&to) {
            peer.mesh.insert(topic);
            self.send(to, Rpc::Graft(topic));
        }
    }

    fn prune(&mut self, now: Time, to: NodeId, topic: u8) {
        let backoff = self.config.settings.prune_backoff;
        self.backoffs.insert((to, topic), now + backoff);
        if let Some(peer) = self.peers.get_mut(&to) {
            peer.mesh.remove(topic);
        }
        self.send(to, Rpc::Prune(topic, backoff.as_secs()));
    }

    /// A peer has subscribed to a topic. With `graft_subscribers`, a node whose mesh is too small adds it immediately.
    pub(super) fn handle_subscription(&mut self, now: Time, from: NodeId, topic: u8) {
        // A node that has left still accepts connections, but does not subscribe.
        self.dials.record_connected(from);
        let settings = &self.config.settings;
        let is_small = settings.graft_subscribers && self.mesh(topic).len() < settings.d_low;
        let adds = self.topics().contains(topic) && is_small && !self.backs_off(now, from, topic);
        let Some(peer) = self.peers.get_mut(&from) else { return };
        peer.topics.insert(topic);
        if adds && !peer.mesh.contains(topic) {
            self.graft(from, topic);
        }
    }

    /// A peer has added this node to its mesh of a topic. Both are in each other's mesh, unless this node refuses.
    pub(super) fn handle_graft(&mut self, now: Time, from: NodeId, topic: u8) {
        if !self.topics().contains(topic) {
            return;
        }
        let is_full = self.mesh(topic).len() >= self.config.settings.d_high;
        let backs_off = self.backs_off(now, from, topic);
        let Some(peer) = self.peers.get_mut(&from).filter(|peer| !peer.mesh.contains(topic)) else { return };
        if backs_off || is_full {
            self.prune(now, from, topic);
        } else {
            peer.mesh.insert(topic);
        }
    }

    pub(super) fn handle_prune(&mut self, now: Time, from: NodeId, topic: u8, seconds: u64) {
        let requested = std::time::Duration::from_secs(seconds);
        // The node limits the requested backoff to its own `prune_backoff`.
        self.backoffs.insert((from, topic), now + requested.min(self.config.settings.prune_backoff));
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.mesh.remove(topic);
        }
    }
}
