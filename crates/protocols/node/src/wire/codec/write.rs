use rumormill_protocol::{Dot, Entry, NodeId, Sink, Status, put_address, put_bytes, put_varint};

use crate::wire::{Body, Digest, Names, StateChecksum, Update, names::key_field, writer_numbers};

pub(super) struct Writer<'a, S> {
    pub(super) out: &'a mut S,
    pub(super) names: Names,
}

impl<S: Sink> Writer<'_, S> {
    pub(super) fn put_body(&mut self, body: &Body) {
        match body {
            Body::Ping { seq, again, checksum, updates } => {
                self.put_number((u64::from(*seq) << 1) | u64::from(*again));
                self.put_checksum(*checksum);
                self.put_updates(updates);
            }
            Body::Ack { seq, updates } => {
                self.put_number(u64::from(*seq));
                self.put_updates(updates);
            }
            Body::PingRequest { seq, target, updates } => {
                self.put_number(u64::from(*seq));
                self.put_name(*target);
                self.put_updates(updates);
            }
            Body::Nack { seq } => self.put_number(u64::from(*seq)),
            Body::Updates(updates) => self.put_updates(updates),
            Body::Hello(hello) => {
                for hash in [hello.roster, hello.members, hello.state] {
                    self.out.put(&hash.to_le_bytes());
                }
                let flags = (u64::from(hello.joining) << 1) | u64::from(hello.answer);
                self.put_number((u64::from(hello.generation) << 2) | flags);
                if hello.decided != 0 {
                    self.out.put(&hello.decided.to_le_bytes());
                }
            }
            Body::Members { first, more, dense, updates } => {
                self.put_number((u64::from(*first) << 1) | u64::from(*more));
                self.put_number(dense.len() as u64);
                for state in dense {
                    self.put_number(u64::from(state.to_wire()));
                }
                self.put_updates(updates);
            }
            Body::Names { known, ranked, answer } => {
                self.out.put(&known.to_le_bytes());
                self.put_number((u64::from(*ranked) << 1) | u64::from(*answer));
            }
            Body::Digest(digest) | Body::Versions(digest) => self.put_digest(digest),
            Body::Delta { complete, entries } => {
                self.put_number(u64::from(*complete));
                self.put_entries(entries);
            }
            Body::Rumors(entries) => self.put_entries(entries),
            Body::Run { after, entries } => {
                self.put_number(*after);
                self.put_entries(entries);
            }
            Body::IHave(dots) => self.put_dot_runs(dots),
            Body::Changes(dots) => {
                self.put_versions(0, &dots.iter().map(|dot| (dot.writer, dot.counter)).collect::<Vec<_>>());
            }
            Body::PastWritesHash { hash } => self.out.put(&hash.to_le_bytes()),
            Body::Inventory { answer, dots } => {
                self.put_number(u64::from(*answer));
                self.put_dot_runs(dots);
            }
            Body::IWant { eager, after } => {
                self.put_number(u64::from(*eager));
                for (writer, version) in after {
                    self.put_name(*writer);
                    self.put_number(*version);
                }
            }
            Body::DigestRequest | Body::Graft | Body::Prune | Body::FlowAckRequest | Body::Exchange => {}
            Body::FlowAck { arrived_at_us } => self.out.put(&arrived_at_us.to_le_bytes()),
            Body::Wave(wave) => {
                self.put_number(wave.epoch);
                self.put_name(wave.root);
                self.put_number((u64::from(wave.distance) << 1) | u64::from(wave.offers));
            }
            Body::FullState(page) => {
                for run in page.runs() {
                    self.put_run(run);
                }
            }
            Body::Election(election) => self.put_election(election),
            Body::Proposal(proposal) => self.put_proposal(proposal),
        }
    }

    fn put_dot_runs(&mut self, dots: &[Dot]) {
        for run in
            dots.chunk_by(|previous, next| previous.writer == next.writer && previous.counter <= next.counter)
        {
            self.put_dots(run);
        }
    }

    fn put_checksum(&mut self, checksum: StateChecksum) {
        self.out.put(&checksum.members.to_le_bytes());
        self.out.put(&checksum.state.to_le_bytes());
    }

    pub(super) fn put_number(&mut self, number: u64) {
        put_varint(self.out, number);
    }

    /// The number of a roster member plus one, or 0 and the 16-byte identity.
    pub(super) fn put_name(&mut self, member: NodeId) {
        match self.names {
            Names::Roster(length) if member.0 < length => self.put_number(u64::from(member.0) + 1),
            _ => {
                self.out.put(&[0]);
                self.out.put(&member.to_wire());
            }
        }
    }

    /// Encodes the updates, which fill the rest of the message.
    fn put_updates(&mut self, updates: &[Update]) {
        for update in updates {
            self.put_name(update.member);
            let flags = (u64::from(update.accuser.is_some()) << 1) | u64::from(update.address.is_some());
            self.put_number((u64::from(update.state.to_wire()) << 2) | flags);
            if let Some(accuser) = update.accuser {
                self.put_name(accuser);
            }
            if let Some(address) = update.address {
                put_address(self.out, address);
            }
            if update.state.status() == Status::Left {
                self.put_number(u64::from(update.age_ms));
            }
        }
    }

    /// Writes the version of each writer, ascending by writer. Members of the common roster come first:
    /// all their numbers, and then all their versions. Other writers follow with their whole identities.
    fn put_digest(&mut self, digest: &Digest) {
        self.put_number(u64::from(digest.first));
        self.put_number(u64::from(digest.end));
        self.put_versions(digest.first, &digest.versions.iter().collect::<Vec<_>>());
    }

    fn put_versions(&mut self, first: u32, versions: &[(NodeId, u64)]) {
        let by_index = match self.names {
            Names::Roster(length) => versions.partition_point(|(writer, _)| writer.0 < length),
            Names::Full => 0,
        };
        self.put_number(by_index as u64);
        for number in writer_numbers(first, &versions[..by_index]) {
            self.put_number(number);
        }
        for &(_, version) in &versions[..by_index] {
            self.put_number(version);
        }
        for &(writer, version) in &versions[by_index..] {
            self.out.put(&writer.to_wire());
            self.put_number(version);
        }
    }

    /// Encodes the writes, which fill the rest of the message. Consecutive writes of one writer make a run with one name.
    fn put_entries(&mut self, entries: &[Entry]) {
        for run in entries.chunk_by(|previous, next| previous.dot.writer == next.dot.writer) {
            self.put_run(run);
        }
    }

    /// Ascending writes of one writer. Each counter is encoded as the difference to the previous one.
    fn put_dots(&mut self, run: &[Dot]) {
        self.put_name(run[0].writer);
        self.put_number(run.len() as u64);
        let mut before = 0;
        for dot in run {
            self.put_number(dot.counter - before);
            before = dot.counter;
        }
    }

    fn put_run(&mut self, run: &[Entry]) {
        self.put_name(run[0].dot.writer);
        self.put_writes(run);
    }

    /// A run without the name of its writer.
    pub(super) fn put_writes(&mut self, run: &[Entry]) {
        self.put_number(run.len() as u64);
        for entry in run {
            self.put_number(entry.dot.counter);
            self.put_number(key_field(entry));
            self.out.put(entry.key.as_bytes());
            if !entry.tag.deletes() {
                self.put_text(&entry.value);
            }
            if !entry.tag.context().is_empty() {
                self.put_context(entry.tag.context());
            }
        }
    }

    fn put_context(&mut self, context: &[Dot]) {
        self.put_number(context.len() as u64);
        for dot in context {
            self.put_name(dot.writer);
            self.put_number(dot.counter);
        }
    }

    pub(super) fn put_text(&mut self, bytes: &[u8]) {
        put_bytes(self.out, bytes);
    }
}
