//! The role of the coordinator, which tracks the members and relays their writes.

use rumormill_protocol::{Identity, MessageCategory, NodeId, Status, Time};

use super::{Central, CentralBody, CentralUpdate};
use crate::common::{CHUNK_BYTES, KeyWrite, MemberEntry, generation_base_counter};

impl Central {
    pub(super) fn handle_member_message(
        &mut self,
        now: Time,
        from: NodeId,
        generation: u32,
        body: CentralBody,
    ) {
        let known = self.core.member_table.member(from);
        match body {
            CentralBody::Report { position } => {
                // An unknown node gets a response, but does not become a member.
                if let Some(known) = known {
                    self.mark_alive(now, from, MemberEntry { generation, status: Status::Alive, ..known });
                }
                self.respond_to_report(from, generation, position);
            }
            CentralBody::Hello { address } => {
                if known.is_none_or(|known| known.address != address) {
                    self.core.out.set_address(from, address);
                }
                self.mark_alive(now, from, MemberEntry { generation, status: Status::Alive, address });
                self.core.out.pin(from);
                let has = self.core.writes.version(from);
                self.core.send(from, MessageCategory::Hello, CentralBody::Welcome { has });
            }
            CentralBody::Writes(writes) => self.record_writes(from, writes),
            CentralBody::RecoveredWrites(writes) => self.record_writes(self.coordinator, writes),
            CentralBody::Leave => {
                self.core.deadlines.clear(from);
                if let Some(known) = known {
                    self.core.set_member(from, MemberEntry { generation, status: Status::Left, ..known });
                    self.record_member(from);
                }
                self.core.out.unpin(from);
            }
            _ => {}
        }
    }

    /// Marks a member as alive and sets the deadline for its next report.
    fn mark_alive(&mut self, now: Time, id: NodeId, member: MemberEntry) {
        self.expect_report(now, id);
        let known = self.core.member_table.member(id);
        self.core.set_member(id, member);
        // Suspicions aren't logged, so clearing one isn't either.
        if known.is_none_or(|known| !known.is_up() || known.with(Status::Alive) != member) {
            self.record_member(id);
            self.core.out.pin(id);
        }
    }

    pub(super) fn expect_report(&mut self, now: Time, id: NodeId) {
        let timing = &self.core.timing;
        self.core.deadlines.set(id, now + timing.protocol_period + timing.ack_timeout());
    }

    /// Appends a member's current state to the log.
    pub(super) fn record_member(&mut self, id: NodeId) {
        if let Some(member) = self.core.member_table.member(id) {
            self.record_change(CentralUpdate::Member(Identity(id), member));
        }
    }

    fn record_writes(&mut self, writer: NodeId, writes: Vec<KeyWrite>) {
        for entry in writes.into_iter().map(|write| write.into_entry(writer)) {
            if self.core.apply(&entry) {
                self.record_change(CentralUpdate::write(&entry));
            }
        }
    }

    pub(super) fn record_change(&mut self, change: CentralUpdate) {
        self.position += 1;
        self.log.add(self.position, change);
    }

    /// Sends the changes after `member_position`.
    fn respond_to_report(&mut self, to: NodeId, generation: u32, member_position: u64) {
        let end = self.position;
        if member_position == end {
            self.core.send_datagram(to, MessageCategory::Ack, CentralBody::Ack);
            return;
        }

        let mut changes = Vec::new();
        let mut bytes = 0;
        let mut upto = end;
        for (position, change) in self.log.changes.range(member_position.saturating_add(1)..) {
            if bytes >= CHUNK_BYTES {
                upto = position - 1;
                break;
            }

            // The member knows its own state, that of the coordinator, and its own writes of this generation.
            let is_known = match change {
                CentralUpdate::Member(Identity(id), _) => *id == to || *id == self.coordinator,
                CentralUpdate::Write(Identity(writer), write) => {
                    *writer == to && write.counter > generation_base_counter(generation)
                }
            };
            if !is_known {
                bytes += match change {
                    CentralUpdate::Member(..) => size_of::<MemberEntry>(),
                    CentralUpdate::Write(_, write) => write.bytes_max(),
                };
                changes.push(change.clone());
            }
        }

        let changes = CentralBody::Changes { from: member_position, changes, upto, more: upto < end };
        self.core.send_datagram(to, MessageCategory::Delta, changes);
    }
}
