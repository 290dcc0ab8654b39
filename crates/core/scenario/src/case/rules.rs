//! Validation of constraints that span several keys.

mod faults;
mod trace;
mod zones;

use humantime::format_duration;
use rumormill_protocol::{Error, settings::Syntax};

use crate::{
    BackendKind, Boot, Case, FaultKind, NodeSelector, Scenario, Seeds,
    settings::group,
    settings::{
        limits::{MAX_JOINING_NODES, MAX_KEYS_PER_NODE, MAX_STATE_BYTES},
        syntax::seeds,
    },
};

/// Limit on the total across all `[[write]]` entries, which are planned in memory before the run.
const MAX_FIXED_WRITES: f64 = 1e6;

/// The maximum number of consensus slots in the measured phase. The recorder tracks each slot at each node.
const MAX_PROPOSALS: f64 = 1e4;

/// Limit on writes in a run with hot keys, because the recorder compares them pairwise.
const MAX_HOT_KEY_WRITES: f64 = 20_000.0;

/// Checks what planning assumes.
pub(super) fn check(scenario: &Scenario) -> Result<(), Error> {
    reject_real_downlinks(scenario)?;
    cluster(scenario)?;
    zones::check(scenario)?;
    network(scenario)?;
    workload(scenario)?;
    churn(scenario)?;
    faults::check(scenario)
}

/// Checks the limits on what the phases add up to. The steps of a load test may exceed them.
pub(crate) fn check_totals(scenario: &Scenario) -> Result<(), Error> {
    let proposals = scenario.workload.proposals_per_second * scenario.phases.measure.as_secs_f64();
    if proposals > MAX_PROPOSALS {
        let rate = scenario.workload.proposals_per_second;
        let problem =
            format!("is {rate}, which adds up to {proposals:.0} proposals (the maximum is {MAX_PROPOSALS})");
        return conflict("workload.proposals_per_second", problem, "lower it, or shorten `phases.measure`");
    }

    let fixed = scenario.fixed_writes().count;
    if fixed as f64 > MAX_FIXED_WRITES {
        let problem = format!("adds up to {fixed} writes (the maximum is {MAX_FIXED_WRITES})");
        return conflict("write.count", problem, "lower it, or remove some `[[write]]` entries");
    }

    let all = scenario.random_write_count() + fixed as f64;
    if scenario.workload.hot_keys > 0 && all > MAX_HOT_KEY_WRITES {
        let problem = format!(
            "is {}, which limits the run to {MAX_HOT_KEY_WRITES} writes, but it has {all:.0}",
            scenario.workload.hot_keys
        );
        let hint = "set it to 0, lower `workload.writes_per_second`, or shorten `phases.warm_up` or \
            `phases.measure`";
        return conflict("workload.hot_keys", problem, hint);
    }

    trace::check(scenario)
}

/// Checks what depends on the plan.
pub(super) fn check_planned(case: &Case) -> Result<(), Error> {
    faults::check_planned(case)?;
    state(case)
}

fn cluster(scenario: &Scenario) -> Result<(), Error> {
    let cluster = &scenario.cluster;

    let members = group::members(&scenario.groups, cluster.nodes);
    if let Some(id) = members.iter().flatten().find(|id| id.index() >= cluster.nodes) {
        let problem = format!("contains node {}, which does not exist", id.0);
        return conflict("group.nodes", problem, &format!("node IDs range from 0 to {}", cluster.nodes - 1));
    }

    if cluster.boot == Boot::Join && cluster.seeds.count() > cluster.nodes {
        let problem = format!("is {}, but there are only {} nodes", cluster.seeds.count(), cluster.nodes);
        return conflict("cluster.seeds", problem, "lower it, or raise `cluster.nodes`");
    }
    listed_seeds(scenario)
}

/// Checks a list of seed nodes.
fn listed_seeds(scenario: &Scenario) -> Result<(), Error> {
    let nodes = scenario.cluster.nodes;
    let boot = scenario.cluster.boot;
    if let Some(id) = scenario.cluster.seeds.listed().iter().find(|id| id.index() >= nodes) {
        let problem = format!("contains node {}, which does not exist", id.0);
        let hint = format!("node IDs range from 0 to {}", nodes - 1);
        return Err(Error::conflict(seeds::KEY, problem, hint));
    }

    if boot == Boot::Join
        && scenario.cluster.seeds.listed().iter().enumerate().any(|(index, id)| id.index() != index)
    {
        let problem = format!(
            "is {}, but with `cluster.boot = \"join\"` the seeds must be the first nodes",
            Seeds::write(scenario.cluster.seeds.clone())
        );
        let hint = "list consecutive IDs starting at 0, or use a warm boot";
        return Err(Error::conflict(seeds::KEY, problem, hint));
    }
    Ok(())
}

fn state(case: &Case) -> Result<(), Error> {
    let cluster = &case.cluster;
    let nodes = case.total_nodes();
    if case.subject().state.writes_are_events || case.traced_workload().is_some() {
        return Ok(());
    }

    // The constant value and the hot keys that a node writes count toward its limit.
    let hot_keys = case.workload.hot_keys.min(MAX_HOT_KEY_WRITES as usize);
    let keys_max = MAX_KEYS_PER_NODE - hot_keys - usize::from(cluster.constant_bytes > 0);
    if cluster.keys_per_node > keys_max {
        let problem = format!(
            "is {}, but `workload.hot_keys` and `cluster.constant_bytes` leave room for only {keys_max}",
            cluster.keys_per_node
        );
        return conflict("cluster.keys_per_node", problem, "use fewer keys (`--state-size`)");
    }

    let growth_bytes = case.workload.write_bytes.saturating_sub(cluster.value_bytes);
    let state_bytes = case.stored_data().bytes + case.owner_count() * cluster.keys_per_node * growth_bytes;
    if state_bytes > MAX_STATE_BYTES {
        let problem = format!(
            "is {}, so {} nodes would store up to {state_bytes} bytes in {}-byte values (the maximum is \
             {MAX_STATE_BYTES})",
            cluster.keys_per_node,
            case.owner_count(),
            cluster.value_bytes + growth_bytes
        );
        let hint = "use fewer nodes, fewer keys (`--state-size`) or smaller values";
        return conflict("cluster.keys_per_node", problem, hint);
    }

    // A node's later writes overwrite its earlier ones, and only a burst can add keys.
    let fixed_bytes = case.fixed_writes().bytes;
    let bytes_per_node = case.writes.iter().map(|write| {
        write.count.max(cluster.keys_per_node) * write.bytes.unwrap_or(case.workload.write_bytes)
    });
    let stored = fixed_bytes.min(nodes * bytes_per_node.max().unwrap_or(0));
    if stored > MAX_STATE_BYTES {
        let problem = format!("results in up to {stored} bytes of state (the maximum is {MAX_STATE_BYTES})");
        return conflict("write.count", problem, "lower `write.count` or `write.bytes`");
    }

    Ok(())
}

/// Checks nodes that join or leave during the run.
fn churn(scenario: &Scenario) -> Result<(), Error> {
    let measure = scenario.phases.measure.as_secs_f64();
    let storms = scenario.faults.iter().filter(|fault| fault.kind == FaultKind::JoinStorm);
    let mut storm_nodes = 0usize;
    for fault in storms {
        if !matches!(fault.nodes, NodeSelector::Count(_) | NodeSelector::Percent(_)) {
            let problem = "selects existing nodes, but a `join_storm` adds new ones".to_owned();
            return conflict("fault.nodes", problem, "use a count, or a percentage of `cluster.nodes`");
        }
        storm_nodes = storm_nodes.saturating_add(fault.nodes.count(scenario.cluster.nodes));
    }
    if storm_nodes as f64 > MAX_JOINING_NODES {
        let problem = format!("adds {storm_nodes} nodes (the maximum is {MAX_JOINING_NODES})");
        return conflict("fault.nodes", problem, "use smaller or fewer `join_storm` faults");
    }

    for (key, rate) in [
        ("workload.joins_per_second", scenario.workload.joins_per_second),
        ("workload.leaves_per_second", scenario.workload.leaves_per_second),
    ] {
        let churned_nodes = rate * measure;
        if churned_nodes > MAX_JOINING_NODES {
            let problem = format!(
                "is {rate}, which adds up to {churned_nodes:.0} nodes (the maximum is {MAX_JOINING_NODES})"
            );
            return conflict(key, problem, "lower it, or shorten `phases.measure`");
        }
    }

    Ok(())
}

fn network(scenario: &Scenario) -> Result<(), Error> {
    let network = &scenario.network;
    // The mean burst length when losses are independent.
    let burst_min = 1.0 / (1.0 - network.loss);
    if network.loss_burst > 1.0 && network.loss_burst < burst_min {
        let problem = format!(
            "is {}, but with a `network.loss` of {} even independent losses average {burst_min:.1} in a row",
            network.loss_burst, network.loss
        );
        return conflict("network.loss_burst", problem, "raise it, or set it to 1 for independent losses");
    }
    Ok(())
}

fn workload(scenario: &Scenario) -> Result<(), Error> {
    let rate = scenario.peak_writes_per_second();
    fixed_writes(scenario)?;

    let writes_only_hot_keys = scenario.workload.hot_keys > 0 && scenario.workload.hot_fraction >= 1.0;
    if rate > 0.0 && scenario.cluster.keys_per_node == 0 && !writes_only_hot_keys {
        let problem = format!("is {rate}, but the nodes have no keys to write");
        return conflict(
            "workload.writes_per_second",
            problem,
            "set `cluster.keys_per_node` to at least 1, or the write rate to 0",
        );
    }

    if scenario.workload.proposers > scenario.cluster.nodes {
        let proposers = scenario.workload.proposers;
        let nodes = scenario.cluster.nodes;
        let problem = format!("is {proposers}, but there are only {nodes} nodes");
        return conflict("workload.proposers", problem, "lower it, or raise `cluster.nodes`");
    }

    Ok(())
}

/// Checks the times, nodes and sizes of `[[write]]`.
fn fixed_writes(scenario: &Scenario) -> Result<(), Error> {
    let nodes = scenario.cluster.nodes;
    let measure = scenario.phases.measure;
    for write in &scenario.writes {
        if write.at >= measure {
            let at = format_duration(write.at);
            let measure = format_duration(measure);
            let problem = format!("is {at}, but the measured phase ends after {measure}");
            return conflict("write.at", problem, "schedule the write earlier, or lengthen `phases.measure`");
        }

        if let Some(node) = write.node.filter(|node| node.index() >= nodes) {
            let problem = format!("refers to node {}, which does not exist", node.0);
            return conflict("write.node", problem, &format!("node IDs range from 0 to {}", nodes - 1));
        }

        let bytes = write.all_bytes(scenario);
        if bytes > MAX_STATE_BYTES {
            let count = write.count;
            let problem =
                format!("is {count}, which adds up to {bytes} bytes (the maximum is {MAX_STATE_BYTES})");
            return conflict("write.count", problem, "lower `write.count` or `write.bytes`");
        }
    }
    Ok(())
}

fn conflict(key: &str, problem: String, hint: &str) -> Result<(), Error> {
    Err(Error::conflict(key, problem, hint))
}

/// Rejects downlink limits outside the simulator, because a real receiver can't throttle packets that
/// have already arrived.
fn reject_real_downlinks(scenario: &Scenario) -> Result<(), Error> {
    let key = if scenario.network.downlink_rate.bits_per_second.is_some() {
        "network.downlink_rate"
    } else if scenario.group_link_rates().any(|(_, [_, down])| down.bits_per_second.is_some()) {
        "group.downlink_rate"
    } else {
        return Ok(());
    };

    if scenario.run.on == BackendKind::Sim {
        return Ok(());
    }
    let hint = "remove the key, or simulate the scenario, as in `run --on sim`";
    Err(Error::conflict(key, "is only supported in simulation", hint))
}
