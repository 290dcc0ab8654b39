//! The `workload.trace` key: a recording of writes and membership events.
//!
//! As with a values file, a scenario stores only the hash, and the command line supplies the content.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{
    Key, NodeId, Value,
    settings::{Syntax, value_schema},
};
use schemars::Schema;
use serde::{Deserialize, Serialize};

use crate::settings::{
    sizes,
    syntax::{values::is_sha256, write_rate, writers},
};

pub(crate) const KEY: &str = "workload.trace";

pub(crate) const FROM_KEY: &str = "workload.trace_from";

/// The keys that a trace with writes replaces.
pub(crate) const SUPPLIED_KEYS: [&str; 15] = [
    write_rate::KEY,
    writers::KEY,
    sizes::KEYS_PER_NODE,
    sizes::STATE_BYTES,
    sizes::VALUE_BYTES,
    sizes::WRITE_BYTES,
    "cluster.constant_bytes",
    "cluster.owners",
    "workload.burst_interval",
    "workload.round_robin",
    "workload.hot_keys",
    "workload.hot_fraction",
    "workload.delete_fraction",
    "stage",
    "write",
];

/// The part of a recording that a scenario needs.
#[derive(Clone, Copy, Debug, Default)]
pub struct TraceWindow {
    /// Where the measured phase begins. If this is zero, it begins after the warm-up.
    pub from: Duration,
    /// How long writes are replayed before that.
    pub warm_up: Duration,
    /// `None` measures the rest of the recording.
    pub measure: Option<Duration>,
}

/// Starts a new pass over the writes of a trace.
pub type WriteSource = Arc<dyn Fn() -> Box<dyn Iterator<Item = TraceWrite>> + Send + Sync>;

/// A validated recording. Its serialized form lacks the writes, which agents get from their coordinator.
#[derive(Clone, Default, derive_more::Debug, Serialize, Deserialize)]
pub struct Trace {
    pub(crate) sha256: String,
    /// What a run needs to know in advance.
    #[debug(skip)]
    pub outline: Arc<TraceOutline>,
    /// How much of the trace precedes the measured phase. A program may need a longer warm-up, which starts idle.
    pub warm_up: Duration,
    #[debug(skip)]
    #[serde(skip)]
    writes: Option<WriteSource>,
}

/// The nodes and statistics of the part of a trace that is replayed. Times count from the start of that part.
#[derive(Default, Serialize, Deserialize)]
pub struct TraceOutline {
    /// How much of the recording was folded into the initial state.
    pub starts_at: Duration,
    /// How long it took to write the initial state, unless some of it is from a snapshot.
    pub age: Option<Duration>,
    /// Where this part ends, if the recording goes on.
    pub cut_at: Option<Duration>,
    /// In order of appearance. A name that joins again after a leave is a new node.
    pub nodes: Vec<TraceNode>,
    /// The sorted indices of the nodes that are up from the start.
    pub initial_nodes: Vec<usize>,
    /// `None` if there is only an initial state.
    pub last_event_at: Option<Duration>,
    /// The number of writes and deletes, excluding the initial state.
    pub writes: u64,
    /// Their total size.
    pub written_bytes: u64,
    /// Their number in the busiest second.
    pub peak_writes_per_second: usize,
    /// The number of deletes that aren't replayed because their key doesn't exist.
    pub skipped_deletes: u64,
    /// The number of the file's crashes, leaves and joins that only repeat their node's previous one.
    pub skipped_repeats: u64,
    /// The names of the file's other columns.
    pub ignored_columns: Vec<String>,
    /// The number of keys that are left out because their node is down for the whole window.
    pub omitted_keys: u64,
    /// The state at its largest.
    pub stored: StoredData,
    /// The size of the largest value.
    pub longest_value_bytes: usize,
    /// The most that one node writes at the same time.
    pub largest_burst_bytes: usize,
    /// Whether any key is deleted.
    pub has_deletes: bool,
    /// Whether any row has `value`.
    pub has_recorded_values: bool,
    /// Whether any row has `bytes`.
    pub has_generated_values: bool,
}

/// The total state across all nodes, including those that join later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredData {
    /// The number of keys.
    pub keys: usize,
    /// The total value size. For a values file, this is estimated from the mean.
    pub bytes: usize,
}

/// One node of a trace.
#[derive(Default, Serialize, Deserialize)]
pub struct TraceNode {
    /// The keys that it starts with.
    pub initial_state: Vec<(Key, TraceValue)>,
    /// Its joins, alternating with crashes or a final leave.
    pub membership: Vec<(Duration, MembershipChange)>,
    /// The time of its last write or delete.
    pub last_write_at: Option<Duration>,
}

/// An event that starts or stops a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MembershipChange {
    /// A new node joins, or a crashed one restarts.
    Join,
    /// The node stops without telling anyone.
    Crash,
    /// The node leaves gracefully.
    Leave,
}

/// A write or delete.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceWrite {
    /// The time since the start of the trace.
    pub at: Duration,
    /// An index into [`TraceOutline::nodes`].
    pub node: usize,
    /// The recorded name.
    pub key: Key,
    /// The key's position among those of its node, in order of appearance.
    pub key_number: u32,
    /// `None` deletes the key.
    pub value: Option<TraceValue>,
}

/// A value, which is never empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TraceValue {
    /// The trace has the value itself.
    Recorded(Value),
    /// The value comes from `workload.values`.
    Generated {
        /// Its size.
        bytes: usize,
    },
}

impl TraceNode {
    /// The time of its last crash, leave or join.
    pub fn last_change_at(&self) -> Option<Duration> {
        self.membership.last().map(|&(at, _)| at)
    }
}

impl TraceValue {
    /// The size of the value.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Recorded(value) => value.len(),
            Self::Generated { bytes } => *bytes,
        }
    }
}

impl Trace {
    /// Wraps a file with this hex-encoded hash.
    pub fn new(sha256: String, outline: TraceOutline, writes: WriteSource) -> Self {
        Self { sha256, outline: Arc::new(outline), warm_up: Duration::ZERO, writes: Some(writes) }
    }

    /// Streams the writes in time order.
    pub fn writes(&self) -> impl Iterator<Item = TraceWrite> + use<> {
        self.writes.clone().into_iter().flat_map(|open| open())
    }

    /// Whether it has writes or an initial state, and so replaces the scenario's workload.
    pub fn is_workload(&self) -> bool {
        self.outline.stored.keys > 0
    }

    /// Whether it has writes, but no initial state.
    pub fn starts_empty(&self) -> bool {
        self.is_workload() && self.outline.nodes.iter().all(|node| node.initial_state.is_empty())
    }

    /// Whether it has writes but no snapshot, so that the keys that it doesn't write are unknown.
    pub fn lacks_snapshot(&self) -> bool {
        self.is_workload() && self.outline.age.is_some()
    }

    /// The time until the cut, or else the whole seconds that cover all events.
    pub fn duration(&self) -> Duration {
        let seconds = self.outline.last_event_at.map_or(0, |at| at.as_secs() + 1);
        self.outline.cut_at.unwrap_or(Duration::from_secs(seconds))
    }

    /// The ID of the outline's node at `index`, in a cluster that starts with `nodes` nodes. The trace's initial
    /// nodes come first, then the listeners, and then its new nodes.
    pub fn node_id(&self, index: usize, nodes: usize) -> NodeId {
        let id = self
            .outline
            .initial_nodes
            .binary_search(&index)
            .unwrap_or_else(|earlier| nodes + index - earlier);
        NodeId(id as u32)
    }

    /// The keys that a node starts with.
    pub fn initial_state(&self, node: NodeId) -> &[(Key, TraceValue)] {
        self.outline
            .initial_nodes
            .get(node.index())
            .map_or(&[], |&index| &self.outline.nodes[index].initial_state)
    }
}

impl PartialEq for Trace {
    fn eq(&self, other: &Self) -> bool {
        self.sha256 == other.sha256 && self.warm_up == other.warm_up
    }
}

/// The builder fills in the content.
impl Syntax for Trace {
    type Parsed = Self;

    fn read(value: &toml::Value) -> Option<Self> {
        let sha256 = value.as_str().filter(|text| is_sha256(text))?.to_owned();
        Some(Self { sha256, ..Self::default() })
    }

    fn write(trace: Self) -> toml::Value {
        trace.sha256.into()
    }

    fn schema() -> Schema {
        value_schema(&["string"], "a SHA-256 hash (use `--trace` to read a file)")
    }
}
