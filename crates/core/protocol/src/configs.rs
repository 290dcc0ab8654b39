//! Cluster-wide configuration with per-group overrides.

use crate::{NodeId, NodeSet};

/// The configuration of every node. Groups of nodes may differ, as they do during a rolling upgrade.
#[derive(Clone, Debug)]
pub struct Configs<C> {
    common: C,
    groups: Vec<(NodeSet, C)>,
}

impl<C> Configs<C> {
    /// Combines a default with per-group overrides. If a node is in several groups, the first one wins.
    pub const fn new(common: C, groups: Vec<(NodeSet, C)>) -> Self {
        Self { common, groups }
    }

    /// The configuration for nodes that are not in any group.
    pub const fn common(&self) -> &C {
        &self.common
    }

    /// Applies `convert` to the default and to each override.
    pub fn map<D>(&self, convert: impl Fn(&C) -> D) -> Configs<D> {
        let groups = self.groups.iter().map(|(members, config)| (members.clone(), convert(config)));
        Configs::new(convert(&self.common), groups.collect())
    }

    /// Returns the configuration for `node`.
    pub fn get(&self, node: NodeId) -> &C {
        let group = self.groups.iter().find(|(members, _)| members.contains(node));
        group.map_or(&self.common, |(_, config)| config)
    }
}

impl<C> From<C> for Configs<C> {
    fn from(common: C) -> Self {
        Self::new(common, Vec::new())
    }
}
