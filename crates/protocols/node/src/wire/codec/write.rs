//! Message encoding.

use rumormill_protocol::{Dot, Entry, NodeId, Sink, Status, put_address, put_bytes, put_varint};

use crate::{
    id_encoding::{IdEncoding, encode_writer_ranges, key_header, writer_ranges},
    store::EntryList,
    wire::{Body, Digest, StateChecksum, Update, UpdateList},
};

pub(super) struct Writer<'a, S> {
    pub(super) out: &'a mut S,
    pub(super) id_encoding: IdEncoding,
}

impl<S: Sink> Writer<'_, S> {
    #[inline(always)]
    pub(super) fn put_body(&mut self, body: &Body) {
        match body {
            Body::Ping { seq, is_retry, checksum, updates } => {
                self.put_number((u64::from(*seq) << 1) | u64::from(*is_retry));
                self.put_checksum(*checksum);
                self.put_updates(updates);
            }
            Body::Ack { seq, updates } => {
                self.put_number(u64::from(*seq));
                self.put_updates(updates);
            }
            Body::PingRequest { seq, target, updates } => {
                self.put_number(u64::from(*seq));
                self.put_member_id(*target);
                self.put_updates(updates);
            }
            Body::Nack { seq } => self.put_number(u64::from(*seq)),
            Body::Updates(updates) => self.put_update_list(updates),
            Body::Hello(hello) => {
                for hash in [hello.initial_members_hash, hello.members_hash, hello.state_hash] {
                    self.out.put(&hash.to_le_bytes());
                }
                let flags = (u64::from(hello.joining) << 1) | u64::from(hello.is_reply);
                self.put_number((u64::from(hello.generation) << 2) | flags);
                if hello.decisions_hash != 0 {
                    self.out.put(&hello.decisions_hash.to_le_bytes());
                }
            }
            Body::Members { first, more, dense, updates } => {
                self.put_number((u64::from(*first) << 1) | u64::from(*more));
                self.put_number(dense.len() as u64);
                let states = dense.iter().map(|state| state.to_wire());
                // Usually, every varint is a single byte.
                if states.clone().max() < Some(0x80) {
                    self.out.put(&Vec::from_iter(states.map(|state| state as u8)));
                } else {
                    states.for_each(|state| self.put_number(state.into()));
                }
                self.put_update_list(updates);
            }
            Body::MemberIndex { member_set_hash, indexed_count, is_reply } => {
                self.out.put(&member_set_hash.to_le_bytes());
                self.put_number((u64::from(*indexed_count) << 1) | u64::from(*is_reply));
            }
            Body::Digest(digest) | Body::Versions(digest) => self.put_digest(digest),
            Body::Delta { complete, entries } => {
                self.put_number(u64::from(*complete));
                self.put_entries(entries);
            }
            Body::Rumors(entries) => self.put_entries(entries),
            Body::SparseWrites { after, entries } => {
                self.put_number(*after);
                self.put_entries(entries);
            }
            Body::IHave(dots) => self.put_dot_runs(dots),
            Body::ChangedVersions(dots) => {
                self.put_versions(0, &dots.iter().map(|dot| (dot.writer, dot.counter)).collect::<Vec<_>>());
            }
            Body::GapSketch(symbols) => self.put_symbols(symbols),
            Body::GapRequest(items) => self.put_items(items),
            Body::Inventory { is_reply, dots } => {
                self.put_number(u64::from(*is_reply));
                self.put_dot_runs(dots);
            }
            Body::IWant { eager, after } => {
                self.put_number(u64::from(*eager));
                for (writer, version) in after {
                    self.put_member_id(*writer);
                    self.put_number(*version);
                }
            }
            Body::DigestRequest | Body::Graft | Body::Prune | Body::FlowAckRequest | Body::SyncRequest => {}
            Body::FlowAck { arrived_at_us } => self.out.put(&arrived_at_us.to_le_bytes()),
            Body::Wave(wave) => {
                self.put_number(wave.epoch);
                self.put_member_id(wave.root);
                self.put_number((u64::from(wave.distance) << 1) | u64::from(wave.offers_child_slot));
            }
            Body::FullState(page) => {
                for run in page.by_writer() {
                    self.put_run(run);
                }
            }
            Body::FullStateRequest { is_reply } => self.put_number(u64::from(*is_reply)),
            Body::Reconcile(step) => self.put_reconcile(step),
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

    /// Encodes a member as its index plus one, or as 0 followed by its 16-byte identity.
    pub(super) fn put_member_id(&mut self, member: NodeId) {
        match self.id_encoding {
            IdEncoding::Indexed(length) if member.0 < length => self.put_number(u64::from(member.0) + 1),
            _ => {
                self.out.put(&[0]);
                self.out.put(&member.to_wire());
            }
        }
    }

    /// Encodes the updates, which fill the rest of the message.
    fn put_updates(&mut self, updates: &[Update]) {
        for update in updates {
            self.put_update(update);
        }
    }

    fn put_update_list(&mut self, updates: &UpdateList) {
        updates.for_each(
            #[inline(always)]
            |update| self.put_update(update),
        );
    }

    #[inline(always)]
    fn put_update(&mut self, update: &Update) {
        self.put_member_id(update.member);
        let flags = (u64::from(update.accuser.is_some()) << 1) | u64::from(update.address.is_some());
        self.put_number((u64::from(update.state.to_wire()) << 2) | flags);

        if let Some(accuser) = update.accuser {
            self.put_member_id(accuser);
        }
        if let Some(address) = update.address {
            put_address(self.out, address);
        }
        if update.state.status() == Status::Left {
            self.put_number(u64::from(update.age_ms));
        }
    }

    /// Encodes a digest. Initial members come first, as all of their indexes followed by all of their
    /// versions. Any other writers follow with their full identities.
    fn put_digest(&mut self, digest: &Digest) {
        self.put_number(u64::from(digest.first));
        self.put_number(u64::from(digest.end));
        self.put_versions(digest.first, &digest.versions.pairs());
    }

    fn put_versions(&mut self, first: u32, versions: &[(NodeId, u64)]) {
        let by_index = match self.id_encoding {
            IdEncoding::Indexed(length) => versions.partition_point(|(writer, _)| writer.0 < length),
            IdEncoding::FullId => 0,
        };

        self.put_number(by_index as u64);
        for number in encode_writer_ranges(first, writer_ranges(&versions[..by_index])) {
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

    /// Encodes writes into the rest of the message. Consecutive writes by the same writer share one ID.
    fn put_entries(&mut self, entries: &EntryList) {
        for run in entries.runs() {
            self.put_run(run.entries);
        }
    }

    /// Encodes one writer's dots, with delta-encoded counters.
    fn put_dots(&mut self, run: &[Dot]) {
        self.put_member_id(run[0].writer);
        self.put_number(run.len() as u64);
        let mut before = 0;
        for dot in run {
            self.put_number(dot.counter - before);
            before = dot.counter;
        }
    }

    fn put_run(&mut self, run: &[Entry]) {
        self.put_member_id(run[0].dot.writer);
        self.put_writes(run);
    }

    /// Encodes a sequence of writes without the writer's ID.
    pub(super) fn put_writes(&mut self, run: &[Entry]) {
        self.put_number(run.len() as u64);
        for entry in run {
            self.put_number(entry.dot.counter);
            self.put_number(key_header(entry));
            self.out.put(entry.key.as_bytes());
            if !entry.metadata.deletes() {
                self.put_bytes(&entry.value);
            }
            if !entry.metadata.context().is_empty() {
                self.put_context(entry.metadata.context());
            }
        }
    }

    fn put_context(&mut self, context: &[Dot]) {
        self.put_number(context.len() as u64);
        for dot in context {
            self.put_member_id(dot.writer);
            self.put_number(dot.counter);
        }
    }

    pub(super) fn put_bytes(&mut self, bytes: &[u8]) {
        put_bytes(self.out, bytes);
    }
}
