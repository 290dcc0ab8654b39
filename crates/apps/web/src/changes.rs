//! Converts a run's events and actions into compact updates for the page.

use std::{collections::BTreeMap, time::Duration};

use rumormill_harness::{Action, TimedEvent};
use rumormill_protocol::{Command, Dot, Event, NodeId, Time};
use serde::Serialize;

use crate::statuses::StatusCounts;

/// Status changes are coalesced over this interval, because partitioning 1,000 nodes causes a million of
/// them.
const COALESCE_INTERVAL: Duration = Duration::from_millis(10);

/// A change that the page shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(into = "[u32; 4]")]
pub(crate) struct PageUpdate {
    /// The time since the run began, in milliseconds.
    pub(crate) at: u32,
    pub(crate) kind: UpdateKind,
    /// The node that changed.
    pub(crate) node: u32,
    /// Interpreted according to [`UpdateKind`].
    pub(crate) value: u32,
}

/// The discriminants must match `site/replay.js`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpdateKind {
    /// The node started. The value is 0.
    Started = 0,
    /// The node crashed or left. The value is 0.
    Stopped = 1,
    /// The node issued a write. The value is the write's sequence number, starting at 1.
    Wrote = 2,
    /// The node received the write with this number.
    Received = 3,
    /// The value is how many running nodes suspect the node.
    Suspected = 4,
    /// The value is how many running nodes have declared the node dead.
    Dead = 5,
    /// The measured phase began. The node and the value are 0.
    Measured = 6,
    /// The value is the mean per-node bandwidth in bytes per second since the last such update. The node is
    /// 0.
    Traffic = 7,
}

impl From<PageUpdate> for [u32; 4] {
    fn from(change: PageUpdate) -> Self {
        [change.at, change.kind as u32, change.node, change.value]
    }
}

/// Buffers updates until they are sent to the page.
#[derive(Default)]
pub(crate) struct PageUpdates {
    /// Events and actions not yet converted to updates.
    pending: Vec<(Time, NodeId, NodeInput)>,
    new: Vec<PageUpdate>,
    /// The sequence number of each write.
    writes: BTreeMap<Dot, u32>,
    statuses: StatusCounts,
    /// When the status counts were last emitted.
    flushed_at: Time,
}

/// Something that happened to a node.
enum NodeInput {
    Started,
    Stopped,
    Event(Event),
}

impl PageUpdates {
    /// Records an update that isn't about a particular node.
    pub(crate) fn record_run_change(&mut self, at: Time, kind: UpdateKind, value: u32) {
        self.add(at, kind, NodeId(0), value);
    }

    fn add(&mut self, at: Time, kind: UpdateKind, node: NodeId, value: u32) {
        self.new.push(PageUpdate { at: milliseconds(at), kind, node: node.0, value });
    }

    pub(crate) fn record_action(&mut self, at: Time, node: NodeId, action: &Action) {
        let input = match action {
            Action::Command(Command::WarmBoot(_) | Command::Join { .. }) => NodeInput::Started,
            Action::Crash | Action::Kill | Action::Restart { .. } | Action::Command(Command::Leave) => {
                NodeInput::Stopped
            }
            _ => return,
        };
        self.pending.push((at, node, input));
    }

    pub(crate) fn record_event(&mut self, &TimedEvent { at, node, event, .. }: &TimedEvent) {
        self.pending.push((at, node, NodeInput::Event(event)));
    }

    /// Converts everything up to `until` into updates. Events from real nodes arrive late and out of order.
    pub(crate) fn settle(&mut self, until: Time) {
        // A stable sort preserves each node's event order.
        self.pending.sort_by_key(|(at, ..)| *at);
        let later = self.pending.split_off(self.pending.partition_point(|(at, ..)| *at <= until));

        for (at, node, input) in std::mem::replace(&mut self.pending, later) {
            if at - self.flushed_at >= COALESCE_INTERVAL {
                self.flush_counts(at);
            }
            match input {
                NodeInput::Started => self.add(at, UpdateKind::Started, node, 0),
                NodeInput::Stopped => {
                    self.add(at, UpdateKind::Stopped, node, 0);
                    self.statuses.forget(node);
                }
                NodeInput::Event(event) => self.apply(at, node, event),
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
            Event::Suspected(member) => self.statuses.record_suspicion(node, member),
            Event::DeclaredDead(member) => self.statuses.record_declared_dead(node, member),
            Event::Alive(member) | Event::Left(member) => self.statuses.record_alive(node, member),
            _ => {}
        }
    }

    /// Emits the status counts that have changed.
    fn flush_counts(&mut self, at: Time) {
        self.flushed_at = at;
        for (member, suspected_by, dead_by) in self.statuses.take_changed() {
            self.add(at, UpdateKind::Suspected, member, suspected_by);
            self.add(at, UpdateKind::Dead, member, dead_by);
        }
    }

    /// Takes the updates up to `until`, in chronological order.
    pub(crate) fn take(&mut self, until: Time) -> Vec<PageUpdate> {
        self.settle(until);
        self.flush_counts(until);
        self.new.sort_by_key(|change| change.at);
        let later = self.new.partition_point(|change| change.at <= milliseconds(until));
        let later = self.new.split_off(later);
        std::mem::replace(&mut self.new, later)
    }
}

pub(crate) const fn milliseconds(time: Time) -> u32 {
    (time.nanos() / 1_000_000) as u32
}
