//! The comparison of full state with deltas: one variant of our own node for each [`Strategy`].
//!
//! The variants have the same partners, writes and faults. The periodic variants also have the same interval,
//! so they differ only in what a node sends.

use std::{sync::Arc, time::Duration};

use rumormill_harness::{Backend, Error, Registry, Variant};
use rumormill_metrics::{Problem, ReplicationResult, Strategy};
use rumormill_node::{DisseminationMode, NodeSettings, Peers, StateMode};
use rumormill_protocol::SettingValue;
use rumormill_scenario::Scenario;

use crate::warm_up;

/// The largest value of `node.full_interval`.
const INTERVAL_MAX: Duration = Duration::from_secs(24 * 3_600);

/// Creates a variant of our own node for each strategy.
///
/// If the backend cannot keep up with one periodic variant, all periodic variants get a longer interval.
/// The warm-up of each variant lasts until its traffic is steady, and at least `phases.warm_up`.
///
/// # Errors
/// If the scenario sets something that the strategies decide.
pub(super) fn variants(
    strategies: &[Strategy],
    scenario: &Scenario,
    backend: &Arc<dyn Backend>,
    registry: &Registry,
) -> Result<Vec<Variant>, Error> {
    refuse_own_strategy(scenario)?;
    let factory = registry.named("protocol", &scenario.protocol)?;
    let requested_interval = node_settings(scenario).full_interval;
    let mut reductions = Vec::new();
    for &strategy in strategies {
        let scenario = with_strategy(scenario, strategy, requested_interval, registry)?;
        reductions.extend(backend.reduction(&Variant::new(scenario, factory, Arc::clone(backend))));
    }
    // Without a possible interval, the check of the backend refuses the cluster and says why.
    reductions.retain(|reduction| Duration::from_micros(reduction.used_interval_us) <= INTERVAL_MAX);
    let reduction = reductions.into_iter().max_by_key(|reduction| reduction.used_interval_us);
    let mut variants = Vec::new();
    for &strategy in strategies {
        let reduction = if strategy.is_periodic() { reduction } else { None };
        let interval = reduction
            .map_or(requested_interval, |reduction| Duration::from_micros(reduction.used_interval_us));
        let scenario = with_strategy(scenario, strategy, interval, registry)?;
        let mut variant = Variant {
            name: strategy.name(),
            reduction,
            warnings: reduction.into_iter().map(Problem::LongerInterval).collect(),
            ..Variant::new(scenario, factory, Arc::clone(backend))
        };
        warm_up::lengthen(&mut variant.scenario);
        variant.warnings.extend(warm_up::too_short(&variant.scenario));
        variant.replication = Some(replication(strategy, &variant.scenario));
        variants.push(variant);
    }
    Ok(variants)
}

/// The settings of our own node.
fn node_settings(scenario: &Scenario) -> NodeSettings {
    scenario.node.read()
}

fn refuse_own_strategy(scenario: &Scenario) -> Result<(), Error> {
    let node = node_settings(scenario);
    let problem = if !scenario.node.is::<NodeSettings>() {
        "protocol cannot be set, because compare runs the variants of our own node: use --protocols to compare protocols"
    } else if node.state != StateMode::Delta || node.dissemination != DisseminationMode::Auto {
        "node.state and node.dissemination cannot be set, because the variants of compare differ in them: \
         choose with --variants, or use run"
    } else if node.kind_of_peers() != Peers::Sticky {
        "node.peers is \"uniform\", but all variants of compare use the same partners: leave it out, or use run"
    } else {
        return Ok(());
    };
    Err(Error::BadInput(problem.to_owned()))
}

/// The key of `[node]` that chooses a strategy, with its value.
pub(crate) const fn setting(strategy: Strategy) -> (&'static str, &'static str) {
    match strategy {
        Strategy::Full => ("state", StateMode::Full.name()),
        Strategy::Digest => ("state", StateMode::Digest.name()),
        Strategy::Delta => ("dissemination", DisseminationMode::Periodic.name()),
        Strategy::DeltaTree => ("dissemination", DisseminationMode::Auto.name()),
        Strategy::DeltaPush => ("dissemination", DisseminationMode::PeriodicPush.name()),
    }
}

fn with_strategy(
    scenario: &Scenario,
    strategy: Strategy,
    interval: Duration,
    registry: &Registry,
) -> Result<Scenario, Error> {
    let (key, name) = setting(strategy);
    let mut settings = vec![(key, SettingValue::Name(name))];
    if interval != node_settings(scenario).full_interval {
        settings.push(("full_interval", SettingValue::Duration(interval)));
    }
    Ok(scenario.with_node_settings(&settings, registry.protocols())?)
}

fn replication(strategy: Strategy, scenario: &Scenario) -> ReplicationResult {
    ReplicationResult {
        strategy,
        interval_us: strategy.is_periodic().then(|| node_settings(scenario).full_interval.as_micros() as u64),
        warm_up_us: scenario.phases.warm_up.as_micros() as u64,
        // The run measures both sizes.
        state_bytes_per_node: 0,
        write_bytes: 0,
    }
}
