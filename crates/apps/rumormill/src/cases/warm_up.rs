//! Chooses a warm-up that suits the sync strategy, unless the scenario sets one.

use std::time::Duration;

use rumormill_harness::Variant;
use rumormill_node::{Config, NodeSettings};
use rumormill_results::Problem;
use rumormill_scenario::{ProtocolSettings, Scenario};

/// The longest warm-up, unless the scenario asks for more.
const WARM_UP_MAX: Duration = Duration::from_secs(300);

/// Resolves each variant's warm-up, and warns if it or the measured phase is too short.
pub(super) fn apply(variants: &mut [Variant]) {
    // Programs may need a longer warm-up. Give it to all variants of the point to keep the comparison fair.
    let longest = |variant: &Variant| variant.peers(variants).map(|peer| peer.scenario.phases.warm_up).max();
    let shared: Vec<_> = variants.iter().filter_map(longest).collect();

    for (variant, warm_up) in variants.iter_mut().zip(shared) {
        variant.scenario.phases.warm_up = warm_up;
        resolve(&mut variant.scenario);
        variant.warnings.extend(too_short(&variant.scenario));
        variant.warnings.extend(rare_full_syncs(&variant.scenario));
    }
}

/// Extends a default warm-up until our node reaches steady state, and marks it as fixed.
fn resolve(scenario: &mut Scenario) {
    let was_fixed = std::mem::replace(&mut scenario.has_fixed_warm_up, true);
    if was_fixed {
        return;
    }

    let mut needed = time_until_steady(scenario);
    let burst_interval = scenario.workload.burst_interval;
    if !burst_interval.is_zero() {
        // Round up to whole burst intervals, so that warm-up bursts match the measured ones.
        needed = burst_interval.mul_f64(needed.div_duration_f64(burst_interval).ceil());
    }

    let warm_up = &mut scenario.phases.warm_up;
    *warm_up = needed.min(WARM_UP_MAX).max(*warm_up);
}

fn too_short(scenario: &Scenario) -> Option<Problem> {
    let warm_up = scenario.phases.warm_up;
    if warm_up < WARM_UP_MAX {
        return None;
    }
    let needed = time_until_steady(scenario);
    (warm_up < needed).then_some(Problem::ShortWarmUp { warm_up, needed })
}

fn rare_full_syncs(scenario: &Scenario) -> Option<Problem> {
    let interval = configs(scenario).filter_map(|config| config.full_sync_interval).max()?;
    (scenario.phases.measure < interval).then_some(Problem::RareFullSyncs { interval })
}

/// The time from the start of the writes until traffic and stale reads are steady.
fn time_until_steady(scenario: &Scenario) -> Duration {
    let writes_per_second = scenario.workload.writes_per_second;
    // Without writes, there is nothing to wait for.
    if scenario.peak_writes_per_second() * scenario.phases.measure.as_secs_f64() < 0.5
        || writes_per_second == 0.0
    {
        return Duration::ZERO;
    }

    configs(scenario)
        .map(|config| config.warm_up(scenario.cluster.nodes, writes_per_second))
        .max()
        .unwrap_or_default()
}

/// The configuration of each group of our own nodes.
fn configs(scenario: &Scenario) -> impl Iterator<Item = Config> {
    let settings = scenario.groups.iter().map(|group| &group.node).chain([&scenario.node]);
    settings.filter_map(ProtocolSettings::get::<NodeSettings>).map(Config::from)
}
