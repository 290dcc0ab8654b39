use rumormill_protocol::{NodeId, Time};

use super::message::{BroadcastMessage, Payload};

/// The messages that a broadcast protocol wants to send, with their receivers.
pub(super) type Sends = Vec<(NodeId, BroadcastMessage)>;

/// A protocol that spreads writes over the members that foca knows.
/// `members` has all live members but this node, in the order of their numbers.
pub(super) trait Broadcast: Send {
    /// Spreads a write of this node.
    fn spread(&mut self, now: Time, payload: Payload, members: &[NodeId], sends: &mut Sends);

    /// Handles a message. Returns a new write.
    fn handle_message(
        &mut self,
        now: Time,
        from: NodeId,
        message: BroadcastMessage,
        members: &[NodeId],
        sends: &mut Sends,
    ) -> Option<Payload>;

    /// Handles the timers that are due.
    fn handle_timeout(&mut self, now: Time, members: &[NodeId], sends: &mut Sends);

    /// The time of the next [`handle_timeout`](Self::handle_timeout).
    fn next(&self) -> Option<Time>;

    /// Handles a member that has come or gone. `members` already shows this.
    fn member_changed(&mut self, now: Time, member: NodeId, members: &[NodeId]);
}
