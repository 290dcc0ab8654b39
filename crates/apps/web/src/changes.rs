use std::{collections::BTreeMap, time::Duration};

use rumormill_harness::{Action, TimedEvent};
use rumormill_protocol::{Command, Dot, Event, NodeId, Time};
use serde::Serialize;

use crate::opinions::OpinionCounts;

/// Changes of opinions are summed up over this time. A partition of 1,000 nodes changes a million of them.
const SUM_INTERVAL: Duration = Duration::from_millis(10);

/// A change that the page shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(into = "[u32; 4]")]
pub(crate) struct PageUpdate {
    /// The time since the run began, in milliseconds.
    pub(crate) at: u32,
    /// The kind of this change.
    pub(crate) kind: UpdateKind,
    /// The node that changed.
    pub(crate) node: u32,
    /// The new value. [`UpdateKind`] has its meaning.
    pub(crate) value: u32,
}

/// The kinds of changes. The page has the same numbers (`site/replay.js`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpdateKind {
    /// The node started. The value is 0.
    Started = 0,
    /// The node crashed or left. The value is 0.
    Stopped = 1,
    /// The node made a write. The value is the number of the write, from 1.
    Wrote = 2,
    /// The node received the write with this number.
    Received = 3,
    /// This number of running nodes suspect the node.
    Suspected = 4,
    /// This number of running nodes believe that the node is dead.
    Dead = 5,
    /// The measured phase began. The node and the value are 0.
    Measured = 6,
    /// A running node sent this number of bytes per second, as the mean since the last such change. The node is 0.
    Traffic = 7,
}

impl From<PageUpdate> for [u32; 4] {
    fn from(change: PageUpdate) -> Self {
        [change.at, change.kind as u32, change.node, change.value]
    }
}

/// Collects the changes since the page was last shown any.
#[derive(Default)]
pub(crate) struct PageUpdates {
    /// Events and actions that are not yet among the changes.
    pending: Vec<(Time, NodeId, Happening)>,
    new: Vec<PageUpdate>,
    /// The writes of the run with their numbers.
    writes: BTreeMap<Dot, u32>,
    opinions: OpinionCounts,
    /// When the opinions were last summed up.
    summed_at: Time,
}

/// Something that happened to a node.
enum Happening {
    Started,
    Stopped,
    Event(Event),
}

impl PageUpdates {
    /// Notes a change of the whole run.
    pub(crate) fn record_run_change(&mut self, at: Time, kind: UpdateKind, value: u32) {
        self.add(at, kind, NodeId(0), value);
    }

    fn add(&mut self, at: Time, kind: UpdateKind, node: NodeId, value: u32) {
        self.new.push(PageUpdate { at: milliseconds(at), kind, node: node.0, value });
    }

    /// Notes an action on a node.
    pub(crate) fn record_action(&mut self, at: Time, node: NodeId, action: &Action) {
        let happening = match action {
            Action::Command(Command::Warm(_) | Command::Join { .. }) => Happening::Started,
            Action::Crash | Action::Kill | Action::Restart { .. } | Action::Command(Command::Leave) => {
                Happening::Stopped
            }
            _ => return,
        };
        self.pending.push((at, node, happening));
    }

    /// Notes an event of a node.
    pub(crate) fn record_event(&mut self, &TimedEvent { at, node, event, .. }: &TimedEvent) {
        self.pending.push((at, node, Happening::Event(event)));
    }

    /// Takes everything that happened until this time into the changes. Events of real nodes arrive late and in any order.
    pub(crate) fn settle(&mut self, until: Time) {
        // A stable sort keeps the order of each node.
        self.pending.sort_by_key(|(at, ..)| *at);
        let later = self.pending.split_off(self.pending.partition_point(|(at, ..)| *at <= until));
        for (at, node, happening) in std::mem::replace(&mut self.pending, later) {
            if at - self.summed_at >= SUM_INTERVAL {
                self.sum_up(at);
            }
            match happening {
                Happening::Started => self.add(at, UpdateKind::Started, node, 0),
                Happening::Stopped => {
                    self.add(at, UpdateKind::Stopped, node, 0);
                    self.opinions.forget(node);
                }
                Happening::Event(event) => self.apply(at, node, event),
            }
        }
    }

    fn apply(&mut self, at: Time, node: NodeId, event: Event) {
        match event {
            Event::Wrote { dot, .. } => {
                let number = self.writes.len() as u32 + 1;
                self.writes.insert(dot, number);
                self.add(at, UpdateKind::Wrote, node, number);
            }
            Event::Applied(dot) | Event::Received(dot) => {
                // Skip the initial writes of the boot, which have no write number.
                if let Some(&number) = self.writes.get(&dot) {
                    self.add(at, UpdateKind::Received, node, number);
                }
            }
            Event::Suspected(member) => self.opinions.record_suspicion(node, member),
            Event::DeclaredDead(member) => self.opinions.record_declared_dead(node, member),
            Event::Alive(member) | Event::Left(member) => self.opinions.record_alive(node, member),
            _ => {}
        }
    }

    /// Adds the opinions that changed.
    fn sum_up(&mut self, at: Time) {
        self.summed_at = at;
        for (member, suspected_by, dead_by) in self.opinions.take_changed() {
            self.add(at, UpdateKind::Suspected, member, suspected_by);
            self.add(at, UpdateKind::Dead, member, dead_by);
        }
    }

    /// Returns the new changes until this time, in the order of time.
    pub(crate) fn take(&mut self, until: Time) -> Vec<PageUpdate> {
        self.settle(until);
        self.sum_up(until);
        self.new.sort_by_key(|change| change.at);
        let later = self.new.partition_point(|change| change.at <= milliseconds(until));
        let later = self.new.split_off(later);
        std::mem::replace(&mut self.new, later)
    }
}

pub(crate) const fn milliseconds(time: Time) -> u32 {
    (time.nanos() / 1_000_000) as u32
}
