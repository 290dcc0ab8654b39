//! `cluster.seeds`: the number of seed nodes, or a list of them.

use std::collections::BTreeSet;

use rumormill_protocol::{
    Error, NodeId,
    settings::{Syntax, value_schema},
};
use schemars::Schema;
use toml::Value;

use crate::{Boot, Case, NodeSelector, Scenario};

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

impl Scenario {
    /// Checks a list of seed nodes.
    pub(crate) fn check_seeds(&self) -> Result<(), Error> {
        let nodes = self.cluster.nodes;
        let boot = self.cluster.boot;
        if let Some(id) = self.cluster.seeds.listed().iter().find(|id| id.index() >= nodes) {
            let problem = format!("contains node {}, which does not exist", id.0);
            let hint = format!("node IDs range from 0 to {}", nodes - 1);
            return Err(Error::conflict(KEY, problem, hint));
        }

        if boot == Boot::Join
            && self.cluster.seeds.listed().iter().enumerate().any(|(index, id)| id.index() != index)
        {
            let problem = format!(
                "is {}, but with `cluster.boot = \"join\"` the seeds must be the first nodes",
                Seeds::write(self.cluster.seeds.clone())
            );
            let hint = "list consecutive IDs starting at 0, or use a warm boot";
            return Err(Error::conflict(KEY, problem, hint));
        }
        Ok(())
    }

    /// Whether `node` is a configured seed, before faults are taken into account.
    pub(crate) fn is_seed(&self, node: NodeId) -> bool {
        match &self.cluster.seeds {
            Seeds::Count(count) => node.index() < *count,
            Seeds::Listed(nodes) => nodes.contains(&node),
        }
    }
}

impl Case {
    /// The number of default seeds, if one fault restarts them all so that other nodes take over their role.
    /// Explicitly listed seeds are never replaced.
    pub fn replaced_seeds(&self) -> Option<u64> {
        let Seeds::Count(count) = self.cluster.seeds else { return None };
        let default_seeds = (0..count as u32).map(NodeId);
        let restarts = self.plan.faults.iter().filter(|fault| fault.restarts());
        let all_stop =
            restarts.into_iter().any(|fault| default_seeds.clone().all(|node| fault.nodes.contains(&node)));
        (count > 1 && all_stop).then_some(count as u64)
    }
}
#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::{ScenarioBuilder, testing};

    fn builder(settings: &[&str]) -> ScenarioBuilder {
        let mut builder = testing::builder();
        settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
        builder
    }

    const RESTART: &str = r#"fault=[{at="1s",kind="restart",nodes=[0,1,2]}]"#;

    #[test]
    fn listed_nodes_stay_the_seed_nodes_when_a_fault_stops_them() {
        let seeds = |seeds: &str| {
            let scenario = builder(&["cluster.nodes=6", seeds, RESTART]).finish().expect("a valid scenario");
            (scenario.plan.seeds.iter().map(|node| node.0).collect::<Vec<_>>(), scenario.replaced_seeds())
        };
        assert_eq!(seeds("cluster.seeds=3"), (vec![3, 4, 5], Some(3)));
        assert_eq!(seeds("cluster.seeds=4"), (vec![3, 4, 5], None), "node 3 stays up");
        assert_eq!(seeds("cluster.seeds=[2, 0, 1, 1]"), (vec![0, 1, 2], None));
    }

    #[test]
    fn a_list_round_trips() {
        let scenario = builder(&["cluster.seeds=[7, 3]"]).finish().expect("a valid scenario");
        let mut reloaded = testing::builder();
        reloaded.overlay(&scenario.to_toml()).expect("printed by to_toml");
        assert_eq!((reloaded.finish(), scenario.cluster.seeds.count()), (Ok(scenario.clone()), 2));
    }

    #[test]
    fn restarts_target_listed_seed_nodes_last() {
        let faults = r#"fault=[{at="1s",kind="restart",nodes=8}]"#;
        let scenario = builder(&["cluster.nodes=10", "cluster.seeds=[4, 7]", faults]).finish();
        let targets = &scenario.expect("a valid scenario").plan.faults[0].nodes;
        assert_eq!(targets, &[0, 1, 2, 3, 5, 6, 8, 9].map(NodeId));
    }

    #[test]
    fn an_invalid_list_is_explained() {
        let missing = builder(&["cluster.nodes=6", "cluster.seeds=[0, 6]"]).finish().expect_err("no node 6");
        expect![[r#"
            `cluster.seeds` contains node 6, which does not exist
            hint: node IDs range from 0 to 5"#]]
        .assert_eq(&missing.to_string());

        let late =
            builder(&["cluster.boot=join", "cluster.seeds=[3, 4]"]).finish().expect_err("not the first");
        expect![[r#"
            `cluster.seeds` is [3, 4], but with `cluster.boot = "join"` the seeds must be the first nodes
            hint: list consecutive IDs starting at 0, or use a warm boot"#]]
        .assert_eq(&late.to_string());

        for value in ["[]", "[-1]", "[\"a\"]", "0", "65", "three"] {
            let error = testing::builder().set(&format!("cluster.seeds={value}")).expect_err(value);
            assert!(error.hints[0].contains("to 64"), "{error}");
        }
    }
}
