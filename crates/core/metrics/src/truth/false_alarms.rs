use std::{collections::BTreeMap, ops::Range};

use rumormill_protocol::{NodeId, Time};

/// Counts false suspicions, or false positives, of live members. Overlapping false views of several observers
/// are one alarm. If one of these observers gives its view up and has it again, that is a new alarm. Stores at
/// most one entry for each pair of nodes.
#[derive(Debug, Default)]
pub(crate) struct FalseAlarms {
    measured: Range<Time>,
    members: BTreeMap<NodeId, Alarm>,
    counted: u64,
    held: u64,
}

/// The latest false alarm about a member.
#[derive(Debug, Default)]
struct Alarm {
    /// All observers that have had the false view since the views overlap.
    views: BTreeMap<NodeId, FalseView>,
    /// Number of observers that have the false view now.
    holders: u64,
    /// Number of alarms since the views overlap. It is the largest number of times that one observer had the
    /// false view. Late reports of other observers do not change it.
    number: u32,
    counts: bool,
}

#[derive(Debug, Default)]
struct FalseView {
    is_held: bool,
    /// How often the observer has had the false view.
    times: u32,
}

impl FalseAlarms {
    pub(crate) fn new(measured: Range<Time>) -> Self {
        Self { measured, ..Self::default() }
    }

    /// An observer has the false view. Returns whether it did not have this view before.
    pub(crate) fn raise(&mut self, at: Time, observer: NodeId, member: NodeId) -> bool {
        let alarm = self.members.entry(member).or_default();
        let view = alarm.views.entry(observer).or_default();
        if view.is_held {
            return false;
        }
        view.is_held = true;
        view.times += 1;
        alarm.holders += 1;
        self.held += 1;
        if view.times > alarm.number {
            alarm.number = view.times;
            alarm.counts = false;
            if self.measured.contains(&at) {
                self.count(member);
            }
        }
        true
    }

    /// The current alarm about this member counts, even if it did not begin in the measured phase.
    pub(crate) fn count(&mut self, member: NodeId) {
        let Some(alarm) = self.members.get_mut(&member) else { return };
        if alarm.holders > 0 && !alarm.counts {
            alarm.counts = true;
            self.counted += 1;
        }
    }

    /// An observer gives its false view up, if it has one.
    pub(crate) fn retract(&mut self, observer: NodeId, member: NodeId) {
        let Some(alarm) = self.members.get_mut(&member) else { return };
        let Some(view) = alarm.views.get_mut(&observer).filter(|view| view.is_held) else { return };
        view.is_held = false;
        self.held -= 1;
        alarm.release();
    }

    /// A node went down. Reports about it are now correct, and its own reports are void.
    pub(crate) fn record_down(&mut self, node: NodeId) {
        for alarm in self.members.values_mut() {
            if alarm.views.remove(&node).is_some_and(|view| view.is_held) {
                self.held -= 1;
                alarm.release();
            }
        }
        if let Some(alarm) = self.members.get_mut(&node) {
            self.held -= alarm.holders;
            *alarm = Alarm::default();
        }
    }

    /// Whether an observer currently has a false view of this member.
    pub(crate) fn is_held(&self, observer: NodeId, member: NodeId) -> bool {
        let view = self.members.get(&member).and_then(|alarm| alarm.views.get(&observer));
        view.is_some_and(|view| view.is_held)
    }

    /// Observers that currently have a false alarm about this member.
    pub(crate) fn holders(&self, member: NodeId) -> Vec<NodeId> {
        let views = self.members.get(&member).into_iter().flat_map(|alarm| &alarm.views);
        views.filter(|(_, view)| view.is_held).map(|(&observer, _)| observer).collect()
    }

    /// The number of pairs of an observer and a member with a current false alarm.
    pub(crate) fn held_pairs(&self) -> u64 {
        self.held
    }

    pub(crate) fn counted(&self) -> u64 {
        self.counted
    }

    /// Members with at least one false alarm so far.
    pub(crate) fn members(&self) -> impl Iterator<Item = NodeId> {
        self.members.keys().copied()
    }
}

impl Alarm {
    /// One observer fewer has the false view.
    fn release(&mut self) {
        self.holders -= 1;
        if self.holders == 0 {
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
    fn overlapping_views_of_several_observers_are_one_alarm() {
        let mut alarms = alarms();
        alarms.raise(Time(11), A, C);
        alarms.raise(Time(12), B, C);
        alarms.retract(A, C);
        alarms.raise(Time(13), NodeId(3), C);
        assert_eq!((alarms.counted(), alarms.held_pairs()), (1, 2));
        alarms.retract(B, C);
        alarms.record_down(NodeId(3));
        assert_eq!(alarms.held_pairs(), 0);
        alarms.raise(Time(14), B, C);
        alarms.raise(Time(14), B, C);
        assert_eq!((alarms.counted(), alarms.held_pairs()), (2, 1));
        alarms.record_down(C);
        assert_eq!(alarms.held_pairs(), 0);
    }

    #[test]
    fn a_view_that_never_ends_does_not_hide_later_alarms() {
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
    fn an_alarm_counts_if_it_begins_in_the_measured_phase_or_is_counted_later() {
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
