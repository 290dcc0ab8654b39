//! Per-group overrides (`[[group]]`), for modeling a partial upgrade or nodes on slower links.

use rumormill_protocol::{Error, NodeId, NodeSet, settings::As};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;
use toml::Table;

use crate::{
    DeclaredProtocol, NodeSelector, ProtocolSettings, Rate, Scenario, ScenarioKey, keys, paths::invalid_value,
};

/// A set of nodes that overrides cluster-wide settings.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["nodes"]))]
pub struct Group {
    /// Group members. A count or percentage is allocated from the highest node ID down.
    #[serde(with = "As::<NodeSelector>")]
    #[schemars(extend("x-expected" = "a count, a percentage or a list of node IDs"))]
    pub(crate) nodes: NodeSelector,
    /// Overrides of `[node]` settings for this group, such as `node = { fanout = 4 }`.
    #[serde(rename = "node")]
    #[schemars(with = "As<ProtocolSettings>")]
    pub(crate) set: Table,
    /// The effective protocol settings, with overrides applied.
    #[serde(skip)]
    pub node: ProtocolSettings,
    /// Per-node upload bandwidth limit for this group. Defaults to `network.rate`.
    #[serde(with = "As::<Rate>")]
    pub uplink_rate: Option<Rate>,
    /// Per-node download bandwidth limit for this group. Defaults to `network.downlink_rate`.
    #[serde(with = "As::<Rate>")]
    pub downlink_rate: Option<Rate>,
}

impl Group {
    /// Resolves the group's protocol settings by applying its overrides to `common`.
    pub(crate) fn resolve(
        &mut self,
        common: &ProtocolSettings,
        protocol: &DeclaredProtocol,
    ) -> Result<(), Error> {
        if self.nodes == NodeSelector::Leader {
            let key = keys::fixed("group.nodes").expect("it is a field");
            return Err(invalid_value(&key.path, &"leader".into(), &key.takes));
        }

        let mut all = common.explicit.clone();
        all.extend(self.set.clone());
        self.node = protocol.settings(&all)?;
        reject_cluster_wide_overrides(protocol, common, &self.node)
    }
}

/// Rejects overrides of cluster-wide settings, which would make the group incompatible with other nodes.
fn reject_cluster_wide_overrides(
    protocol: &DeclaredProtocol,
    common: &ProtocolSettings,
    group: &ProtocolSettings,
) -> Result<(), Error> {
    for name in protocol.keys.iter().filter(|key| key.is_cluster_wide).map(ScenarioKey::name) {
        if let Some((default, own)) = common.values.get(name).zip(group.values.get(name))
            && default != own
        {
            let problem = format!("is {own}, but must match `node.{name}` ({default}) on all nodes");
            let hint = format!("set `node.{name}` instead");
            return Err(Error::conflict(&format!("group.node.{name}"), problem, hint));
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

impl Scenario {
    /// Yields each group's members and settings.
    pub fn groups(&self) -> impl Iterator<Item = (NodeSet, &ProtocolSettings)> {
        let members = members(&self.groups, self.cluster.nodes).into_iter().map(NodeSet::from_iter);
        members.zip(self.groups.iter().map(|group| &group.node))
    }

    /// Yields the members and `[uplink, downlink]` rates of each group that overrides either rate.
    pub fn group_link_rates(&self) -> impl Iterator<Item = (NodeSet, [Rate; 2])> {
        let members = members(&self.groups, self.cluster.nodes);
        let groups = members.into_iter().zip(&self.groups);
        groups.filter(|(_, group)| group.uplink_rate.or(group.downlink_rate).is_some()).map(
            |(nodes, group)| {
                let rates = [
                    group.uplink_rate.unwrap_or(self.network.rate),
                    group.downlink_rate.unwrap_or(self.network.downlink_rate),
                ];
                (nodes.into_iter().collect(), rates)
            },
        )
    }
}
