//! The push/pull message and its encoding.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use rumormill_protocol::{DecodeError, NodeId, Reader, Sink, length};

use super::{
    Encoding, UserEvent,
    identity::{put_ip, put_port, put_tags, put_versions, read_ip, read_port, read_tags, read_versions},
    kind,
    msgpack::{
        expect_map, is_present, put_array, put_bool, put_field, put_map, put_nil, put_number, read_array,
        read_bool, read_field, read_map, read_number, read_str, read_u32,
    },
    names::{put_name, read_name},
};
use crate::memberlist::{
    address::Address,
    member::{ListedMember, Member, State},
    wire::LatestValues,
};

/// Number of Lamport times in Serf's event buffer, which is used for deduplication and in push/pulls.
pub(crate) const EVENT_BUFFER: u64 = 512;

/// Serf's message type for its push/pull state.
const SERF_PUSH_PULL: u8 = 2;

/// One direction of a push/pull: the full member table, followed by application state.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PushPull {
    /// Whether this exchange is part of a join.
    pub(crate) joins: bool,
    pub(crate) members: Vec<ListedMember>,
    pub(crate) user: UserState,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum UserState {
    Serf(SerfState),
    /// The writes of an application that doesn't use Serf.
    Application(LatestValues),
}

/// Serf's clocks and recent events. Its intents are stored in [`PushPull::members`].
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SerfState {
    pub(crate) clock: u64,
    pub(crate) event_clock: u64,
    /// Recent events, ordered by Lamport time modulo [`EVENT_BUFFER`].
    pub(crate) events: Vec<Arc<UserEvent>>,
}

impl PushPull {
    /// A state without writes.
    pub(super) fn from_members(members: Vec<ListedMember>, serf: bool) -> Self {
        let user = if serf {
            let clock = members.len() as u64 + 1;
            UserState::Serf(SerfState { clock, event_clock: 1, events: Vec::new() })
        } else {
            UserState::Application(LatestValues::default())
        };
        Self { joins: false, members, user }
    }

    pub(super) fn has_writes(&self) -> bool {
        match &self.user {
            UserState::Serf(serf) => !serf.events.is_empty(),
            UserState::Application(writes) => writes.key_count() > 0,
        }
    }

    pub(super) fn put(&self, out: &mut impl Sink, encoding: Encoding) {
        let listed = self.members.iter().filter(|listed| listed.member.state().is_listed());
        out.put(&[kind::PUSH_PULL]);
        put_map(out, 3);
        put_bool(put_field(out, "Join"), self.joins);
        put_number(put_field(out, "Nodes"), listed.clone().count() as u64);
        put_number(put_field(out, "UserStateLen"), length(|out| self.put_user(out, encoding.names)) as u64);

        for listed in listed {
            listed.put(out, encoding);
        }
        self.put_user(out, encoding.names);
    }

    fn put_user(&self, out: &mut impl Sink, names: &str) {
        match &self.user {
            UserState::Serf(serf) => self.put_serf(out, serf, names),
            UserState::Application(writes) => writes.put_first(writes.key_count(), out),
        }
    }

    fn put_serf(&self, out: &mut impl Sink, serf: &SerfState, names: &str) {
        out.put(&[SERF_PUSH_PULL]);
        put_map(out, 6);
        put_number(put_field(out, "EventLTime"), serf.event_clock);

        // Serf sends its whole ring buffer, with nil for each empty slot.
        put_array(put_field(out, "Events"), EVENT_BUFFER as usize);
        let mut free = 0;
        for events in serf.events.chunk_by(|previous, next| previous.time == next.time) {
            let slot = events[0].time % EVENT_BUFFER;
            for _ in free..slot {
                put_nil(out);
            }
            free = slot + 1;

            put_map(out, 2);
            put_array(put_field(out, "Events"), events.len());
            for event in events {
                put_map(out, 2);
                event.put_content(out);
            }
            put_number(put_field(out, "LTime"), events[0].time);
        }
        for _ in free..EVENT_BUFFER {
            put_nil(out);
        }

        put_number(put_field(out, "LTime"), serf.clock);
        let left = self.members.iter().filter(|listed| listed.has_left());
        put_array(put_field(out, "LeftMembers"), left.clone().count());
        for listed in left {
            put_name(out, listed.id(), names);
        }

        put_number(put_field(out, "QueryLTime"), 1);
        put_map(put_field(out, "StatusLTimes"), self.members.len());
        for listed in &self.members {
            put_name(out, listed.id(), names);
            put_number(out, listed.member.time.into());
        }
    }

    /// Reads a push/pull, inferring `encoding` from its addresses and tags.
    pub(super) fn read(reader: &mut Reader<'_>, encoding: &mut Encoding) -> Result<Self, DecodeError> {
        expect_map(reader, 3)?;
        let joins = read_bool(read_field(reader, "Join")?)?;
        let nodes = read_number(read_field(reader, "Nodes")?)?;
        let user_bytes = read_number(read_field(reader, "UserStateLen")?)?;

        let mut members = Vec::new();
        for _ in 0..nodes {
            members.push(ListedMember::read(reader, encoding)?);
        }

        let user = match reader.take(user_bytes as usize)? {
            [SERF_PUSH_PULL, serf @ ..] => {
                UserState::Serf(SerfState::read(&mut Reader::new(serf), &mut members, encoding.names)?)
            }
            program => UserState::Application(LatestValues::read(Reader::new(program))?),
        };
        Ok(Self { joins, members, user })
    }
}

impl SerfState {
    /// Reads Serf's state, merging its intents and any already reaped members into `members`.
    fn read(
        reader: &mut Reader<'_>,
        members: &mut Vec<ListedMember>,
        names: &str,
    ) -> Result<Self, DecodeError> {
        expect_map(reader, 6)?;
        let mut serf = Self { clock: 0, event_clock: 0, events: Vec::new() };
        serf.event_clock = read_number(read_field(reader, "EventLTime")?)?;
        for slot in 0..read_array(read_field(reader, "Events")?)? as u64 {
            if is_present(reader)? {
                serf.read_slot(reader, slot)?;
            }
        }

        serf.clock = read_number(read_field(reader, "LTime")?)?;
        let left = (0..read_array(read_field(reader, "LeftMembers")?)?)
            .map(|_| read_name(reader, names))
            .collect::<Result<BTreeSet<_>, _>>()?;
        read_number(read_field(reader, "QueryLTime")?)?;

        read_field(reader, "StatusLTimes")?;
        let indices: BTreeMap<NodeId, usize> =
            members.iter().enumerate().map(|(index, listed)| (listed.id(), index)).collect();
        for _ in 0..read_map(reader)? {
            let id = read_name(reader, names)?;
            let time = read_u32(reader)?;
            match indices.get(&id) {
                Some(&index) => members[index].member.time = time,
                None => {
                    let member = Member::new(State::Reaped, 0, 0, time);
                    members.push(ListedMember { address: Address::first(id), member });
                }
            }
        }

        for listed in members {
            listed.member = listed.member.with_leaving(left.contains(&listed.id()));
        }
        Ok(serf)
    }

    /// Reads the events of one Lamport time.
    fn read_slot(&mut self, reader: &mut Reader<'_>, slot: u64) -> Result<(), DecodeError> {
        expect_map(reader, 2)?;
        read_field(reader, "Events")?;
        // The Lamport time is encoded after the events, so this takes two passes.
        let mut ahead = *reader;
        let events = read_array(reader)?;
        let read = |reader: &mut Reader<'_>, time| {
            expect_map(reader, 2)?;
            UserEvent::read_content(reader, time)
        };
        for _ in 0..events {
            read(reader, 0)?;
        }

        let time = read_number(read_field(reader, "LTime")?)?;
        if time % EVENT_BUFFER != slot || events == 0 {
            return Err(DecodeError::Range);
        }

        read_array(&mut ahead)?;
        for _ in 0..events {
            self.events.push(Arc::new(read(&mut ahead, time)?));
        }
        Ok(())
    }
}

impl ListedMember {
    pub(crate) const fn id(&self) -> NodeId {
        self.address.id()
    }

    /// Whether Serf considers the member to have left: it is down and has a leave intent.
    pub(crate) fn has_left(&self) -> bool {
        self.member.is_leaving() && !self.member.state().is_up()
    }

    fn put(&self, out: &mut impl Sink, encoding: Encoding) {
        put_map(out, 7);
        put_ip(put_field(out, "Addr"), self.address, encoding);
        put_number(put_field(out, "Incarnation"), self.member.incarnation().into());
        put_tags(put_field(out, "Meta"), self.id(), self.member.generation(), encoding);
        put_name(put_field(out, "Name"), self.id(), encoding.names);
        put_port(put_field(out, "Port"), self.address);
        put_number(put_field(out, "State"), self.member.state() as u64 - State::Alive as u64);
        put_versions(put_field(out, "Vsn"), encoding);
    }

    fn read(reader: &mut Reader<'_>, encoding: &mut Encoding) -> Result<Self, DecodeError> {
        use State::{Alive, Dead, Left, Suspect};
        expect_map(reader, 7)?;
        read_ip(read_field(reader, "Addr")?, encoding)?;
        let incarnation = read_u32(read_field(reader, "Incarnation")?)?;
        let tags = read_str(read_field(reader, "Meta")?)?;
        let id = read_name(read_field(reader, "Name")?, encoding.names)?;
        let generation = read_tags(tags, id, encoding)?;
        let address = read_port(read_field(reader, "Port")?, id)?;

        let state = match read_number(read_field(reader, "State")?)? {
            0 => Alive,
            1 => Suspect,
            2 => Dead,
            3 => Left,
            _ => return Err(DecodeError::Range),
        };
        read_versions(read_field(reader, "Vsn")?, encoding)?;
        Ok(Self { address, member: Member::new(state, incarnation, generation, 0) })
    }
}
