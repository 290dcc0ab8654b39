use crate::{NodeId, NodeSet};

/// The settings of all nodes. Groups of nodes can have different settings, as during an upgrade.
#[derive(Clone, Debug)]
pub struct Configs<C> {
    common: C,
    groups: Vec<(NodeSet, C)>,
}

impl<C> Configs<C> {
    /// Creates settings with exceptions for these groups. A node in several groups has the settings of the
    /// first one.
    pub const fn new(common: C, groups: Vec<(NodeSet, C)>) -> Self {
        Self { common, groups }
    }

    /// The settings of nodes without a group.
    pub const fn common(&self) -> &C {
        &self.common
    }

    /// Converts the common settings and those of each group.
    pub fn map<D>(&self, convert: impl Fn(&C) -> D) -> Configs<D> {
        let groups = self.groups.iter().map(|(members, config)| (members.clone(), convert(config)));
        Configs::new(convert(&self.common), groups.collect())
    }

    /// The settings of one node.
    pub fn get(&self, node: NodeId) -> &C {
        let group = self.groups.iter().find(|(members, _)| members.contains(node));
        group.map_or(&self.common, |(_, config)| config)
    }
}

impl<C> From<C> for Configs<C> {
    /// All nodes have the same settings.
    fn from(common: C) -> Self {
        Self::new(common, Vec::new())
    }
}
