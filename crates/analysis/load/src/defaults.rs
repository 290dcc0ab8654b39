//! Default scenario settings for load tests.

use std::time::Duration;

use rumormill_protocol::Error;
use rumormill_scenario::{
    BackendKind, Case, Owners, PRESET_AGE, Phases, Rate, ScenarioBuilder, TYPICAL_CPU_PER_PACKET, Values, key,
};

use crate::plan::{FIRST_RATE, REAL_TIME_LONG_STEP};

/// The size of a value in bytes.
const WRITE_BYTES: usize = 1_000;

/// The duration of a long step. It is shorter in real time, where the user has to wait it out.
const SIMULATED_LONG_STEP: Duration = Duration::from_secs(30);

/// The simulated uplink rate. A faster link takes more writes to saturate, which slows the simulation.
const SIMULATED_UPLINK: Rate = Rate { bits_per_second: Some(10_000_000) };

/// The keys that [`add_defaults`] may set although protocols without state ignore them.
pub const STATE_KEYS: [&str; 2] = [key::OWNERS.path, key::KEYS_PER_NODE.path];

/// Gives a case the load test's defaults.
///
/// # Errors
/// If the scenario is not valid.
pub fn add_defaults(builder: &mut ScenarioBuilder) -> Result<(), Error> {
    // Compressible values would hide the limit of a link.
    builder.default_to(key::VALUES, Values::Random)?;
    builder.default_to(key::AGE, PRESET_AGE)?;
    builder.default_to(key::COOL_DOWN, Phases::MIN_FULL_COOL_DOWN)?;
    builder.default_to(key::CRASH_ROUND, false)?;
    if !builder.has_value_size() {
        builder.set_default_size(WRITE_BYTES)?;
    }

    let case = builder.clone().finish()?;
    // Real nodes that are compared with a simulation get the same defaults.
    let is_simulated = builder.includes(key::ON, BackendKind::Sim);
    if case.workload.writes_per_second == 0.0 {
        builder.assign(key::WRITES_PER_SECOND, FIRST_RATE)?;
    }

    if !builder.has_state_size() {
        if case.writers().len() < case.cluster.nodes {
            builder.default_to(key::OWNERS, Owners::Writers)?;
        }
        // Each step chooses its own keys, so the checks before the test assume the smallest state.
        builder.assign(key::KEYS_PER_NODE, 1)?;
    }

    // Scheduled faults, joins and writes must fit in the long step, so don't shorten it if there are any.
    if case.stages.is_empty() {
        let is_short = !is_simulated && !crate::plan::has_events(&case);
        let long_step = if is_short { REAL_TIME_LONG_STEP } else { SIMULATED_LONG_STEP };
        builder.default_to(key::MEASURE, long_step.max(case.recovered_at()))?;
    }

    // With unlimited links and CPUs, a simulated cluster would have no resource to saturate.
    if is_simulated && !has_limited_resource(&case) {
        builder.assign(key::UPLINK_RATE, SIMULATED_UPLINK)?;
        builder.assign(key::CPU_PER_PACKET, TYPICAL_CPU_PER_PACKET)?;
    }

    builder.expect_saturation();
    builder.set_shortest_warm_up(Duration::from_secs(2));
    Ok(())
}

/// Whether the scenario limits a link or the CPU of a node.
fn has_limited_resource(case: &Case) -> bool {
    let network = &case.network;

    network.rate.bits_per_second.or(network.downlink_rate.bits_per_second).is_some()
        || case.group_link_rates().next().is_some()
        || case.network_paths().any(|path| path.rate.bits_per_second.is_some())
        || !case.cluster.cpu_per_packet.is_zero()
}
