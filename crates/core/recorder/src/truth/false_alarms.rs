//! Tracks *false alarms*, a term that covers both false suspicions and false positives.

use std::ops::Range;

use rumormill_protocol::{NodeId, NodeMap, Time};

/// Counts one kind of false alarm.
///
/// Overlapping alarms about the same member count once, unless an observer retracts its alarm and raises it
/// again. Stores at most one entry per pair of nodes.
#[derive(Debug, Default)]
pub(crate) struct FalseAlarms {
    measured: Range<Time>,
    members: NodeMap<Alarm>,
    counted: u64,
    held: u64,
}

/// The latest false alarm about a member.
#[derive(Debug, Default)]
struct Alarm {
    /// Every observer that has taken part in the current run of overlapping alarms.
    views: NodeMap<FalseView>,
    /// How many observers currently hold the alarm.
    observer_count: u64,
    /// The most times that any one observer has raised the alarm, so that observers repeating it late aren't
    /// counted again. It wraps around, which only matters for an observer that is exactly 65,536 alarms behind.
    number: u16,
    counts: bool,
}

/// Packed, because a partition creates one for half of all pairs of nodes.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C, packed)]
struct FalseView {
    is_active: bool,
    /// How often the observer has raised the alarm.
    times: u16,
}

impl FalseAlarms {
    pub(crate) fn new(measured: Range<Time>) -> Self {
        Self { measured, ..Self::default() }
    }

    /// Raises an alarm and returns whether it is new for this observer.
    pub(crate) fn raise(&mut self, at: Time, observer: NodeId, member: NodeId) -> bool {
        let alarm = self.members.get_or_default(member);
        let view = alarm.views.get_or_default(observer);
        if view.is_active {
            return false;
        }

        let leads = view.times == alarm.number;
        *view = FalseView { is_active: true, times: view.times.wrapping_add(1) };
        alarm.observer_count += 1;
        self.held += 1;

        if leads {
            alarm.number = view.times;
            alarm.counts = false;
            if self.measured.contains(&at) {
                self.count(member);
            }
        }
        true
    }

    /// Counts the current alarm about `member`, even if it began outside the measured phase.
    pub(crate) fn count(&mut self, member: NodeId) {
        let Some(alarm) = self.members.get_mut(member) else { return };
        if alarm.observer_count > 0 && !alarm.counts {
            alarm.counts = true;
            self.counted += 1;
        }
    }

    /// Retracts the observer's alarm, if any.
    pub(crate) fn retract(&mut self, observer: NodeId, member: NodeId) {
        let Some(alarm) = self.members.get_mut(member) else { return };
        let Some(view) = alarm.views.get_mut(observer).filter(|view| view.is_active) else { return };
        view.is_active = false;
        self.held -= 1;
        alarm.release();
    }

    /// Clears the alarms by and about a node that went down.
    pub(crate) fn record_down(&mut self, node: NodeId) {
        for alarm in self.members.values_mut() {
            if alarm.views.remove(node).is_some_and(|view| view.is_active) {
                self.held -= 1;
                alarm.release();
            }
        }

        if let Some(alarm) = self.members.get_mut(node) {
            self.held -= alarm.observer_count;
            *alarm = Alarm::default();
        }
    }

    /// Whether an observer currently has a false view of this member.
    pub(crate) fn is_active(&self, observer: NodeId, member: NodeId) -> bool {
        let view = self.members.get(member).and_then(|alarm| alarm.views.get(observer));
        view.is_some_and(|view| view.is_active)
    }

    /// Observers that currently have a false alarm about this member.
    pub(crate) fn observers(&self, member: NodeId) -> Vec<NodeId> {
        let views = self.members.get(member).into_iter().flat_map(|alarm| alarm.views.iter());
        views.filter(|(_, view)| view.is_active).map(|(observer, _)| observer).collect()
    }

    /// The number of (observer, member) pairs with an active alarm.
    pub(crate) fn active_pairs(&self) -> u64 {
        self.held
    }

    pub(crate) fn counted(&self) -> u64 {
        self.counted
    }

    /// Members with at least one false alarm so far.
    pub(crate) fn members(&self) -> impl Iterator<Item = NodeId> {
        self.members.keys()
    }
}

impl Alarm {
    /// Removes one holder, resetting the alarm after the last.
    fn release(&mut self) {
        self.observer_count -= 1;
        if self.observer_count == 0 {
            *self = Self::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(0);
    const B: NodeId = NodeId(1);
    const C: NodeId = NodeId(2);

    fn alarms() -> FalseAlarms {
        FalseAlarms::new(Time(10)..Time(20))
    }

    #[test]
    fn overlapping_false_alarms_count_once() {
        let mut alarms = alarms();
        alarms.raise(Time(11), A, C);
        alarms.raise(Time(12), B, C);
        alarms.retract(A, C);
        alarms.raise(Time(13), NodeId(3), C);
        assert_eq!((alarms.counted(), alarms.active_pairs()), (1, 2));

        alarms.retract(B, C);
        alarms.record_down(NodeId(3));
        assert_eq!(alarms.active_pairs(), 0);

        alarms.raise(Time(14), B, C);
        alarms.raise(Time(14), B, C);
        assert_eq!((alarms.counted(), alarms.active_pairs()), (2, 1));
        alarms.record_down(C);
        assert_eq!(alarms.active_pairs(), 0);
    }

    #[test]
    fn unretracted_alarm_does_not_hide_later_alarms() {
        let mut alarms = alarms();
        alarms.raise(Time(10), B, C);
        for at in [11, 13, 15] {
            alarms.raise(Time(at), A, C);
            alarms.retract(A, C);
        }
        assert_eq!(alarms.counted(), 3, "the first view of A belongs to the alarm that B began");

        alarms.raise(Time(16), A, C);
        // B learns of the earlier alarms late.
        for at in [17, 18] {
            alarms.retract(B, C);
            alarms.raise(Time(at), B, C);
        }
        assert_eq!(alarms.counted(), 4);
    }

    #[test]
    fn alarms_outside_the_measured_phase_count_only_on_request() {
        let mut alarms = alarms();
        alarms.raise(Time(9), A, C);
        alarms.raise(Time(11), B, C);
        assert_eq!(alarms.counted(), 0);
        alarms.count(C);
        alarms.count(C);
        assert_eq!(alarms.counted(), 1);
        alarms.raise(Time(20), A, B);
        assert_eq!(alarms.counted(), 1, "it began too late");
    }
}
