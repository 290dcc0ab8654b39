//! Fault injection settings (`[[fault]]`). See [`FaultKind`] for the available faults.

mod keys;
mod kind;

use std::time::Duration;

use humantime::{format_duration, parse_duration};
use rumormill_protocol::{DeclaredSettings, NodeId};
use toml::{Table, Value};

use crate::{NodeSelector, ScenarioError, values};

use kind::{Requirement, keys_of};

pub(crate) use keys::{FaultKey, FaultValueRange, key, keys, kinds_with};
pub use kind::{Direction, FaultKind, FaultSettings, HostState, RecurrenceTiming, RestartAddress};

/// A `[[fault]]` entry as configured, before random nodes are selected.
#[derive(Clone, Debug, PartialEq)]
pub struct Fault {
    /// Start time, relative to `phases.fault_lead_time` before the measured phase.
    pub at: Duration,
    /// What happens to the nodes.
    pub kind: FaultKind,
    /// The target nodes.
    pub nodes: NodeSelector,
    /// The second group in `between`. If `None`, a network fault applies between `nodes` and all other nodes.
    pub other_side: Option<NodeSelector>,
    /// The period over which the nodes' start times are evenly spread. Zero affects all of them at once.
    pub over: Duration,
    /// How long each occurrence lasts, or `None` if the fault is permanent.
    pub duration: Option<Duration>,
    /// Kind-specific settings.
    pub settings: FaultSettings,
}

impl Fault {
    /// Creates a fault that crashes `nodes` random nodes.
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

    /// Reads an already validated table.
    pub(crate) fn read(value: &Value) -> Self {
        let table = value.as_table().expect("a fault is a table");
        let kind = kind_of(table);
        let (nodes, other_side) = match table.get("between").and_then(sides) {
            Some([first, second]) => (first, Some(second)),
            None => (NodeSelector::try_from(table["nodes"].clone()).expect("the key was checked"), None),
        };

        let default = keys_of(kind).into_iter().find_map(|(name, requirement)| match requirement {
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

    /// Converts the fault back to TOML.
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
            // Omit the default `host` to keep the common case, a plain crash, short.
            let is_implied = setting.name == "host" && self.settings.host == HostState::Down;
            if is_used && !is_implied && keys.iter().any(|(name, _)| *name == setting.name) {
                table.insert(setting.name.to_owned(), values::to_toml_value(value));
            }
        }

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

fn kind_of(fault: &Table) -> FaultKind {
    let name = fault["kind"].as_str().unwrap_or_default();
    *FaultKind::ALL.iter().find(|kind| kind.name() == name).expect("the key was checked")
}

fn duration(fault: &Table, key: &str) -> Option<Duration> {
    parse_duration(fault.get(key)?.as_str()?).ok()
}

/// Parses the two groups in `between`. Both must list nodes or zones, because random groups could overlap.
fn sides(value: &Value) -> Option<[NodeSelector; 2]> {
    let sides = value.as_array()?.iter().map(|side| NodeSelector::try_from(side.clone()).ok());
    let sides: Vec<_> =
        sides.map(|side| side.filter(|side| side.listed_ids().is_some())).collect::<Option<_>>()?;
    sides.try_into().ok()
}

/// Keys of a recurring fault.
const RECURRENCE: [&str; 3] = ["every", "repeat_for", "timing"];

/// Checks for missing and incompatible keys. Each value must already have been validated.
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
        let problem = "cannot be used with `fault.nodes`".to_owned();
        return Err(ScenarioError::conflict("fault.between", problem, "remove one of them"));
    }

    for name in fault.keys() {
        if !["at", "kind", "nodes"].contains(&name.as_str()) && keys.iter().all(|(key, _)| key != name) {
            let problem = format!("does not apply to \"{kind}\" faults");
            return Err(ScenarioError::conflict(&format!("fault.{name}"), problem, "remove it"));
        }
    }

    if RECURRENCE.into_iter().any(|name| fault.contains_key(name)) {
        if let Some(name) = ["every", "repeat_for"].into_iter().find(|name| !fault.contains_key(*name)) {
            return Err(missing_key_error(name));
        }
        if fault.contains_key("over") {
            let problem = "has no effect on a recurring fault".to_owned();
            let hint = "remove it, or remove `fault.every` and `fault.repeat_for`";
            return Err(ScenarioError::conflict("fault.over", problem, hint));
        }
    }

    match keys
        .into_iter()
        .find(|(name, requirement)| *requirement == Requirement::Required && !fault.contains_key(*name))
    {
        Some((name, _)) => Err(missing_key_error(name)),
        None => Ok(()),
    }
}

fn missing_key_error(name: &str) -> ScenarioError {
    let expected = key(name).as_ref().map(FaultKey::expected_text).unwrap_or_default();
    ScenarioError::Missing { key: format!("fault.{name}"), expected }
}
