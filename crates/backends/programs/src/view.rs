//! Reconstructs a node's membership view from its log.

use rumormill_protocol::{Event, NodeId, Status};
use smart_default::SmartDefault;

use crate::line_kind::LineKind;

/// The status of every member as seen by one node.
#[derive(Clone, Debug, SmartDefault)]
pub(crate) struct MemberView {
    #[default(NodeId(0))]
    me: NodeId,
    statuses: Vec<Status>,
}

impl MemberView {
    /// Creates the view of a node that knows only itself.
    pub(crate) fn new(me: NodeId, nodes: usize) -> Self {
        let mut statuses = vec![Status::Unknown; nodes];
        statuses[me.index()] = Status::Alive;
        Self { me, statuses }
    }

    pub(crate) fn status(&self, member: NodeId) -> Status {
        self.statuses[member.index()]
    }

    /// The number of members that the node considers alive, including suspected ones and itself.
    pub(crate) fn alive_count(&self) -> usize {
        self.statuses.iter().filter(|status| matches!(status, Status::Alive | Status::Suspect)).count()
    }

    /// Applies a log line about a member. Returns an event if the line changes the status.
    pub(crate) fn apply_status(&mut self, line_kind: LineKind, member: NodeId) -> Option<Event> {
        let (status, event) = match line_kind {
            LineKind::Alive => (Status::Alive, Event::Alive(member)),
            LineKind::Suspect => (Status::Suspect, Event::Suspected(member)),
            LineKind::Dead => (Status::Dead, Event::DeclaredDead(member)),
            LineKind::Left => (Status::Left, Event::Left(member)),
            _ => return None,
        };

        let known = &mut self.statuses[member.index()];
        // A late probe can fail after the target was declared dead. This suspicion is ignored.
        let is_old = status == Status::Suspect && matches!(known, Status::Dead | Status::Left);
        if member == self.me || *known == status || is_old {
            return None;
        }

        *known = status;
        Some(event)
    }

    /// Synthesizes an `Alive` event for a restarted member if the node never noticed the outage, because it
    /// won't log one in that case.
    pub(crate) fn apply_restart(&self, member: NodeId) -> Option<Event> {
        (member != self.me && self.status(member) == Status::Alive).then_some(Event::Alive(member))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_status_changes_produce_events() {
        let [me, other] = [0, 1].map(NodeId);
        let mut view = MemberView::new(me, 3);
        assert_eq!(view.apply_status(LineKind::Alive, me), None);
        assert_eq!(view.apply_status(LineKind::Alive, other), Some(Event::Alive(other)));
        assert_eq!((view.apply_status(LineKind::Alive, other), view.alive_count()), (None, 2));
        assert_eq!([view.apply_restart(me), view.apply_restart(other)], [None, Some(Event::Alive(other))]);
        assert_eq!(view.apply_status(LineKind::Suspect, other), Some(Event::Suspected(other)));
        assert_eq!((view.status(other), view.alive_count()), (Status::Suspect, 2));
        assert_eq!(view.apply_status(LineKind::Dead, other), Some(Event::DeclaredDead(other)));
        assert_eq!((view.apply_status(LineKind::Suspect, other), view.alive_count()), (None, 1));
        assert_eq!(view.apply_restart(other), None);
    }
}
