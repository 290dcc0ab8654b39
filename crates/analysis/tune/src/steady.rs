//! Settings for faults that go on all the time, such as lost packets and pauses that recur.

use std::time::{Duration, Instant};

use rumormill_harness::Error;
use rumormill_protocol::{Product, units};
use rumormill_report::{Per, Tradeoff};
use rumormill_scenario::import::{self, SettingsChange};
use rumormill_sweep::SweepProgress;

use crate::{
    Recommendation, Tune,
    answer::SteadyAnswer,
    choice::Choice,
    formula::Formula,
    options::Limits,
    search::SteadySearch,
    trial::{TrialRunner, WorkProgress, first_seed},
};

/// Finds the cheapest settings that keep the limits. `seed` is that of the scenario.
pub(crate) fn recommend(
    tune: &Tune<'_>,
    limits: Limits,
    seed: u64,
    progress: &mut dyn SweepProgress,
) -> Result<Recommendation, Error> {
    let runner = TrialRunner {
        builder: tune.builder.clone(),
        pause: tune.pause,
        seed: first_seed(seed),
        cool_down: Duration::from_secs_f64(limits.detection_seconds * 2.0 + 60.0),
        registry: tune.registry,
        progress,
        work: WorkProgress { begun: Instant::now(), planned: 0.0, done: 0.0 },
    };
    let scenario = runner.scenario(None, 1)?;
    let home = tune.claim_directory()?;
    let product = import::product(&scenario, tune.registry.protocols())?;
    let current = Choice::from_settings(&scenario.node, product);
    let alternatives = current.alternatives(product);
    let has_stress = !scenario.faults.is_empty() || scenario.network.loss > 0.0;
    let formula = Formula::new(&scenario);
    let nodes = scenario.cluster.nodes;
    let mut search = SteadySearch { runner, formula, limits, current, alternatives, nodes, has_stress };
    let slowest = Duration::from_secs_f64(search.formula.slowest_detection(current) * 1.5);
    search.runner.cool_down = search.runner.cool_down.max(slowest);
    let mut found = search.run()?;
    // If no setting of the product keeps the limits, the search finds what its authors would have to change.
    let mut fixed = None;
    if let Some(own) = product.filter(|product| !found.keeps_limits && product.fixes_detector()) {
        let change = SettingsChange::default();
        let first = SteadyAnswer { product, fixed: None, search: &search, found: &found, change: &change };
        fixed = Some((own, first.reachable()));
        search.alternatives = current.alternatives(None);
        found = search.run()?;
    }
    let product = product.filter(|_| fixed.is_none());
    let proposed = search.runner.scenario(Some(found.choice), 1)?.node;
    let change = import::change(&scenario.node, &proposed, product);
    let answer = SteadyAnswer { product, fixed, search: &search, found: &found, change: &change };
    let page = Tradeoff {
        leaves_out: scenario.node.product.map(Product::omissions),
        title: format!("Settings for {} nodes", units::count(nodes as u64)),
        headline: answer.headline(),
        lines: change.lines.clone(),
        applied: change.applied.clone(),
        per: Per::Hour,
        tried: answer.tradeoff(),
    };
    let keeps_limits = found.keeps_limits && answer.fixed.is_none();
    Ok(Recommendation { text: answer.to_string(), keeps_limits, page, home })
}
