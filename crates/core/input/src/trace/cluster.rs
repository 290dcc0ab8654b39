//! Follows the nodes and keys of a trace, to check that each event is possible.

use std::{collections::HashMap, time::Duration};

use rumormill_protocol::{Error, Key, SHARED_KEY_PREFIX};
use rumormill_scenario::{
    MembershipChange, TraceNode, TraceOutline, TraceValue, TraceWrite, ValueFile,
    limits::{MAX_FAULTS, MAX_KEYS_PER_NODE, MAX_NODES, MAX_STATE_BYTES, MAX_WRITES_IN_A_SECOND},
};

use super::{
    check_limit,
    event::{Event, Operation},
    node_is_down_error,
};

/// How long a crash, leave or join waits for its node's previous event if both have the same time. That is enough
/// for an agent to perform them in order.
const TIE_BREAK: Duration = Duration::from_millis(20);

#[derive(Default)]
pub(super) struct TracedCluster {
    pub(super) outline: TraceOutline,
    nodes: HashMap<String, NodeState>,
    /// The latest time in the file, without tie breaks.
    latest: Duration,
    last_write_at: Duration,
    writes_this_second: usize,
    membership_events: usize,
    /// The size of all current values.
    value_bytes: usize,
    /// The size of what stays in memory: all key names, and the recorded initial values.
    retained_bytes: usize,
}

struct NodeState {
    /// Its position in the outline.
    index: usize,
    /// Why it is down, if it is.
    stopped_by: Option<MembershipChange>,
    keys: HashMap<Key, KeyState>,
    /// The size of its latest simultaneous writes.
    burst_bytes: usize,
}

struct KeyState {
    number: u32,
    /// 0 if the key is deleted.
    value_bytes: usize,
}

impl TracedCluster {
    /// Adds an event to the outline. Returns it if it is a write that has to be replayed.
    pub(super) fn apply(&mut self, event: Event) -> Result<Option<TraceWrite>, Error> {
        if let Some(at) = event.at {
            self.advance(at);
        }

        let mut node = self.take_node(&event.node, event.is_join())?;
        let write = match event.operation {
            Operation::Write(key, value) => self.write(&mut node, key, value)?,
            Operation::Membership(change) => {
                self.change_membership(&mut node, change)?;
                None
            }
        };
        self.nodes.insert(event.node, node);
        Ok(write)
    }

    /// Makes a node one of the initial members, unless it is known.
    pub(super) fn add_member(&mut self, name: &str) -> Result<(), Error> {
        if !self.nodes.contains_key(name) {
            let node = self.take_node(name, false)?;
            self.nodes.insert(name.to_owned(), node);
        }
        Ok(())
    }

    /// `None` if the node is unknown.
    pub(super) fn is_up(&self, name: &str) -> Option<bool> {
        Some(self.nodes.get(name)?.stopped_by.is_none())
    }

    fn advance(&mut self, at: Duration) {
        if at.as_secs() > self.latest.as_secs() {
            self.writes_this_second = 0;
        }
        self.latest = at;
        self.outline.last_event_at = self.outline.last_event_at.max(Some(at));
    }

    /// Takes out or creates the node with this name, which must be down if it `joins`, and otherwise up.
    fn take_node(&mut self, name: &str, joins: bool) -> Result<NodeState, Error> {
        if let Some(node) = self.nodes.remove(name) {
            match (node.stopped_by, joins) {
                (None, true) => {
                    return Err(Error::input(format!("node {name:?} is already up"))
                        .hint("add a crash or leave first"));
                }
                (Some(_), false) => return Err(node_is_down_error(name)),
                (Some(MembershipChange::Leave), true) => {}
                _ => return Ok(node),
            }
        }

        let index = self.outline.nodes.len();
        check_limit(index + 1, MAX_NODES, "nodes")?;
        self.outline.nodes.push(TraceNode::default());
        if !joins {
            self.outline.initial_nodes.push(index);
        }
        Ok(NodeState { index, stopped_by: None, keys: HashMap::new(), burst_bytes: 0 })
    }

    fn change_membership(&mut self, node: &mut NodeState, change: MembershipChange) -> Result<(), Error> {
        let outlined = &mut self.outline.nodes[node.index];
        let previous = outlined.last_write_at.max(outlined.last_change_at());
        let at =
            previous.filter(|previous| *previous >= self.latest).map_or(self.latest, |tie| tie + TIE_BREAK);
        outlined.membership.push((at, change));
        self.outline.last_event_at = self.outline.last_event_at.max(Some(at));

        node.stopped_by = (change != MembershipChange::Join).then_some(change);
        self.membership_events += 1;
        check_limit(self.membership_events, MAX_FAULTS, "crashes, leaves and joins")
    }

    fn write(
        &mut self,
        node: &mut NodeState,
        key: String,
        value: Option<TraceValue>,
    ) -> Result<Option<TraceWrite>, Error> {
        // Every key belongs to its node, so replace this prefix with a character that no other key has.
        let key =
            Key::from(key.strip_prefix(SHARED_KEY_PREFIX).map(|rest| format!("\x7f{rest}")).unwrap_or(key));
        // The key may be older than the recording.
        if value.is_none() && node.keys.get(&key).is_none_or(|state| state.value_bytes == 0) {
            self.outline.skipped_deletes += 1;
            return Ok(None);
        }
        let key_number = self.store(node, &key, value.as_ref())?;

        let outline = &mut self.outline;
        if outline.last_event_at.is_none() {
            outline.nodes[node.index].initial_state.extend(value.map(|value| (key, value)));
            return Ok(None);
        }

        // A write follows a delayed join, and all writes stay in order.
        let joined_at = outline.nodes[node.index].last_change_at().unwrap_or_default();
        let at = self.latest.max(joined_at).max(self.last_write_at);
        self.last_write_at = at;

        self.writes_this_second += 1;
        check_limit(self.writes_this_second, MAX_WRITES_IN_A_SECOND, "writes in one second")?;
        outline.peak_writes_per_second = outline.peak_writes_per_second.max(self.writes_this_second);
        outline.writes += 1;
        outline.has_deletes |= value.is_none();

        let bytes = value.as_ref().map_or(0, TraceValue::bytes);
        let is_simultaneous = outline.nodes[node.index].last_write_at.replace(at) == Some(at);
        node.burst_bytes = if is_simultaneous { node.burst_bytes + bytes } else { bytes };
        outline.largest_burst_bytes = outline.largest_burst_bytes.max(node.burst_bytes);
        outline.written_bytes += bytes as u64;
        Ok(Some(TraceWrite { at, node: node.index, key, key_number, value }))
    }

    /// Tracks the size of the state, and returns the key's number.
    fn store(&mut self, node: &mut NodeState, key: &Key, value: Option<&TraceValue>) -> Result<u32, Error> {
        let outline = &mut self.outline;
        let number = node.keys.len() as u32;
        let state = node.keys.entry(key.clone()).or_insert_with(|| {
            outline.stored.keys += 1;
            self.retained_bytes += key.len();
            KeyState { number, value_bytes: 0 }
        });

        let is_initial = outline.last_event_at.is_none();
        match value {
            Some(_) if is_initial && state.value_bytes > 0 => {
                return Err(
                    Error::input("the key already has an initial value").hint("give this write a time")
                );
            }
            Some(TraceValue::Recorded(value)) if is_initial => self.retained_bytes += value.len(),
            Some(TraceValue::Generated { .. }) => outline.has_generated_values = true,
            _ => {}
        }

        let bytes = value.map_or(0, TraceValue::bytes);
        check_limit(bytes, ValueFile::MAX_VALUE_BYTES, "bytes in one value")?;
        self.value_bytes = self.value_bytes - state.value_bytes + bytes;
        state.value_bytes = bytes;
        outline.stored.bytes = outline.stored.bytes.max(self.value_bytes);
        outline.longest_value_bytes = outline.longest_value_bytes.max(bytes);
        outline.has_recorded_values |= matches!(value, Some(TraceValue::Recorded(_)));

        check_limit(state.number as usize + 1, MAX_KEYS_PER_NODE, "keys on one node")?;
        check_limit(outline.stored.keys, ValueFile::MAX_COUNT, "keys")?;
        check_limit(self.value_bytes, MAX_STATE_BYTES, "bytes of state")?;
        check_limit(self.retained_bytes, ValueFile::MAX_BYTES, "bytes of key names and initial values")?;
        Ok(state.number)
    }
}
