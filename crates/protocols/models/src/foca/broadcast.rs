//! The interface for broadcast protocols layered on top of foca's membership.

use rumormill_protocol::{NodeId, Time};

use super::message::{BroadcastMessage, Payload};

/// Outgoing messages and their receivers.
pub(super) type SendQueue = Vec<(NodeId, BroadcastMessage)>;

/// A protocol that disseminates writes. `members` always lists the other live members, sorted by ID.
pub(super) trait Broadcast: Send {
    /// Broadcasts a local write.
    fn broadcast(&mut self, now: Time, payload: Payload, members: &[NodeId], sends: &mut SendQueue);

    /// Handles a message, returning its write if we haven't seen it before.
    fn handle_message(
        &mut self,
        now: Time,
        from: NodeId,
        message: BroadcastMessage,
        members: &[NodeId],
        sends: &mut SendQueue,
    ) -> Option<Payload>;

    /// Handles the timers that are due.
    fn handle_timeout(&mut self, now: Time, members: &[NodeId], sends: &mut SendQueue);

    /// The time of the next [`handle_timeout`](Self::handle_timeout).
    fn next(&self) -> Option<Time>;

    /// Handles a member going up or down. `members` has already been updated.
    fn member_changed(&mut self, now: Time, member: NodeId, members: &[NodeId]);
}
