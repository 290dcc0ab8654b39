//! `cluster.seeds`: the number of seed nodes, or a list of them.

use std::collections::BTreeSet;

use rumormill_protocol::{
    NodeId,
    settings::{Syntax, value_schema},
};
use schemars::Schema;
use toml::Value;

use crate::NodeSelector;

pub(crate) const KEY: &str = "cluster.seeds";

pub(crate) const MAX_SEEDS: usize = 64;

/// The nodes that others join through.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Seeds {
    /// This many of the lowest IDs that no fault stops.
    Count(usize),
    /// These nodes, in ascending order.
    Listed(Vec<NodeId>),
}

impl Seeds {
    /// The number of seed nodes.
    pub const fn count(&self) -> usize {
        match self {
            Self::Count(count) => *count,
            Self::Listed(nodes) => nodes.len(),
        }
    }

    /// Whether `node` is a seed, before faults are taken into account.
    pub(crate) fn contains(&self, node: NodeId) -> bool {
        match self {
            Self::Count(count) => node.index() < *count,
            Self::Listed(nodes) => nodes.contains(&node),
        }
    }

    pub(crate) fn listed(&self) -> &[NodeId] {
        if let Self::Listed(nodes) = self { nodes } else { &[] }
    }
}

impl Syntax for Seeds {
    type Parsed = Self;

    fn read(value: &Value) -> Option<Self> {
        let seeds = match NodeSelector::read(value)? {
            NodeSelector::Count(count) => Self::Count(count),
            NodeSelector::Nodes(nodes) => Self::Listed(BTreeSet::from_iter(nodes).into_iter().collect()),
            _ => return None,
        };
        (1..=MAX_SEEDS).contains(&seeds.count()).then_some(seeds)
    }

    fn write(seeds: Self) -> Value {
        NodeSelector::write(match seeds {
            Self::Count(count) => NodeSelector::Count(count),
            Self::Listed(nodes) => NodeSelector::Nodes(nodes),
        })
    }

    fn schema() -> Schema {
        let expected = "an integer from 1 to 64, or a list of up to 64 node IDs such as [0, 1, 2]";
        value_schema(&["integer", "array"], expected)
    }
}
