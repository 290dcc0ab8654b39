//! Follows the events that aren't replayed, to find out which nodes and keys the cluster starts with.

use std::collections::{BTreeMap, HashMap};

use rumormill_scenario::{MembershipChange, TraceValue, ValueFile};

use super::{
    BadRow, check_limit,
    event::{Event, Operation},
};

/// The approximate memory that a node or a key needs besides its name and value.
const ENTRY_BYTES: usize = 64;
const BYTES_MAX: usize = 4 * ValueFile::BYTES_MAX;

#[derive(Default)]
pub(super) struct History {
    nodes: HashMap<String, Node>,
    bytes: usize,
}

#[derive(Default)]
pub(super) struct Node {
    pub(super) first_line: u64,
    pub(super) is_up: bool,
    /// The latest value of each key, and its line.
    pub(super) keys: BTreeMap<String, (u64, TraceValue)>,
}

impl History {
    /// Notes the node of an event, which was up before unless this is its join.
    pub(super) fn mention(&mut self, event: &Event) -> Result<&mut Node, BadRow> {
        check_limit(self.bytes, BYTES_MAX, "bytes of names and values")?;
        Ok(self.nodes.entry(event.node.clone()).or_insert_with(|| {
            self.bytes += ENTRY_BYTES + event.node.len();
            Node { first_line: event.line, is_up: !event.is_join(), ..Node::default() }
        }))
    }

    /// Applies an event. A crashed node keeps its keys, because it gets them back from its peers.
    pub(super) fn fold(&mut self, event: Event) -> Result<(), BadRow> {
        let node = self.mention(&event)?;
        let mut added = 0;
        let mut removed = BTreeMap::new();
        match event.operation {
            Operation::Write(key, value) => {
                removed.extend(node.keys.remove_entry(&key));
                added = value.as_ref().map_or(0, |value| size(&key, value));
                node.keys.extend(value.map(|value| (key, (event.line, value))));
            }
            Operation::Membership(change) => {
                node.is_up = change == MembershipChange::Join;
                if change == MembershipChange::Leave {
                    removed.append(&mut node.keys);
                }
            }
        }

        self.bytes += added;
        self.bytes -= removed.iter().map(|(key, (_, value))| size(key, value)).sum::<usize>();
        Ok(())
    }

    /// The nodes that are up, in order of appearance.
    pub(super) fn into_members(self) -> Vec<(String, Node)> {
        let mut members: Vec<_> = self.nodes.into_iter().filter(|(_, node)| node.is_up).collect();
        members.sort_by_key(|(_, node)| node.first_line);
        members
    }
}

fn size(key: &str, value: &TraceValue) -> usize {
    ENTRY_BYTES + key.len() + if matches!(value, TraceValue::Recorded(_)) { value.bytes() } else { 0 }
}
