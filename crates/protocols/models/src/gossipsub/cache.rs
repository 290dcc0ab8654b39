//! The messages that a node has had: ids for `seen_ttl`, and the messages themselves for `mcache_len` heartbeats.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use rumormill_protocol::{Dot, NodeId, Time};

use super::{config::GossipsubSettings, rpc::Post};

/// Maximum number of answers to IWANT for one message and peer, as in rust-libp2p.
const ANSWERS_MAX: u32 = 3;

/// Maximum number of ids that a node remembers. The oldest are forgotten first.
const SEEN_MAX: usize = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct Cache {
    seen: BTreeSet<Dot>,
    seen_at: VecDeque<(Time, Dot)>,
    messages: BTreeMap<Dot, Cached>,
    /// The messages of each heartbeat, the newest first.
    windows: VecDeque<Vec<Dot>>,
}

/// A message in the cache.
#[derive(Debug)]
struct Cached {
    post: Post,
    /// While the message is validated: the peers that sent it, the first one first. They get no copy.
    validating: Option<Vec<NodeId>>,
    /// Number of answers to IWANT, by peer.
    answers: BTreeMap<NodeId, u32>,
}

impl Cache {
    pub(super) fn has_seen(&self, id: Dot) -> bool {
        self.seen.contains(&id)
    }

    /// Adds a message. `from` is the peer that sent it. `None` for a message of this node, which needs no validation.
    pub(super) fn insert(&mut self, now: Time, post: Post, from: Option<NodeId>) {
        if self.seen.len() >= SEEN_MAX {
            self.forget_oldest();
        }
        self.seen.insert(post.id);
        self.seen_at.push_back((now, post.id));
        let validating = from.map(|from| vec![from]);
        self.messages.insert(post.id, Cached { post, validating, answers: BTreeMap::new() });
        if self.windows.is_empty() {
            self.windows.push_front(Vec::new());
        }
        self.windows[0].push(post.id);
    }

    /// Records another copy of a message.
    pub(super) fn record_duplicate(&mut self, id: Dot, from: NodeId) {
        let cached = self.messages.get_mut(&id);
        if let Some(Cached { validating: Some(senders), .. }) = cached {
            senders.push(from);
        }
    }

    /// Ends the validation of a message. Returns it with the peers that sent it.
    pub(super) fn finish_validation(&mut self, id: Dot) -> Option<(Post, Vec<NodeId>)> {
        let cached = self.messages.get_mut(&id)?;
        Some((cached.post, cached.validating.take()?))
    }

    /// Counts an IWANT of a peer. Returns the message, unless it is not available or the peer has asked too often.
    pub(super) fn serve_iwant(&mut self, id: Dot, peer: NodeId) -> Option<Post> {
        let cached = self.messages.get_mut(&id).filter(|cached| cached.validating.is_none())?;
        let answers = cached.answers.entry(peer).or_default();
        *answers += 1;
        (*answers <= ANSWERS_MAX).then_some(cached.post)
    }

    /// The messages of a topic to announce, the newest first.
    pub(super) fn recent(&self, heartbeats: usize, topic: u8) -> Vec<Dot> {
        let mut ids = Vec::new();
        for id in self.windows.iter().take(heartbeats).flatten() {
            let cached = self.messages.get(id).filter(|cached| cached.validating.is_none());
            if cached.is_some_and(|cached| cached.post.topic == topic) {
                ids.push(*id);
            }
        }
        ids
    }

    /// Forgets old messages and ids at a heartbeat.
    pub(super) fn shift(&mut self, now: Time, settings: &GossipsubSettings) {
        self.windows.push_front(Vec::new());
        for id in self.windows.drain(settings.mcache_len.min(self.windows.len())..).flatten() {
            self.messages.remove(&id);
        }
        while self.seen_at.front().is_some_and(|(at, _)| has_expired(now, *at, settings.seen_ttl)) {
            self.forget_oldest();
        }
    }

    fn forget_oldest(&mut self) {
        if let Some((_, id)) = self.seen_at.pop_front() {
            self.seen.remove(&id);
        }
    }
}

fn has_expired(now: Time, since: Time, lifetime: Duration) -> bool {
    now.since(since) > lifetime
}
