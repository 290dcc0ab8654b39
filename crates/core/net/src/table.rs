use std::collections::VecDeque;

use quinn_proto::ConnectionHandle;
use rumormill_protocol::Time;

use crate::connection::Connection;

/// The connections of one host, and a list of those that need attention.
///
/// After an event, a connection first sends its packets. Then its timers and events are handled. Connections
/// without an event are not touched.
#[derive(Default)]
pub(crate) struct ConnectionTable {
    slots: Vec<Option<Slot>>,
    /// The next timeout of each slot. This is a separate vector, because it is scanned at every wake-up.
    deadlines: Vec<Time>,
    sending: VecDeque<ConnectionHandle>,
    settling: VecDeque<ConnectionHandle>,
    len: usize,
}

struct Slot {
    /// Boxed, because a connection takes some kilobytes and slots are moved when the table grows.
    connection: Box<Connection>,
    attention: PendingWork,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PendingWork {
    None,
    Sending,
    Settling,
}

const NEVER: Time = Time(u64::MAX);

impl ConnectionTable {
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// The bytes of the messages that wait in all connections.
    pub(crate) fn unsent_bytes(&self) -> usize {
        self.slots.iter().flatten().map(|slot| slot.connection.unsent.bytes()).sum()
    }

    /// Adds a connection and queues it for transmission.
    pub(crate) fn insert(&mut self, handle: ConnectionHandle, connection: Connection) {
        if self.slots.len() <= handle.0 {
            self.slots.resize_with(handle.0 + 1, || None);
            self.deadlines.resize(handle.0 + 1, NEVER);
        }
        let slot = Slot { connection: Box::new(connection), attention: PendingWork::None };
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
        self.settling.retain(|&other| other != handle);
    }

    pub(crate) fn get_mut(&mut self, handle: ConnectionHandle) -> Option<&mut Connection> {
        Some(&mut *self.slots.get_mut(handle.0)?.as_mut()?.connection)
    }

    /// Queues a connection for transmission, because an event may have caused packets.
    pub(crate) fn mark_needs_transmit(&mut self, handle: ConnectionHandle) {
        let Some(slot) = self.slots.get_mut(handle.0).and_then(Option::as_mut) else { return };
        match slot.attention {
            PendingWork::Sending => return,
            PendingWork::Settling => self.settling.retain(|&other| other != handle),
            PendingWork::None => {}
        }
        slot.attention = PendingWork::Sending;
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

    /// Records that the first connection has no more packets. Its timers and events are next.
    pub(crate) fn finish_transmit(&mut self) {
        let Some(handle) = self.sending.pop_front() else { return };
        if let Some(slot) = &mut self.slots[handle.0] {
            slot.attention = PendingWork::Settling;
            self.settling.push_back(handle);
        }
    }

    /// Removes and returns the next connection whose timers and events must be handled.
    pub(crate) fn pop_to_settle(&mut self) -> Option<ConnectionHandle> {
        let handle = self.settling.pop_front()?;
        if let Some(slot) = &mut self.slots[handle.0] {
            slot.attention = PendingWork::None;
        }
        Some(handle)
    }

    /// Sets the next timeout of a connection.
    pub(crate) fn set_deadline(&mut self, handle: ConnectionHandle, deadline: Option<Time>) {
        self.deadlines[handle.0] = deadline.unwrap_or(NEVER);
    }

    /// The next timeout of all connections.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.deadlines.iter().copied().min().filter(|&time| time != NEVER)
    }
}
