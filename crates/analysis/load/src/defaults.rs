//! Default scenario settings for load tests.

use std::time::Duration;

use rumormill_protocol::Error;
use rumormill_scenario::{RUMORMILL, Scenario, ScenarioBuilder, TYPICAL_CPU_PER_PACKET, Trace};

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

/// The keys that [`with_defaults`] may set although protocols without state ignore them.
pub const STATE_KEYS: [&str; 2] = ["cluster.owners", "cluster.keys_per_node"];

/// Resolves a case with the load test's defaults. Pass `has_full_state` if any case uses full-state sync.
///
/// # Errors
/// If the scenario is not valid.
pub fn with_defaults(mut builder: ScenarioBuilder, has_full_state: bool) -> Result<Scenario, Error> {
    // Compressible values would hide the limit of a link.
    builder.set_defaults(&["workload.values=random", "cluster.age=1h"])?;
    builder.set_defaults(&["phases.cool_down=30s", "phases.crash_round=false"])?;
    if !builder.has_value_size() {
        builder.set_default_size(WRITE_BYTES)?;
    }

    let scenario = builder.clone().finish()?;
    // Real nodes that are compared with a simulation get the same defaults.
    let is_simulated = builder.values_of("on").iter().any(|backend| backend == "sim");
    if scenario.workload.writes_per_second == 0.0 {
        builder.set(&format!("workload.writes_per_second={FIRST_RATE}"))?;
    }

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

        let writers = scenario.workload.writers.nodes().len();
        let keys = cluster_keys.div_ceil(writers).clamp(KEYS_PER_NODE_MIN, KEYS_PER_NODE_MAX);
        if writers < scenario.cluster.nodes {
            builder.set_defaults(&["cluster.owners=writers"])?;
        }
        builder.set(&format!("cluster.keys_per_node={keys}"))?;
    }

    // Scheduled faults, joins and writes must fit in the long step, so don't shorten it if there are any.
    if scenario.stages.is_empty() {
        let is_short = !is_simulated && !crate::plan::has_events(&scenario);
        let long_step = if is_short { REAL_TIME_LONG_STEP } else { SIMULATED_LONG_STEP };
        let seconds = long_step.max(builder.trace().map(Trace::duration).unwrap_or_default()).as_secs();
        builder.set_defaults(&[&format!("phases.measure={seconds}s")])?;
    }

    // With unlimited links and CPUs, a simulated cluster would have no resource to saturate.
    if is_simulated && !has_limited_resource(&scenario) {
        builder.set(&format!("network.rate={SIMULATED_UPLINK}"))?;
        builder.set(&format!("cluster.cpu_per_packet={}us", TYPICAL_CPU_PER_PACKET.as_micros()))?;
    }

    // The default warm-up is only a minimum.
    builder.set_defaults(&["phases.warm_up=2s"])?;
    Ok(Scenario { has_fixed_warm_up: scenario.has_fixed_warm_up, ..builder.finish()? })
}

/// Whether the scenario limits a link or the CPU of a node.
fn has_limited_resource(scenario: &Scenario) -> bool {
    let network = &scenario.network;

    network.rate.bits_per_second.or(network.downlink_rate.bits_per_second).is_some()
        || scenario.group_link_rates().next().is_some()
        || scenario.network_paths().any(|path| path.rate.bits_per_second.is_some())
        || !scenario.cluster.cpu_per_packet.is_zero()
}
