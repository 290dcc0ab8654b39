//! Per-group overrides (`[[group]]`), for modeling a partial upgrade or nodes on slower links.

use rumormill_protocol::{NodeId, Scope};
use toml::{Table, Value};

use crate::{DeclaredProtocol, NodeSelector, ProtocolSettings, Rate, ScenarioError};

/// The maximum number of groups in a scenario.
pub(crate) const GROUPS_MAX: usize = 16;

/// Each group key, paired with the cluster-wide key that it overrides.
pub(crate) const KEYS: [(&str, &str); 3] = [
    ("uplink_rate", "network.rate"),
    ("downlink_rate", "network.downlink_rate"),
    ("connections", "cluster.connections"),
];

/// A set of nodes that overrides cluster-wide settings.
#[derive(Clone, Debug, PartialEq)]
pub struct Group {
    pub(crate) nodes: NodeSelector,
    /// The `[node]` overrides.
    pub(crate) set: Table,
    /// The effective protocol settings, with overrides applied.
    pub node: ProtocolSettings,
    /// Overrides `network.rate`.
    pub uplink_rate: Option<Rate>,
    /// Overrides `network.downlink_rate`.
    pub downlink_rate: Option<Rate>,
    /// Overrides `cluster.connections`.
    pub connections: Option<usize>,
}

fn read_rate(group: &Value, key: &str) -> Option<Rate> {
    group.get(key)?.as_str()?.parse().ok()
}

impl Group {
    /// Reads already validated groups, which inherit from the `[node]` table in `common`.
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

    /// Resolves the group's settings for `protocol` by applying its overrides to `common`.
    pub(crate) fn for_protocol(
        &self,
        common: &Table,
        protocol: &DeclaredProtocol,
    ) -> Result<Self, ScenarioError> {
        let mut all = common.clone();
        all.extend(self.set.clone());
        let node = protocol.settings(&all)?;
        reject_cluster_wide_overrides(protocol, &protocol.settings(common)?, &node)?;
        Ok(Self { node, ..self.clone() })
    }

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

/// Rejects overrides of cluster-wide settings, which would make the group incompatible with other nodes.
fn reject_cluster_wide_overrides(
    protocol: &DeclaredProtocol,
    common: &ProtocolSettings,
    group: &ProtocolSettings,
) -> Result<(), ScenarioError> {
    for setting in protocol.settings.iter().filter(|setting| setting.scope == Scope::Cluster) {
        let Some(default) = common.value(setting.name) else {
            continue;
        };
        let Some(own) = group.value(setting.name) else {
            continue;
        };

        if default != own {
            let name = setting.name;
            let problem = format!("is {own}, but must match `node.{name}` ({default}) on all nodes");
            let hint = format!("set `node.{name}` instead");
            return Err(ScenarioError::conflict(&format!("group.node.{name}"), problem, &hint));
        }
    }
    Ok(())
}

/// Resolves each group's members. Counts and percentages are allocated from the highest node ID down.
pub(crate) fn members(groups: &[Group], nodes: usize) -> Vec<Vec<NodeId>> {
    let mut free = nodes;
    let mut members = Vec::new();
    for group in groups {
        members.push(match group.nodes.listed_ids() {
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
