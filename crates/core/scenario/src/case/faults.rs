//! What a case's faults and churn amount to.

use std::time::Duration;

use rumormill_protocol::NodeId;

use crate::{Case, FaultKind, Seeds, settings::durations::RECOVERY};

impl Case {
    /// Whether the scenario has no faults or churn.
    pub const fn is_stable(&self) -> bool {
        self.plan().faults.is_empty() && self.plan().joins.is_empty() && self.plan().leaves.is_empty()
    }

    /// Whether the scenario is about a single catch-up: one node joins, or several join or return once with
    /// no writes continuing. Its mean bandwidth says little, because it depends on the run's duration.
    pub fn is_single_catch_up(&self) -> bool {
        let [fault] = &self.plan().faults[..] else { return false };
        let nodes_return = fault.duration.is_some() && !fault.kind.affects_clocks();
        let has_churn = !self.plan().joins.is_empty() || !self.plan().leaves.is_empty();
        let has_no_rate = match self.stages.last() {
            Some(stage) => stage.is_idle(),
            None => self.workload.writes_per_second == 0.0 || self.traced_workload().is_some(),
        };
        let back_at = fault.end().unwrap_or(fault.at).saturating_sub(self.phases.fault_lead_time);
        let ends_idle = has_no_rate && self.last_timed_write() <= Some(back_at);

        match fault.kind {
            _ if has_churn => false,
            FaultKind::JoinStorm => ends_idle || fault.nodes.len() == 1,
            _ => nodes_return && ends_idle,
        }
    }

    /// When the last fault ends, from the start of the measured phase, if that leaves no time for a recovery.
    pub fn late_fault_end(&self) -> Option<Duration> {
        let faults = self.plan().faults.iter().filter(|fault| fault.kind != FaultKind::JoinStorm);
        let last = faults.map(|fault| fault.at + fault.ends_after().unwrap_or_default()).max()?;
        let end = last.saturating_sub(self.phases.fault_lead_time);
        (end + RECOVERY / 2 > self.phases.measure).then_some(end)
    }

    /// The number of default seeds, if one fault restarts them all so that other nodes take over their role.
    /// Explicitly listed seeds are never replaced.
    pub fn replaced_seeds(&self) -> Option<u64> {
        let Seeds::Count(count) = self.cluster.seeds else { return None };
        let default_seeds = (0..count as u32).map(NodeId);
        let restarts = self.plan().faults.iter().filter(|fault| fault.restarts());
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
            (scenario.plan().seeds.iter().map(|node| node.0).collect::<Vec<_>>(), scenario.replaced_seeds())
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
        let targets = scenario.expect("a valid scenario").plan().faults[0].nodes.clone();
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
