//! Connection storage and work queues for one endpoint.

use std::{collections::VecDeque, time::Duration};

use quinn_proto::ConnectionHandle;
use rumormill_protocol::Time;

use crate::quic::connection::{Connection, QuicState};

/// A node's connections, with queues of those that have work pending.
///
/// A woken connection first transmits and then has its timers and events processed. Idle connections are
/// never polled.
#[derive(Default)]
pub(crate) struct ConnectionTable {
    slots: Vec<Option<Slot>>,
    /// Each slot's next deadline, stored separately because it is scanned on every wakeup.
    deadlines: Vec<Time>,
    sending: VecDeque<ConnectionHandle>,
    processing: VecDeque<ConnectionHandle>,
    len: usize,
}

struct Slot {
    /// Boxed because a connection is several kilobytes and slots move when the table grows.
    connection: Box<Connection>,
    pending: PendingWork,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PendingWork {
    None,
    Sending,
    Processing,
}

const NEVER: Time = Time(u64::MAX);

impl ConnectionTable {
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// The longest smoothed RTT among the established connections, or zero if there are none.
    pub(crate) fn longest_round_trip(&self) -> Duration {
        let connections = self.slots.iter().flatten().map(|slot| &slot.connection);
        let established = connections.filter(|connection| matches!(connection.state, QuicState::Up(_)));
        established.map(|connection| connection.quic.rtt()).max().unwrap_or_default()
    }

    /// Message bytes queued across all connections.
    pub(crate) fn unsent_bytes(&self) -> usize {
        self.slots.iter().flatten().map(|slot| slot.connection.unsent.bytes()).sum()
    }

    /// Adds a connection and queues it for transmission.
    pub(crate) fn insert(&mut self, handle: ConnectionHandle, connection: Connection) {
        if self.slots.len() <= handle.0 {
            self.slots.resize_with(handle.0 + 1, || None);
            self.deadlines.resize(handle.0 + 1, NEVER);
        }

        let slot = Slot { connection: Box::new(connection), pending: PendingWork::None };
        let before = self.slots[handle.0].replace(slot);
        assert!(before.is_none(), "a handle is reused only after its connection has ended");
        self.len += 1;
        self.mark_needs_transmit(handle);
    }

    pub(crate) fn remove(&mut self, handle: ConnectionHandle) {
        if self.slots.get_mut(handle.0).and_then(Option::take).is_none() {
            return;
        }
        self.len -= 1;
        self.deadlines[handle.0] = NEVER;
        self.sending.retain(|&other| other != handle);
        self.processing.retain(|&other| other != handle);
    }

    pub(crate) fn get_mut(&mut self, handle: ConnectionHandle) -> Option<&mut Connection> {
        Some(&mut *self.slots.get_mut(handle.0)?.as_mut()?.connection)
    }

    /// Queues a connection that may have packets to transmit.
    pub(crate) fn mark_needs_transmit(&mut self, handle: ConnectionHandle) {
        let Some(slot) = self.slots.get_mut(handle.0).and_then(Option::as_mut) else { return };
        match slot.pending {
            PendingWork::Sending => return,
            PendingWork::Processing => self.processing.retain(|&other| other != handle),
            PendingWork::None => {}
        }
        slot.pending = PendingWork::Sending;
        self.sending.push_back(handle);
    }

    /// Queues the connections with an expired timeout for transmission.
    pub(crate) fn mark_due(&mut self, now: Time) {
        for index in 0..self.deadlines.len() {
            if self.deadlines[index] <= now {
                self.mark_needs_transmit(ConnectionHandle(index));
            }
        }
    }

    /// The next connection that may have packets.
    pub(crate) fn next_to_transmit(&self) -> Option<ConnectionHandle> {
        self.sending.front().copied()
    }

    /// Moves the connection at the front of the transmit queue on to event processing.
    pub(crate) fn finish_transmit(&mut self) {
        let Some(handle) = self.sending.pop_front() else { return };
        if let Some(slot) = &mut self.slots[handle.0] {
            slot.pending = PendingWork::Processing;
            self.processing.push_back(handle);
        }
    }

    /// Pops the next connection whose timers and events need processing.
    pub(crate) fn pop_to_process(&mut self) -> Option<ConnectionHandle> {
        let handle = self.processing.pop_front()?;
        if let Some(slot) = &mut self.slots[handle.0] {
            slot.pending = PendingWork::None;
        }
        Some(handle)
    }

    pub(crate) fn set_deadline(&mut self, handle: ConnectionHandle, deadline: Option<Time>) {
        self.deadlines[handle.0] = deadline.unwrap_or(NEVER);
    }

    /// The earliest deadline of any connection.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.deadlines.iter().copied().min().filter(|&time| time != NEVER)
    }
}
