//! `cluster.seeds`: the number of seed nodes, or a list of them.

use std::collections::BTreeSet;

use rumormill_protocol::NodeId;
use toml::Value;

use crate::{Boot, Scenario, ScenarioError};

pub(crate) const KEY: &str = "cluster.seeds";

pub(crate) const SEEDS_MAX: usize = 64;

/// The allowed values.
pub(crate) const EXPECTED: &str = "an integer from 1 to 64, or a list of up to 64 node IDs such as [0, 1, 2]";

/// Parses a list into sorted, distinct node IDs. Returns `None` if it is malformed, empty or too long.
pub(crate) fn parse_list(value: &Value) -> Option<Vec<NodeId>> {
    let numbers = value.as_array()?.iter().map(|number| u32::try_from(number.as_integer()?).ok().map(NodeId));
    let nodes: BTreeSet<NodeId> = numbers.collect::<Option<_>>()?;
    (1..=SEEDS_MAX).contains(&nodes.len()).then(|| nodes.into_iter().collect())
}

/// Formats a list for a scenario file.
pub(crate) fn to_toml_value(nodes: &[NodeId]) -> Value {
    nodes.iter().map(|node| i64::from(node.0)).collect::<Vec<_>>().into()
}

impl Scenario {
    /// Checks a list of seed nodes.
    pub(crate) fn check_seeds(&self) -> Result<(), ScenarioError> {
        let nodes = self.cluster.nodes;
        let boot = self.cluster.boot;
        if let Some(id) = self.seeds.iter().find(|id| id.index() >= nodes) {
            let problem = format!("contains node {}, which does not exist", id.0);
            let hint = format!("node IDs range from 0 to {}", nodes - 1);
            return Err(ScenarioError::conflict(KEY, problem, &hint));
        }

        if boot == Boot::Join && self.seeds.iter().enumerate().any(|(index, id)| id.index() != index) {
            let problem = format!(
                "is {}, but with `cluster.boot = \"join\"` the seeds must be the first nodes",
                to_toml_value(&self.seeds)
            );
            let hint = "list consecutive IDs starting at 0, or use a warm boot";
            return Err(ScenarioError::conflict(KEY, problem, hint));
        }
        Ok(())
    }

    /// Whether `node` is a configured seed, before faults are taken into account.
    pub(crate) fn is_seed(&self, node: NodeId) -> bool {
        if self.seeds.is_empty() { node.index() < self.cluster.seeds } else { self.seeds.contains(&node) }
    }

    /// The number of default seeds, if one fault restarts them all so that other nodes take over their role.
    /// Explicitly listed seeds are never replaced.
    pub fn replaced_seeds(&self) -> Option<u64> {
        let default_seeds = (0..self.cluster.seeds as u32).map(NodeId);
        let restarts =
            self.plan.faults.iter().filter(|fault| fault.kind.stops_nodes() && fault.duration.is_some());
        let all_stop =
            restarts.into_iter().any(|fault| default_seeds.clone().all(|node| fault.nodes.contains(&node)));
        let has_seeds = !self.node.capabilities.dials_random_members;
        (self.cluster.seeds > 1 && all_stop && has_seeds && self.seeds.is_empty())
            .then_some(self.cluster.seeds as u64)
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
        assert_eq!((reloaded.finish(), scenario.cluster.seeds), (Ok(scenario.clone()), 2));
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
            assert!(
                matches!(&error, ScenarioError::InvalidValue { expected, .. } if expected == EXPECTED),
                "{error}"
            );
        }
    }
}
