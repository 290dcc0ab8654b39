//! Fault injection settings (`[[fault]]`). See [`FaultKind`] for the available faults.

mod kind;

use std::time::Duration;

use rumormill_protocol::{
    NodeId,
    settings::{As, DAY, HOUR, Interval, Span, Syntax, value_schema},
};
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;
use toml::{Table, Value};

use crate::NodeSelector;

pub use kind::{Direction, FaultKind, FaultSettings, HostState, RecurrenceTiming, RestartAddress};

pub(crate) use kind::{Requirement, keys_of};

/// A `[[fault]]` entry as configured, before random nodes are selected.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["at", "kind"]))]
pub struct Fault {
    /// Start time, relative to the start of the measured phase. `phases.fault_lead_time` shifts it.
    #[serde(with = "Span::<0, DAY>")]
    pub at: Duration,
    /// Type of fault to inject.
    pub kind: FaultKind,
    /// Target nodes. A count or percentage selects nodes at random, while a list or range selects the same
    /// ones for every seed. For example, "0-7" models an 8-node rack.
    #[serde(with = "As::<NodeSelector>")]
    #[schemars(extend("default" = null))]
    pub nodes: NodeSelector,
    /// Two groups of nodes, as an alternative to `nodes`. Only traffic between the groups is affected, so
    /// both can still reach all other nodes.
    #[serde(with = "As::<Sides>")]
    pub between: Option<[NodeSelector; 2]>,
    /// The builder moves the second group of `between` here, and the first to `nodes`. If `None`, a network
    /// fault applies between `nodes` and all other nodes.
    #[serde(skip)]
    pub other_side: Option<NodeSelector>,
    /// Roll the fault out one node at a time, evenly spread over this duration. By default, all nodes are
    /// affected at once. Required for `rekey`.
    #[serde(with = "Interval", skip_serializing_if = "Duration::is_zero")]
    pub over: Duration,
    /// Duration of the fault. If omitted, a `leave` is permanent.
    #[serde(rename = "for", with = "Span::<1, HOUR>")]
    pub duration: Option<Duration>,
    /// Kind-specific settings.
    #[serde(flatten)]
    pub settings: FaultSettings,
}

impl Fault {
    /// Creates a fault that crashes `nodes` random nodes.
    pub fn crash(at: Duration, nodes: usize) -> Self {
        Self { at, kind: FaultKind::Crash, nodes: NodeSelector::Count(nodes), ..Self::default() }
    }

    /// Expands `between`, and applies the default duration of the kind.
    pub(crate) fn resolve(&mut self) {
        if let Some([first, second]) = self.between.take() {
            self.nodes = first;
            self.other_side = Some(second);
        }
        for key in keys_of(self.kind) {
            if let ("for", Requirement::Default(duration)) = key {
                self.duration.get_or_insert(duration);
            }
        }
    }

    /// Serializes the keys that apply to this fault.
    pub(crate) fn to_table(&self) -> Table {
        let between = self.other_side.clone().map(|other| [self.nodes.clone(), other]);
        let mut table = Table::try_from(Self { between, ..self.clone() }).expect("a fault is a struct");
        let keys = keys_of(self.kind);

        table.retain(|name, _| match name {
            "at" | "kind" | "over" | "for" | "between" => true,
            "nodes" => self.other_side.is_none(),
            // Omit the default `host` to keep the common case, a plain crash, short.
            "host" if self.settings.host == HostState::Down => false,
            _ if RECURRENCE.contains(&name) && !self.recurs() => false,
            _ => keys.iter().any(|(key, _)| *key == name),
        });
        table
    }

    /// The explicitly listed nodes on both sides, sorted. `None` if the planner selects them.
    pub(crate) fn listed_nodes(&self) -> Option<Vec<NodeId>> {
        let others = self.other_side.as_ref().and_then(NodeSelector::listed_ids);
        let mut nodes = [self.nodes.listed_ids()?, others.unwrap_or_default()].concat();
        nodes.sort_unstable();
        Some(nodes)
    }

    /// Whether the fault repeats periodically.
    pub fn recurs(&self) -> bool {
        !self.settings.every.is_zero()
    }

    /// Whether the fault stops nodes that later restart and rejoin.
    pub(crate) const fn restarts(&self) -> bool {
        self.kind.stops_nodes() && self.duration.is_some()
    }

    /// The total duration including repeats, or `None` if the fault is permanent.
    pub fn ends_after(&self) -> Option<Duration> {
        if self.recurs() { Some(self.settings.repeat_for) } else { self.duration }
    }
}

/// The syntax of `between`. Both groups must list nodes or zones, because random groups could overlap.
struct Sides;

impl Syntax for Sides {
    type Parsed = [NodeSelector; 2];

    fn read(value: &Value) -> Option<[NodeSelector; 2]> {
        let [first, second] = &value.as_array()?[..] else { return None };
        let side = |value| NodeSelector::read(value).filter(|side| side.listed_ids().is_some());
        Some([side(first)?, side(second)?])
    }

    fn write(sides: [NodeSelector; 2]) -> Value {
        Value::Array(sides.map(NodeSelector::write).into())
    }

    fn schema() -> Schema {
        value_schema(&["array"], r#"two groups of zones and node IDs, such as ["zone:a", ["zone:b", 17]]"#)
    }
}

/// Keys of a recurring fault.
pub(crate) const RECURRENCE: [&str; 3] = ["every", "repeat_for", "timing"];
