//! Simulates the points at which full-state gossip would take hours or days on real nodes.
//!
//! The rule is a fixed cluster size rather than an estimate, so a command measures the same thing on every
//! machine.

use rumormill_node::SyncStrategy;
use rumormill_scenario::{
    BackendKind, Matrix, REAL_FULL_STATE_NODES_MAX, RUMORMILL, RunSettings, Scenario, ScenarioBuilder,
};

use crate::options::BackendOptions;

/// Whether nothing has asked for a backend or for real nodes. Call this before choosing the default clock.
pub(crate) fn is_backend_open(builder: &ScenarioBuilder, options: &BackendOptions) -> bool {
    builder.get("on").is_none() && builder.get("clock").is_none() && options.processes.is_none()
}

/// Moves each point at which `full` runs on too many nodes to the simulator, and returns whether there is one.
/// `sync` and `protocols` are the compared variants, if any.
pub(crate) fn simulate(matrix: &mut Matrix, sync: &[SyncStrategy], protocols: &[String]) -> bool {
    let mut has_moved = false;
    for point in &mut matrix.points {
        let is_chosen = point.values.iter().any(|(key, _)| key == "on" || key == "clock");
        let scenario = &mut point.scenario;

        if !is_chosen
            && scenario.clock().is_some()
            && scenario.total_nodes() > REAL_FULL_STATE_NODES_MAX
            && runs_full(scenario, sync, protocols)
        {
            scenario.run.on = BackendKind::Sim;
            scenario.run.clock = RunSettings::default().clock;
            scenario.has_explicit_clock = false;
            has_moved = true;
        }
    }
    has_moved
}

fn runs_full(scenario: &Scenario, sync: &[SyncStrategy], protocols: &[String]) -> bool {
    let has_own_node = scenario.protocol == RUMORMILL || protocols.iter().any(|name| name == RUMORMILL);
    let settings = scenario.node.explicit_strings();
    let own_sync =
        settings.iter().find(|(key, _)| key == "sync").and_then(|(_, name)| SyncStrategy::named(name));
    has_own_node && sync.iter().copied().chain(own_sync).any(SyncStrategy::sends_full_state)
}
