//! Per-group overrides (`[[group]]`), for modeling a partial upgrade or nodes on slower links.

use rumormill_protocol::{NodeId, settings::As};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;
use toml::Table;

use crate::{NodeSelector, ProtocolSettings, Rate};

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
