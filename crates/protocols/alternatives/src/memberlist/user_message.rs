//! Writes without Serf, modeled on Alertmanager: they are gossiped as user messages, stored, and
//! included in every push/pull.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use rumormill_protocol::{
    DecodeError, Dot, Entry, Event, NodeId, Reader, Sink, Value, length, put_bytes, put_varint,
};

use super::{
    Memberlist, MemberlistSettings,
    gossip::message_bytes_max,
    message::{MemberlistMessage, read_write_name, write_name},
    queue::Queue,
};
use crate::{member_table::MAX_MEMBERS, writer_version::SeenCounters};

/// Limits on the writes in a push/pull. The oldest are dropped first.
pub(super) const MAX_RECENT: usize = 4_096;
const MAX_RECENT_BYTES: usize = 16 << 20;

/// Protobuf tags for the length-delimited fields of Alertmanager's `Part`.
const KEY: u8 = (1 << 3) | 2;
const DATA: u8 = (2 << 3) | 2;
/// Protobuf tag for the repeated `Part` field of Alertmanager's `FullState`.
const PART: u8 = (1 << 3) | 2;

/// The longest key: a 7-digit writer, an 11-digit counter, 7 characters such as `~h65535`, and two dots.
const MAX_KEY_BYTES: usize = 27;

/// The first byte of every message, which distinguishes it from Serf's.
pub(super) const FIRST_BYTE: u8 = KEY;

/// A write in Alertmanager's format. Its key is prefixed with the dot, as in
/// [`UserEvent`](super::message::UserEvent).
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UserMessage {
    dot: Dot,
    key: Box<str>,
    data: Value,
}

impl UserMessage {
    fn new(dot: Dot, key: &str, data: Value) -> Self {
        Self { dot, key: write_name(dot, key), data }
    }

    pub(super) fn put(&self, out: &mut impl Sink) {
        out.put(&[KEY]);
        put_bytes(out, self.key.as_bytes());
        out.put(&[DATA]);
        put_bytes(out, &self.data);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (dot, key) = read_write_name(read_field(reader, KEY)?)?;
        Ok(Self { dot, key, data: read_field(reader, DATA)?.into() })
    }
}

fn read_field<'a>(reader: &mut Reader<'a>, field: u8) -> Result<&'a [u8], DecodeError> {
    match reader.u8()? {
        tag if tag == field => reader.bytes(reader.remaining()),
        other => Err(DecodeError::Tag(other)),
    }
}

/// The application state in a push/pull: the latest writes, oldest first.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct RecentWrites {
    /// Those from before the boot, which all nodes share. They only fill the space that `messages` leaves.
    past: Arc<[Entry]>,
    messages: Vec<Arc<UserMessage>>,
}

impl RecentWrites {
    pub(super) fn is_empty(&self) -> bool {
        self.past.is_empty() && self.messages.is_empty()
    }

    pub(super) fn put(&self, out: &mut impl Sink) {
        let mut put_part = |message: &UserMessage| {
            out.put(&[PART]);
            put_varint(out, length(|out| message.put(out)) as u64);
            message.put(out);
        };

        let evicted = (self.past.len() + self.messages.len()).saturating_sub(MAX_RECENT);
        for Entry { dot, key, value, .. } in self.past.iter().skip(evicted) {
            put_part(&UserMessage::new(*dot, key, Arc::clone(value)));
        }
        for message in &self.messages {
            put_part(message);
        }
    }

    pub(super) fn read(mut reader: Reader<'_>) -> Result<Self, DecodeError> {
        let mut messages = Vec::new();
        while reader.remaining() > 0 {
            let mut part = Reader::new(read_field(&mut reader, PART)?);
            messages.push(Arc::new(UserMessage::read(&mut part)?));
            part.finish()?;
        }
        Ok(Self { past: Arc::default(), messages })
    }
}

/// Maximum value size. The rest of the packet holds the message type (1 byte), two field tags (2), the
/// key length (1), the key and the value length (2).
pub(super) const fn write_bytes_max(config: &MemberlistSettings) -> usize {
    message_bytes_max(config) - (1 + 2 + 1 + MAX_KEY_BYTES + 2)
}

/// A node's store of writes.
#[derive(Debug, Default)]
pub(super) struct UserMessages {
    /// Writes awaiting gossip.
    pub(super) queue: Queue,
    known: BTreeMap<NodeId, SeenCounters>,
    /// The writes from before the boot.
    pub(super) past: Arc<[Entry]>,
    /// The newest writes since then, oldest first.
    recent: VecDeque<Arc<UserMessage>>,
    recent_bytes: usize,
}

impl UserMessages {
    /// The state for a push/pull.
    pub(super) fn recent(&self) -> RecentWrites {
        RecentWrites { past: Arc::clone(&self.past), messages: self.recent.iter().map(Arc::clone).collect() }
    }

    /// Stores a write. Returns whether it is new.
    fn insert(&mut self, message: &Arc<UserMessage>) -> bool {
        let Dot { writer, counter } = message.dot;
        let known = self.known.entry(writer).or_insert(SeenCounters::new(0));
        let is_new = known.insert(counter);
        if is_new {
            self.recent_bytes += message.data.len();
            self.recent.push_back(Arc::clone(message));
            while self.recent.len() > MAX_RECENT || self.recent_bytes > MAX_RECENT_BYTES {
                self.recent_bytes -= self.recent.pop_front().map_or(0, |oldest| oldest.data.len());
            }
        }
        is_new
    }
}

impl Memberlist {
    /// Sends a write as a user message. Returns false if it does not fit into a packet.
    pub(super) fn send_user_message(&mut self, dot: Dot, key: &str, value: Value) -> bool {
        let content = Arc::new(UserMessage::new(dot, key, value));
        let message = MemberlistMessage::User(Arc::clone(&content));
        let bytes = message.length(self.encoding());
        let fits = bytes <= message_bytes_max(&self.config);
        if fits {
            self.user_messages.insert(&content);
            self.user_messages.queue.push(None, message, bytes);
        }
        fits
    }

    pub(super) fn merge_recent_writes(&mut self, state: &RecentWrites) {
        if self.user_messages.past.is_empty() {
            self.user_messages.past = Arc::clone(&state.past);
        }
        self.writes_received += state.past.len().min(MAX_RECENT.saturating_sub(state.messages.len())) as u64;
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
            let message = MemberlistMessage::User(content);
            let bytes = message.length(self.encoding());
            self.user_messages.queue.push(None, message, bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{memberlist::identity::Encoding, writes::generation_base_counter};

    /// memberlist sends packets of up to 1,400 bytes (`UDPBufferSize`). It reserves 2 bytes for the
    /// header of a compound message, 2 for the length of the part, and 1 for the type (`gossip` in
    /// state.go, `getBroadcasts` in broadcast.go).
    #[test]
    fn the_longest_write_fills_a_packet() {
        let writer = NodeId(MAX_MEMBERS as u32 - 1);
        let dot = Dot { writer, counter: generation_base_counter(9) + 100_000 };
        for (encrypt, payload) in [(false, 1_395), (true, 1_395 - 29)] {
            let config = MemberlistSettings { encrypt, ..MemberlistSettings::default() };
            let message = UserMessage::new(dot, "~h65535", vec![7; write_bytes_max(&config)].into());
            assert_eq!(length(|out| message.put(out)), payload);
        }
    }

    #[test]
    fn application_state_round_trips() {
        let message = |counter| {
            let dot = Dot { writer: NodeId(17), counter };
            Arc::new(UserMessage::new(dot, "key", vec![7; 200 * counter as usize].into()))
        };
        let recent = RecentWrites { messages: vec![message(1), message(2)], ..RecentWrites::default() };
        let mut state = Vec::new();
        recent.put(&mut state);
        assert_eq!(RecentWrites::read(Reader::new(&state)), Ok(recent));
        let encoding = Encoding { serf: false, ..Encoding::PLAIN };
        assert_eq!(MemberlistMessage::User(message(1)).length(encoding), 1 + 2 + 8 + 3 + 200);
    }
}
