//! `[[fault]]`: what goes wrong during a run. [`FaultKind`] has the kinds with their properties.

mod keys;
mod kind;

use std::time::Duration;

use humantime::{format_duration, parse_duration};
use rumormill_protocol::{Declared, NodeId};
use toml::{Table, Value};

use crate::{NodeSelector, ScenarioError, values};

use kind::{Requirement, keys_of};

pub(crate) use keys::{FaultKey, FaultValueRange, key, keys, kinds_with};
pub use kind::{Direction, FaultKind, FaultSettings, FaultWords, Host, RestartAddress, Timing, Verb};

/// One `[[fault]]` of a scenario.
#[derive(Clone, Debug, PartialEq)]
pub struct Fault {
    /// Start, relative to the beginning of the measured phase.
    pub at: Duration,
    /// Kind of the fault.
    pub kind: FaultKind,
    /// The nodes that are hit.
    pub nodes: NodeSelector,
    /// The other side of `between`. Without it, a fault of the network concerns packets between `nodes` and all others.
    pub other_side: Option<NodeSelector>,
    /// If this is not zero, the nodes are hit one after the other, evenly spread over this time. Otherwise all are hit at
    /// the same time.
    pub over: Duration,
    /// Duration, or that of each period if the fault recurs. `None` for a fault that does not end.
    pub duration: Option<Duration>,
    /// The other settings.
    pub settings: FaultSettings,
}

impl Fault {
    /// Random nodes crash at this time.
    pub fn crash(at: Duration, nodes: usize) -> Self {
        Self {
            at,
            kind: FaultKind::Crash,
            nodes: NodeSelector::Count(nodes),
            other_side: None,
            over: Duration::ZERO,
            duration: None,
            settings: FaultSettings::default(),
        }
    }

    /// A fault whose keys were checked.
    pub(crate) fn read(value: &Value) -> Self {
        let table = value.as_table().expect("a fault is a table");
        let kind = kind_of(table);
        let (nodes, other_side) = match table.get("between").and_then(sides) {
            Some([first, second]) => (first, Some(second)),
            None => (NodeSelector::try_from(table["nodes"].clone()).expect("the key was checked"), None),
        };
        let default = keys_of(kind).into_iter().find_map(|(name, need)| match need {
            Requirement::Default(text) if name == "for" => parse_duration(text).ok(),
            _ => None,
        });
        Self {
            at: duration(table, "at").unwrap_or_default(),
            kind,
            nodes,
            other_side,
            over: duration(table, "over").unwrap_or_default(),
            duration: duration(table, "for").or(default),
            settings: values::declared(Some(table)),
        }
    }

    /// The fault as a scenario file has it.
    pub(crate) fn to_table(&self) -> Table {
        let mut table = Table::new();
        let durations = [("at", Some(self.at)), ("over", Some(self.over)), ("for", self.duration)];
        for (name, duration) in durations {
            if let Some(duration) = duration.filter(|duration| name != "over" || !duration.is_zero()) {
                table.insert(name.to_owned(), format_duration(duration).to_string().into());
            }
        }
        table.insert("kind".to_owned(), self.kind.name().into());
        match self.other_side.clone() {
            Some(other) => {
                table.insert("between".to_owned(), vec![Value::from(self.nodes.clone()), other.into()].into())
            }
            None => table.insert("nodes".to_owned(), self.nodes.clone().into()),
        };
        let keys = keys_of(self.kind);
        for (setting, value) in FaultSettings::SETTINGS.iter().zip(self.settings.values()) {
            let is_used = self.recurs() || !RECURRENCE.contains(&setting.name);
            // Most scenarios have a crash, and their settings stay short without the default host.
            let is_implied = setting.name == "host" && self.settings.host == Host::Down;
            if is_used && !is_implied && keys.iter().any(|(name, _)| *name == setting.name) {
                table.insert(setting.name.to_owned(), values::to_toml_value(value));
            }
        }
        table
    }

    /// All nodes that the scenario lists for the fault, in ascending order. `None` if they are selected at random.
    pub(crate) fn listed_nodes(&self) -> Option<Vec<NodeId>> {
        let others = self.other_side.as_ref().and_then(NodeSelector::named);
        let mut nodes = [self.nodes.named()?, others.unwrap_or_default()].concat();
        nodes.sort_unstable();
        Some(nodes)
    }

    /// Whether the fault hits each of its nodes several times.
    pub fn recurs(&self) -> bool {
        !self.settings.every.is_zero()
    }

    /// Whether the fault stops nodes that start again and join.
    pub(crate) const fn restarts(&self) -> bool {
        self.kind.stops_nodes() && self.duration.is_some()
    }

    /// The time after which the fault has ended at all nodes. `None` for a fault that does not end.
    pub fn ends_after(&self) -> Option<Duration> {
        if self.recurs() { Some(self.settings.repeat_for) } else { self.duration }
    }
}

fn kind_of(fault: &Table) -> FaultKind {
    let name = fault["kind"].as_str().unwrap_or_default();
    *FaultKind::ALL.iter().find(|kind| kind.name() == name).expect("the key was checked")
}

fn duration(fault: &Table, key: &str) -> Option<Duration> {
    parse_duration(fault.get(key)?.as_str()?).ok()
}

/// The two groups of `between`. `None` unless both list their nodes or zones, because random groups could
/// overlap.
fn sides(value: &Value) -> Option<[NodeSelector; 2]> {
    let sides = value.as_array()?.iter().map(|side| NodeSelector::try_from(side.clone()).ok());
    let sides: Vec<_> =
        sides.map(|side| side.filter(|side| side.named().is_some())).collect::<Option<_>>()?;
    sides.try_into().ok()
}

/// Keys of a recurring fault.
const RECURRENCE: [&str; 3] = ["every", "repeat_for", "timing"];

/// Checks the combination of keys in a fault. The single keys must be valid.
pub(crate) fn check(fault: &Table) -> Result<(), ScenarioError> {
    for name in ["at", "kind"] {
        if !fault.contains_key(name) {
            return Err(missing_key_error(name));
        }
    }
    let kind = kind_of(fault);
    let keys = keys_of(kind);
    let has_sides = fault.contains_key("between") && kind.affects_links();
    if !has_sides && !fault.contains_key("nodes") {
        return Err(missing_key_error("nodes"));
    }
    if has_sides && fault.contains_key("nodes") {
        let problem = "names groups of nodes, and fault.nodes does too".to_owned();
        return Err(ScenarioError::conflict("fault.between", problem, "leave one of them out"));
    }
    for name in fault.keys() {
        if !["at", "kind", "nodes"].contains(&name.as_str()) && keys.iter().all(|(key, _)| key != name) {
            let problem = format!("does not apply to a fault of kind \"{kind}\"");
            return Err(ScenarioError::conflict(&format!("fault.{name}"), problem, "leave it out"));
        }
    }
    if RECURRENCE.into_iter().any(|name| fault.contains_key(name)) {
        if let Some(name) = ["every", "repeat_for"].into_iter().find(|name| !fault.contains_key(*name)) {
            return Err(missing_key_error(name));
        }
        if fault.contains_key("over") {
            let problem = "has no effect on a recurring fault".to_owned();
            let fix = "leave it out, or leave out fault.every and fault.repeat_for";
            return Err(ScenarioError::conflict("fault.over", problem, fix));
        }
    }
    match keys.into_iter().find(|(name, need)| *need == Requirement::Required && !fault.contains_key(*name)) {
        Some((name, _)) => Err(missing_key_error(name)),
        None => Ok(()),
    }
}

fn missing_key_error(name: &str) -> ScenarioError {
    let wanted = key(name).as_ref().map(FaultKey::expected_text).unwrap_or_default();
    ScenarioError::Missing { key: format!("fault.{name}"), wanted }
}
