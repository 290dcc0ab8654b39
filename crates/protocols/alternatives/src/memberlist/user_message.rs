//! Writes without Serf, modeled on Alertmanager: they are gossiped as user messages, and every push/pull has the
//! latest value of each key.

use std::{collections::BTreeMap, sync::Arc};

use rumormill_protocol::{Dot, Entry, Event, Key, NodeId, Value};

use super::{
    Memberlist, MemberlistSettings,
    gossip::message_bytes_max,
    queue::Queue,
    wire::{LatestValues, MemberlistMessage, UserMessage},
};
use crate::common::MAX_MEMBERS;

/// The longest key: a 7-digit writer, an 11-digit counter, 7 characters such as `~h65535`, and two dots.
const MAX_KEY_BYTES: usize = 27;

/// Maximum value size. The rest of the packet holds the message type (1 byte), two field tags (2), the
/// key length (1), the key and the value length (2).
pub(super) const fn write_bytes_max(config: &MemberlistSettings) -> usize {
    message_bytes_max(config) - (1 + 2 + 1 + MAX_KEY_BYTES + 2)
}

/// A node's store of writes.
#[derive(Debug, Default)]
pub(super) struct UserMessages {
    /// Writes awaiting gossip. As in dskit and NetworkDB, a write replaces an earlier one to its key.
    pub(super) queue: Queue<(NodeId, Key)>,
    /// The values from before the boot, sorted by writer and key.
    past: Arc<[Entry]>,
    /// The latest write to each key since then.
    latest: BTreeMap<(NodeId, Key), Arc<UserMessage>>,
}

impl UserMessages {
    pub(super) fn load(&mut self, past: &Arc<[Entry]>) {
        self.past = Arc::clone(past);
    }

    /// The state for a push/pull.
    pub(super) fn state(&self) -> LatestValues {
        let is_new = |(writer, key): &&(NodeId, Key)| {
            self.past.binary_search_by_key(&(*writer, key), |past| (past.dot.writer, &past.key)).is_err()
        };
        LatestValues {
            past: Arc::clone(&self.past),
            messages: self.latest.values().map(Arc::clone).collect(),
            key_count: self.past.len() + self.latest.keys().filter(is_new).count(),
        }
    }

    /// Stores a write, unless the node has it or a later one to its key. Returns whether it did.
    fn insert(&mut self, message: &Arc<UserMessage>) -> bool {
        let key = message.owned_key();
        let is_new = self.latest.get(&key).is_none_or(|held| held.dot < message.dot);
        if is_new {
            self.latest.insert(key, Arc::clone(message));
        }
        is_new
    }
}

impl Memberlist {
    /// Sends a write as a user message. Returns false if it does not fit into a packet.
    pub(super) fn send_user_message(&mut self, dot: Dot, key: &str, value: Value) -> bool {
        let content = Arc::new(UserMessage::new(dot, key.into(), value));
        let message = MemberlistMessage::User(Arc::clone(&content));
        let bytes = message.length(self.encoding());
        let fits = bytes <= message_bytes_max(&self.config);
        if fits {
            self.user_messages.insert(&content);
            self.user_messages.queue.push(Some(content.owned_key()), message, bytes);
        }
        fits
    }

    pub(super) fn merge_values(&mut self, state: &LatestValues) {
        if self.user_messages.past.is_empty() {
            self.user_messages.load(&state.past);
        }
        self.writes_received += (state.key_count - state.messages.len()) as u64;
        for message in &state.messages {
            self.handle_user_message(Arc::clone(message), false);
        }
    }

    /// Handles a write from gossip or a push/pull. Only the former are rebroadcast, as in Alertmanager
    /// once its state exceeds 700 bytes.
    pub(super) fn handle_user_message(&mut self, content: Arc<UserMessage>, is_gossip: bool) {
        let dot = content.dot;
        self.writes_received += 1;
        if dot.writer.index() >= MAX_MEMBERS || !self.user_messages.insert(&content) {
            return;
        }

        if dot.writer != self.start.me {
            self.out.emit(Event::Received(dot));
        }
        if is_gossip {
            let key = content.owned_key();
            let message = MemberlistMessage::User(content);
            let bytes = message.length(self.encoding());
            self.user_messages.queue.push(Some(key), message, bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{common::generation_base_counter, memberlist::wire::Encoding};
    use rumormill_protocol::Reader;
    use rumormill_protocol::length;

    /// memberlist sends packets of up to 1,400 bytes (`UDPBufferSize`). It reserves 2 bytes for the
    /// header of a compound message, 2 for the length of the part, and 1 for the type (`gossip` in
    /// state.go, `getBroadcasts` in broadcast.go).
    #[test]
    fn the_longest_write_fills_a_packet() {
        let writer = NodeId(MAX_MEMBERS as u32 - 1);
        let dot = Dot { writer, counter: generation_base_counter(9) + 100_000 };
        for (encrypt, payload) in [(false, 1_395), (true, 1_395 - 29)] {
            let config = MemberlistSettings { encrypt, ..MemberlistSettings::default() };
            let message = UserMessage::new(dot, "~h65535".into(), vec![7; write_bytes_max(&config)].into());
            assert_eq!(length(|out| message.put(out)), payload);
        }
    }

    #[test]
    fn application_state_round_trips() {
        let message = |counter| {
            let dot = Dot { writer: NodeId(17), counter };
            Arc::new(UserMessage::new(
                dot,
                format!("ke{counter}").into(),
                vec![7; 200 * counter as usize].into(),
            ))
        };
        let values =
            LatestValues { messages: vec![message(1), message(2)], key_count: 2, past: Arc::default() };
        let mut state = Vec::new();
        values.put_first(2, &mut state);
        assert_eq!(LatestValues::read(Reader::new(&state)), Ok(values));
        let encoding = Encoding { serf: false, ..Encoding::PLAIN };
        assert_eq!(MemberlistMessage::User(message(1)).length(encoding), 1 + 2 + 8 + 3 + 200);
    }
}
