//! Checks rules about the combination of settings.

mod faults;

use humantime::format_duration;

use crate::{
    Boot, FaultKind, NodeSelector, Scenario, ScenarioError, epidemic, group,
    limits::{JOINING_NODES_MAX, NODES_MAX},
};

/// The maximum size of all values in a cluster, 1 GiB. Each value is stored once per process.
const STATE_BYTES_MAX: usize = 1 << 30;

/// The maximum number of writes in all tables `[[write]]`. The driver plans them before the run.
const FIXED_WRITES_MAX: f64 = 1e6;

/// The maximum number of consensus slots in the measured phase. The recorder tracks each slot at each node.
const PROPOSALS_MAX: f64 = 1e4;
/// The maximum number of writes in a run with shared keys. The recorder compares each pair of writes.
const SHARED_WRITES_MAX: f64 = 20_000.0;

/// Checks the scenario and plans its faults, joins and leaves.
pub(super) fn check(scenario: &mut Scenario) -> Result<(), ScenarioError> {
    if let Some(epidemic) = &scenario.epidemic {
        epidemic::check(epidemic, scenario.cluster.nodes)?;
        return scenario.update_plan();
    }
    cluster(scenario)?;
    scenario.check_zones()?;
    scenario.check_clock()?;
    network(scenario)?;
    workload(scenario)?;
    newcomers(scenario)?;
    faults::check(scenario)?;
    scenario.update_plan()?;
    faults::check_planned(scenario)?;
    state(scenario)
}

fn cluster(scenario: &Scenario) -> Result<(), ScenarioError> {
    let cluster = &scenario.cluster;
    if cluster.nodes > NODES_MAX {
        let problem = format!("is {}, over the limit of {NODES_MAX} for a cluster", cluster.nodes);
        return conflict("cluster.nodes", problem, "lower it; only an epidemic may have more");
    }
    let members = group::members(&scenario.groups, cluster.nodes);
    if let Some(id) = members.iter().flatten().find(|id| id.index() >= cluster.nodes) {
        let problem = format!("contains node {}, which does not exist", id.0);
        return conflict(
            "group.nodes",
            problem,
            &format!("nodes are numbered from 0 to {}", cluster.nodes - 1),
        );
    }
    if cluster.boot == Boot::Join && cluster.seeds > cluster.nodes {
        let problem = format!("is {}, but there are only {} nodes", cluster.seeds, cluster.nodes);
        return conflict("cluster.seeds", problem, "give at most cluster.nodes");
    }
    scenario.check_seeds()
}

fn state(scenario: &Scenario) -> Result<(), ScenarioError> {
    let cluster = &scenario.cluster;
    let nodes = scenario.total_nodes();
    if scenario.node.traits.writes_are_events {
        return Ok(());
    }
    let growth_bytes = scenario.workload.write_bytes.saturating_sub(cluster.value_bytes);
    let state_bytes =
        scenario.initial_data().bytes + scenario.owners() * cluster.keys_per_node * growth_bytes;
    if state_bytes > STATE_BYTES_MAX {
        let problem = format!(
            "is {}, so {} nodes store up to {state_bytes} bytes of {}-byte values, over the limit of {STATE_BYTES_MAX}",
            cluster.keys_per_node,
            scenario.owners(),
            cluster.value_bytes + growth_bytes
        );
        let fix = "use fewer nodes, fewer keys (--state-size) or smaller values";
        return conflict("cluster.keys_per_node", problem, fix);
    }
    // Later writes of a node replace its earlier ones.
    let fixed_bytes = scenario.fixed_writes().bytes;
    let bytes_max = scenario.writes.iter().map(|write| write.all_bytes(scenario)).max();
    let stored = fixed_bytes.min(nodes * bytes_max.unwrap_or(0));
    if stored > STATE_BYTES_MAX {
        let problem = format!("makes nodes store up to {stored} bytes, over the limit of {STATE_BYTES_MAX}");
        return conflict("write.count", problem, "lower it, or write.bytes");
    }
    Ok(())
}

/// Checks nodes that join or leave during the run.
fn newcomers(scenario: &Scenario) -> Result<(), ScenarioError> {
    let measure = scenario.phases.measure.as_secs_f64();
    let storms = scenario.faults.iter().filter(|fault| fault.kind == FaultKind::JoinStorm);
    let mut storm_nodes = 0usize;
    for fault in storms {
        if !matches!(fault.nodes, NodeSelector::Count(_) | NodeSelector::Percent(_)) {
            let problem = "lists nodes, but the nodes of a join_storm do not exist yet".to_owned();
            return conflict("fault.nodes", problem, "give a count, or a percentage of cluster.nodes");
        }
        storm_nodes = storm_nodes.saturating_add(fault.nodes.count(scenario.cluster.nodes));
    }
    if storm_nodes as f64 > JOINING_NODES_MAX {
        let problem = format!("makes {storm_nodes} nodes join, over the limit of {JOINING_NODES_MAX}");
        return conflict("fault.nodes", problem, "lower it");
    }
    for (key, rate) in [
        ("workload.joins_per_second", scenario.workload.joins_per_second),
        ("workload.leaves_per_second", scenario.workload.leaves_per_second),
    ] {
        if rate > 0.0 && !scenario.trace.is_empty() {
            let problem = format!("is {rate}, but workload.trace has all joins and leaves");
            return conflict(key, problem, "leave one of them out");
        }
        let churned_nodes = rate * measure;
        if churned_nodes > JOINING_NODES_MAX {
            let problem = format!(
                "is {rate}, which gives {churned_nodes:.0} nodes, over the limit of {JOINING_NODES_MAX}"
            );
            return conflict(key, problem, "lower it or phases.measure");
        }
    }
    Ok(())
}

fn network(scenario: &Scenario) -> Result<(), ScenarioError> {
    let network = &scenario.network;
    // The mean length of a series of losses if packets are lost independently.
    let burst_min = 1.0 / (1.0 - network.loss);
    if network.loss_burst > 1.0 && network.loss_burst < burst_min {
        let problem = format!(
            "is {}, but at a network.loss of {} independent losses already come {burst_min:.1} in a row",
            network.loss_burst, network.loss
        );
        return conflict("network.loss_burst", problem, "raise it, or leave it at 1");
    }
    Ok(())
}

fn workload(scenario: &Scenario) -> Result<(), ScenarioError> {
    let rate = scenario.peak_writes_per_second();
    fixed_writes(scenario)?;
    let shares_all = scenario.workload.hot_keys > 0 && scenario.workload.hot_key_fraction >= 1.0;
    if rate > 0.0 && scenario.cluster.keys_per_node == 0 && !shares_all {
        let problem = format!("is {rate}, but cluster.keys_per_node is 0, so there is no key to write");
        return conflict("workload.writes_per_second", problem, "give nodes at least one key, or no writes");
    }
    let proposals = scenario.workload.proposals_per_second * scenario.phases.measure.as_secs_f64();
    if proposals > PROPOSALS_MAX {
        let rate = scenario.workload.proposals_per_second;
        let problem =
            format!("is {rate}, which gives {proposals:.0} proposals, over the limit of {PROPOSALS_MAX}");
        return conflict("workload.proposals_per_second", problem, "lower it or phases.measure");
    }
    if scenario.workload.proposers > scenario.cluster.nodes {
        let proposers = scenario.workload.proposers;
        let nodes = scenario.cluster.nodes;
        let problem = format!("is {proposers}, but there are only {nodes} nodes");
        return conflict("workload.proposers", problem, "give at most cluster.nodes");
    }
    let fixed = scenario.fixed_writes().count;
    if fixed as f64 > FIXED_WRITES_MAX {
        let problem = format!("gives {fixed} writes with all tables, over the limit of {FIXED_WRITES_MAX}");
        return conflict("write.count", problem, "lower it");
    }
    let all = scenario.random_writes() + fixed as f64;
    if scenario.workload.hot_keys > 0 && all > SHARED_WRITES_MAX {
        let problem = format!(
            "is {}, and the run has {all:.0} writes, over the limit of {SHARED_WRITES_MAX} for shared keys",
            scenario.workload.hot_keys
        );
        let fix = "give 0, lower workload.writes_per_second, or shorten phases.warm_up or phases.measure";
        return conflict("workload.hot_keys", problem, fix);
    }
    Ok(())
}

/// Checks the times, nodes and sizes of `[[write]]`.
fn fixed_writes(scenario: &Scenario) -> Result<(), ScenarioError> {
    let nodes = scenario.cluster.nodes;
    let measure = scenario.phases.measure;
    for write in &scenario.writes {
        if write.at >= measure {
            let at = format_duration(write.at);
            let measure = format_duration(measure);
            let problem = format!("is {at}, but phases.measure is {measure}");
            return conflict("write.at", problem, "make the write earlier, or the phase longer");
        }
        if let Some(node) = write.node.filter(|node| node.index() >= nodes) {
            let problem = format!("is {}, which does not exist", node.0);
            return conflict("write.node", problem, &format!("nodes are numbered from 0 to {}", nodes - 1));
        }
        let bytes = write.all_bytes(scenario);
        if bytes > STATE_BYTES_MAX {
            let count = write.count;
            let problem =
                format!("is {count}, which gives {bytes} bytes, over the limit of {STATE_BYTES_MAX}");
            return conflict("write.count", problem, "lower it, or write.bytes");
        }
    }
    Ok(())
}

fn conflict(key: &str, problem: String, fix: &str) -> Result<(), ScenarioError> {
    Err(ScenarioError::conflict(key, problem, fix))
}
