//! `[[group]]`: nodes with different settings, as during an upgrade, or with other rates, such as home nodes.

use rumormill_protocol::{NodeId, Scope};
use toml::{Table, Value};

use crate::{DeclaredProtocol, NodeSelector, ProtocolSettings, Rate, ScenarioError};

/// The maximum number of groups in a scenario.
pub(crate) const GROUPS_MAX: usize = 16;

/// The keys of a group, each with the key that holds for all other nodes.
pub(crate) const KEYS: [(&str, &str); 3] = [
    ("uplink_rate", "network.rate"),
    ("downlink_rate", "network.downlink_rate"),
    ("connections", "cluster.connections"),
];

/// Nodes with different settings.
#[derive(Clone, Debug, PartialEq)]
pub struct Group {
    /// The members of the group.
    pub(crate) nodes: NodeSelector,
    /// The settings that the group changes.
    pub(crate) set: Table,
    /// All settings of the group.
    pub node: ProtocolSettings,
    /// The rate at which a member can send. `None` means that of the network.
    pub uplink_rate: Option<Rate>,
    /// The rate at which a member can receive. `None` means that of the network.
    pub downlink_rate: Option<Rate>,
    /// Number of random nodes that a member dials. `None` means that of the cluster.
    pub connections: Option<usize>,
}

fn read_rate(group: &Value, key: &str) -> Option<Rate> {
    group.get(key)?.as_str()?.parse().ok()
}

impl Group {
    /// Reads groups whose keys are valid. Settings that a group does not change come from `[node]`.
    pub(crate) fn read(
        list: Option<&Value>,
        common: &Table,
        protocol: &DeclaredProtocol,
    ) -> Result<Vec<Self>, ScenarioError> {
        let mut groups = Vec::new();
        for value in list.and_then(Value::as_array).into_iter().flatten() {
            let nodes =
                NodeSelector::try_from(value["nodes"].clone()).expect("the keys of a group are valid");
            let set = value["node"].as_table().cloned().unwrap_or_default();
            let connections = value.get("connections").and_then(Value::as_integer);
            let group = Self {
                nodes,
                set,
                node: ProtocolSettings::default(),
                uplink_rate: read_rate(value, "uplink_rate"),
                downlink_rate: read_rate(value, "downlink_rate"),
                connections: connections.and_then(|count| usize::try_from(count).ok()),
            };
            groups.push(group.for_protocol(common, protocol)?);
        }
        Ok(groups)
    }

    /// The same group for another protocol: its settings are those of `common`, and the changes of the group.
    pub(crate) fn for_protocol(
        &self,
        common: &Table,
        protocol: &DeclaredProtocol,
    ) -> Result<Self, ScenarioError> {
        let mut all = common.clone();
        all.extend(self.set.clone());
        let node = protocol.settings(&all)?;
        reject_divided(protocol, &protocol.settings(common)?, &node)?;
        Ok(Self { node, ..self.clone() })
    }

    /// The group in the format of a scenario file.
    pub(crate) fn to_toml(&self) -> String {
        let rate = |rate: Rate| Value::from(rate.to_string());
        let group_keys = [
            self.uplink_rate.map(rate),
            self.downlink_rate.map(rate),
            self.connections.map(|count| Value::Integer(count as i64)),
        ];
        let mut text = format!("\n[[group]]\nnodes = {}\n", Value::from(self.nodes.clone()));
        for ((name, _), value) in KEYS.into_iter().zip(&group_keys) {
            text.extend(value.iter().map(|value| format!("{name} = {value}\n")));
        }
        if !self.set.is_empty() || group_keys.iter().all(Option::is_none) {
            text += "\n[group.node]\n";
            text.extend(self.set.iter().map(|(name, value)| format!("{name} = {value}\n")));
        }
        text
    }
}

/// Refuses a group that would not understand the other nodes, because a setting of the whole cluster differs.
fn reject_divided(
    protocol: &DeclaredProtocol,
    common: &ProtocolSettings,
    group: &ProtocolSettings,
) -> Result<(), ScenarioError> {
    for setting in protocol.settings.iter().filter(|setting| setting.scope == Scope::Cluster) {
        let Some(usual) = common.value(setting.name) else {
            continue;
        };
        let Some(own) = group.value(setting.name) else {
            continue;
        };
        if usual != own {
            let name = setting.name;
            let problem = format!("is {own}, but node.{name} is {usual}, and all nodes need the same value");
            let fix = format!("set node.{name} instead");
            return Err(ScenarioError::conflict(&format!("group.node.{name}"), problem, &fix));
        }
    }
    Ok(())
}

/// The members of each group. A group with a count or a percentage gets the highest free node numbers.
pub(crate) fn members(groups: &[Group], nodes: usize) -> Vec<Vec<NodeId>> {
    let mut free = nodes;
    let mut members = Vec::new();
    for group in groups {
        members.push(match group.nodes.named() {
            Some(list) => list.to_vec(),
            None => {
                let end = free;
                free = free.saturating_sub(group.nodes.count(nodes));
                (free..end).map(|number| NodeId(number as u32)).collect()
            }
        });
    }
    members
}
