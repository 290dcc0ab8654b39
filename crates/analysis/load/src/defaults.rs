//! Default scenario settings for load tests.

use std::time::Duration;

use rumormill_scenario::{RUMORMILL, Scenario, ScenarioBuilder, ScenarioError, TYPICAL_CPU_PER_PACKET};

/// The size of a value in bytes.
const WRITE_BYTES: usize = 1_000;

/// The cluster-wide key count. With fewer keys, more writes are superseded in flight.
const KEYS: usize = 4_096;

/// The cluster-wide state size for rumormill nodes in real time, which reach much higher rates and so need
/// more keys.
const REAL_STATE_BYTES: usize = 64_000_000;

/// The key count for full-state sync. A larger state would saturate the default uplink even when idle.
const FULL_STATE_KEYS: usize = 400;

const KEYS_PER_NODE_MIN: usize = 8;
const KEYS_PER_NODE_MAX: usize = 1_024;

/// The starting rate, in writes per second.
pub(crate) const FIRST_RATE: f64 = 10.0;

/// The duration of a long step. It is shorter in real time, where the user has to wait it out.
const SIMULATED_LONG_STEP: Duration = Duration::from_secs(30);
pub(crate) const REAL_TIME_LONG_STEP: Duration = Duration::from_secs(15);

/// The simulated uplink rate. A faster link takes more writes to saturate, which slows the simulation.
const SIMULATED_UPLINK: &str = "10mbit";

/// Fills in load test defaults for the keys that are still unset. Pass `has_full_state` if any variant uses
/// full-state sync. Returns the keys that it set but that protocols without state ignore.
///
/// # Errors
/// If the scenario is not valid.
pub fn add_defaults(
    builder: &mut ScenarioBuilder,
    has_full_state: bool,
) -> Result<Vec<&'static str>, ScenarioError> {
    if !builder.has_value_size() {
        builder.set_default_size(WRITE_BYTES)?;
    }

    let scenario = builder.clone().finish()?;
    let is_simulated = scenario.run.on.has_virtual_time();
    if scenario.workload.writes_per_second == 0.0 {
        builder.set(&format!("workload.writes_per_second={FIRST_RATE}"))?;
    }

    let mut state_keys = Vec::new();
    if !builder.has_state_size() {
        let cluster_keys = if has_full_state {
            FULL_STATE_KEYS
        } else if !is_simulated
            && !has_limited_resource(&scenario)
            && builder.protocol_names().iter().all(|name| name == RUMORMILL)
        {
            KEYS.max(REAL_STATE_BYTES / scenario.cluster.value_bytes.max(WRITE_BYTES))
        } else {
            KEYS
        };

        let writers = scenario.writers.nodes().len();
        let keys = cluster_keys.div_ceil(writers).clamp(KEYS_PER_NODE_MIN, KEYS_PER_NODE_MAX);
        if writers < scenario.cluster.nodes && builder.get("cluster.owners").is_none() {
            builder.set("cluster.owners=writers")?;
            state_keys.push("cluster.owners");
        }
        builder.set(&format!("cluster.keys_per_node={keys}"))?;
        state_keys.push("cluster.keys_per_node");
    }

    if builder.get("phases.warm_up").is_none() {
        builder.set("phases.warm_up=2s")?;
    }
    // Scheduled faults, joins and writes must fit in the long step, so don't shorten scenarios that have
    // them.
    if builder.get("phases.measure").is_none()
        && scenario.stages.is_empty()
        && !crate::plan::has_events(&scenario)
    {
        builder.set(&format!(
            "phases.measure={}s",
            if is_simulated { SIMULATED_LONG_STEP } else { REAL_TIME_LONG_STEP }.as_secs()
        ))?;
    }

    if !is_simulated || has_limited_resource(&scenario) {
        return Ok(state_keys);
    }

    // With unlimited links and CPUs, a simulated cluster would have no resource to saturate.
    let cpu_us = TYPICAL_CPU_PER_PACKET.as_micros() as u64;
    builder.set(&format!("network.rate={SIMULATED_UPLINK}"))?;
    builder.set(&format!("cluster.cpu_per_packet={cpu_us}us"))?;
    Ok(state_keys)
}

/// Whether the scenario limits a link or the CPU of a node.
fn has_limited_resource(scenario: &Scenario) -> bool {
    let network = &scenario.network;
    let zones = 0..scenario.zones.len();
    network.rate.bits_per_second.or(network.downlink_rate.bits_per_second).is_some()
        || scenario.group_link_rates().next().is_some()
        || zones.clone().any(|from| {
            zones.clone().any(|to| scenario.network_between(from, to).rate.bits_per_second.is_some())
        })
        || !scenario.cluster.cpu_per_packet.is_zero()
}
