//! Follows the events that aren't replayed, to find out which nodes and keys the cluster starts with.

use std::collections::{BTreeMap, HashMap};

use rumormill_protocol::Error;
use rumormill_scenario::{MembershipChange, TraceValue, ValueFile};

use super::{
    check_limit,
    event::{Event, Operation},
    node_is_down_error,
};

/// The approximate memory that a node or a key needs besides its name and value.
const ENTRY_BYTES: usize = 64;
const MAX_BYTES: usize = 4 * ValueFile::MAX_BYTES;

#[derive(Default)]
pub(super) struct History {
    nodes: HashMap<String, Node>,
    bytes: usize,
}

#[derive(Default)]
pub(super) struct Node {
    /// The line of its first event, or of its last leave, after which the name belongs to a new node.
    pub(super) first_line: u64,
    pub(super) presence: Presence,
    /// The latest value of each key, and its line.
    pub(super) keys: BTreeMap<String, (u64, TraceValue)>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Presence {
    #[default]
    Up,
    Crashed,
    /// It has left, or has yet to join.
    Absent,
    /// It has crashed, but comes back for its keys in the measured phase.
    Restarting,
    /// It joins in the measured phase.
    Joining,
}

impl History {
    /// Notes the node of an event, which was up before unless this is its join.
    pub(super) fn mention(&mut self, event: &Event) -> Result<&mut Node, Error> {
        check_limit(self.bytes, MAX_BYTES, "bytes of names and values")?;
        Ok(self.nodes.entry(event.node.clone()).or_insert_with(|| {
            self.bytes += ENTRY_BYTES + event.node.len();
            let presence = if event.is_join() { Presence::Absent } else { Presence::Up };
            Node { first_line: event.line, presence, ..Node::default() }
        }))
    }

    /// Applies an event, unless it is a write that `is_replayed`.
    pub(super) fn fold(&mut self, event: Event, is_replayed: bool) -> Result<(), Error> {
        let node = self.mention(&event)?;
        let mut added = 0;
        let mut removed = BTreeMap::new();
        match event.operation {
            Operation::Write(..) if node.presence != Presence::Up => {
                return Err(node_is_down_error(&event.node));
            }
            Operation::Write(..) if is_replayed => {}
            Operation::Write(key, value) => {
                removed.extend(node.keys.remove_entry(&key));
                added = value.as_ref().map_or(0, |value| size(&key, value));
                node.keys.extend(value.map(|value| (key, (event.line, value))));
            }
            Operation::Membership(MembershipChange::Join) => node.presence = Presence::Up,
            Operation::Membership(MembershipChange::Crash) => node.presence = Presence::Crashed,
            Operation::Membership(MembershipChange::Leave) => {
                node.presence = Presence::Absent;
                node.first_line = event.line;
                removed.append(&mut node.keys);
            }
        }

        self.bytes += added;
        self.bytes -= removed.iter().map(|(key, (_, value))| size(key, value)).sum::<usize>();
        Ok(())
    }

    /// Looks at an event of the measured phase, in which a node that is down can only join.
    pub(super) fn anticipate(&mut self, event: &Event, has_keys: bool) -> Result<(), Error> {
        let node = self.mention(event)?;
        node.presence = match node.presence {
            Presence::Crashed | Presence::Absent if !event.is_join() => {
                return Err(node_is_down_error(&event.node));
            }
            Presence::Crashed if has_keys => Presence::Restarting,
            Presence::Crashed | Presence::Absent => Presence::Joining,
            other => other,
        };
        Ok(())
    }

    /// Whether the node that caused an event is among the [`members`](Self::members).
    pub(super) fn has_member_for(&self, event: &Event) -> bool {
        self.nodes.get(&event.node).is_some_and(|node| node.is_member() && node.first_line <= event.line)
    }

    pub(super) fn key_count(&self) -> u64 {
        self.nodes.values().map(|node| node.keys.len() as u64).sum()
    }

    /// The nodes that the cluster starts with, in order of appearance.
    pub(super) fn members(&mut self) -> Vec<(&String, &mut Node)> {
        let mut members: Vec<_> = self.nodes.iter_mut().filter(|(_, node)| node.is_member()).collect();
        members.sort_by_key(|(_, node)| node.first_line);
        members
    }
}

impl Node {
    const fn is_member(&self) -> bool {
        matches!(self.presence, Presence::Up | Presence::Restarting)
    }
}

fn size(key: &str, value: &TraceValue) -> usize {
    ENTRY_BYTES + key.len() + if matches!(value, TraceValue::Recorded(_)) { value.bytes() } else { 0 }
}
