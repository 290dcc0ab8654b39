//! The role of every other node, which reports to the coordinator.

use std::net::SocketAddr;

use rumormill_protocol::{Identity, MessageCategory, Status, Time};

use super::{Central, CentralBody, CentralUpdate};
use crate::common::{MemberEntry, NodeLifecycle, chunks};

impl Central {
    pub(super) fn handle_coordinator_message(&mut self, generation: u32, body: CentralBody) {
        let Some(address) = self.address else { return };

        // A restarted coordinator has lost its log, including its own writes.
        if self.core.member_table.member(self.coordinator).is_some_and(|known| known.generation < generation)
        {
            self.position = 0;
            for writes in chunks(self.core.writes.writes_after(self.coordinator, 0)) {
                self.core.send(
                    self.coordinator,
                    MessageCategory::Delta,
                    CentralBody::RecoveredWrites(writes),
                );
            }
        }

        // Any message shows that the coordinator is alive.
        let status = if matches!(body, CentralBody::Leave) { Status::Left } else { Status::Alive };
        self.core.deadlines.clear(self.coordinator);
        self.core.set_member(self.coordinator, MemberEntry { generation, status, address });

        match body {
            CentralBody::Leave => self.core.out.unpin(self.coordinator),
            CentralBody::Welcome { has } => {
                self.is_established = true;
                for writes in chunks(self.core.writes.writes_after(self.core.start.me, has)) {
                    self.core.send(self.coordinator, MessageCategory::Delta, CentralBody::Writes(writes));
                }
                if self.position == 0 {
                    self.send_report(MessageCategory::Pull);
                }
            }
            // Any other starting position means that this is a response to a stale report.
            CentralBody::Changes { from: first_position, changes, upto, more }
                if first_position == self.position =>
            {
                self.position = upto;
                for change in changes {
                    self.apply(change);
                }
                if more {
                    self.send_report(MessageCategory::Pull);
                } else {
                    self.core.lifecycle = NodeLifecycle::Running;
                }
            }
            _ => {}
        }
    }

    fn apply(&mut self, change: CentralUpdate) {
        match change {
            // Each member decides for itself whether the coordinator is alive.
            CentralUpdate::Member(Identity(id), member) if id != self.coordinator => {
                self.core.set_member(id, member);
            }
            CentralUpdate::Member(..) => {}
            CentralUpdate::Write(Identity(writer), write) => drop(self.core.apply(&write.into_entry(writer))),
        }
    }

    pub(super) fn begin_period(&mut self, now: Time) {
        if self.address.is_none() {
            return self.query_seed();
        }

        let known = self.core.member_table.member(self.coordinator).map(|known| known.status);
        if known == Some(Status::Alive) {
            self.core.deadlines.set(self.coordinator, now + self.core.timing.ack_timeout());
        }
        if known != Some(Status::Left) {
            self.send_report(MessageCategory::Probe);
        }
    }

    fn send_report(&mut self, category: MessageCategory) {
        self.core.send_datagram(self.coordinator, category, CentralBody::Report { position: self.position });
    }

    /// Stores the coordinator's address, and requests a persistent connection to it.
    pub(super) fn connect_to_coordinator(&mut self, address: SocketAddr) {
        if self.address != Some(address) {
            self.address = Some(address);
            self.core.out.set_address(self.coordinator, address);
        }
        self.core.out.pin(self.coordinator);
    }

    /// Asks the next seed for the coordinator's address. This happens once per period.
    pub(super) fn query_seed(&mut self) {
        if let Some(&seed) = self.seeds.first() {
            self.seeds.rotate_left(1);
            self.core.send(seed, MessageCategory::Hello, CentralBody::CoordinatorRequest);
        }
    }
}
