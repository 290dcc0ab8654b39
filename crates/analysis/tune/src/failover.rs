//! Three values of `cluster-node-timeout` for Redis and Valkey, in a scenario in which primaries fail.

use std::time::Duration;

use rumormill_harness::Error;
use rumormill_metrics::{RunResult, statistics::median};
use rumormill_models::ValkeySettings;
use rumormill_protocol::{Product, text::paragraph, units};
use rumormill_report::{Candidate, Per, Role, Tradeoff};
use rumormill_scenario::import::{self, SettingsChange};
use rumormill_sweep::{Plan, Quiet, SweepProgress};
use tracing::info;

use crate::{Recommendation, Tune};

/// The number of runs with each value.
const RUNS: u64 = 10;

/// The compared values, relative to the current one. With a short timeout, the others are longer.
const SHORTER_FACTORS: [f64; 3] = [2.0 / 15.0, 1.0 / 3.0, 1.0];
const LONGER_FACTORS: [f64; 3] = [1.0, 3.0, 7.5];
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The runs with one value.
struct Outage {
    change: SettingsChange,
    /// The line of the configuration file.
    line: String,
    /// The time until a shard without a primary was served again: the median of all runs.
    median_seconds: f64,
    /// The longest such time in any run.
    longest_seconds: f64,
    /// For how long all queries were refused, in seconds. This is the median of all runs.
    refused_seconds: f64,
    /// The mean that one node sends.
    wire_bytes_per_second: f64,
    /// The mean per run.
    false_deaths: f64,
}

/// Compares the values, and proposes the longest one that keeps the limit.
pub(crate) fn recommend(tune: &Tune<'_>, progress: &mut dyn SweepProgress) -> Result<Recommendation, Error> {
    let registry = tune.registry;
    let scenario = tune.builder.clone().finish()?;
    if scenario.faults.is_empty() {
        let problem =
            "the scenario has no fault: give it one that ends primaries, such as a crash of \"zone:a\"";
        return Err(Error::BadInput(problem.into()));
    }
    let product = import::product(&scenario, registry.protocols())?;
    let home = tune.claim_directory()?;
    let current_timeout = scenario.node.read::<ValkeySettings>().node_timeout;
    let mut outages = Vec::new();
    for factor in if current_timeout < SHORT_TIMEOUT { LONGER_FACTORS } else { SHORTER_FACTORS } {
        // Round the timeout to a multiple of 100 ms.
        let timeout = ((current_timeout.as_secs_f64() * factor * 10.0).round() as u64).max(1) * 100;
        info!(runs = RUNS, "testing a node timeout of {timeout} ms");
        let mut base_builder = tune.builder.clone();
        base_builder.set(&format!("node.node_timeout={timeout}ms"))?;
        let mut series = base_builder.into_matrix()?;
        series.repetitions = RUNS;
        let node = series.cells[0].scenario.node.clone();
        let mut plan = Plan::new(&series, registry, |scenario| rumormill_sim::simulated(scenario, registry))?;
        plan.commit = tune.commit;
        let directory = home.staging.within(&format!("{timeout}ms"))?;
        let results =
            rumormill_sweep::results(&plan, Some(&directory), &mut Quiet::new(progress.interruption()))?;
        let mut change = import::change(&scenario.node, &node, product);
        let line = format!("cluster-node-timeout {timeout}");
        change.lines = format!("{line}\n");
        let outage = Outage::from_results(&results, change, line)
            .ok_or_else(|| Error::BadInput("no shard lost its primary: let a zone crash".into()))?;
        progress.say(&format!(
            "{}: {} without a primary",
            outage.line,
            units::seconds(outage.median_seconds)
        ));
        outages.push(outage);
    }
    let limit = tune.detect_within.map(|limit| limit.as_secs_f64());
    // A longer timeout sends fewer bytes, and survives longer pauses.
    let proposed = limit.and_then(|limit| outages.iter().rposition(|outage| outage.longest_seconds <= limit));
    let headline = match (limit, proposed.map(|index| &outages[index])) {
        (None, _) => "A shorter timeout serves all slots sooner, and sends more bytes.".to_owned(),
        (Some(limit), None) => {
            format!("With none of these values, all slots are served again within {}.", units::seconds(limit))
        }
        (Some(_), Some(outage)) => format!(
            "Set {}. All slots are then served again within {}.",
            outage.line,
            units::seconds(outage.longest_seconds)
        ),
    };
    let text = paragraph("", &headline) + &table(&outages);
    let chosen = proposed.map(|index| outages[index].change.clone()).unwrap_or_default();
    let text = match chosen.place.as_str() {
        "" => text,
        place => format!("{text}\nLine for {place}:\n{}", chosen.lines),
    };
    let mut tried = Vec::new();
    for (index, outage) in outages.iter().enumerate() {
        tried.push(Candidate {
            settings: outage.line.clone(),
            detection_seconds: outage.longest_seconds,
            wire_bytes_per_second: outage.wire_bytes_per_second,
            false_deaths: outage.false_deaths,
            is_estimate: false,
            role: match proposed == Some(index) {
                true => Some(Role::Proposed),
                false => outage.change.values.is_empty().then_some(Role::Now),
            },
        });
    }
    let page = Tradeoff {
        leaves_out: scenario.node.product.map(Product::omissions),
        title: format!("Settings for {}", scenario.name),
        headline,
        lines: chosen.lines,
        applied: chosen.applied,
        per: Per::Failover,
        tried,
    };
    Ok(Recommendation { text, keeps_limits: limit.is_none() || proposed.is_some(), page, home })
}

impl Outage {
    /// The metrics of these runs. `None` if no shard lost its primary.
    fn from_results(results: &[RunResult], change: SettingsChange, line: String) -> Option<Self> {
        let mut run_medians = Vec::new();
        let mut longest_seconds = 0.0_f64;
        let mut refused_seconds = Vec::new();
        let mut wire_bytes_per_second = 0.0;
        let mut false_deaths = 0.0;
        for run in results.iter().filter_map(|result| result.variants.first()) {
            wire_bytes_per_second += run.wire_rate() / results.len() as f64;
            false_deaths += run.detection.false_positives as f64 / results.len() as f64;
            let Some(shards) = &run.shards else { continue };
            let times = shards.unserved_us.including_missing();
            if times.max > 0 {
                run_medians.push(times.p50 as f64 / 1e6);
                longest_seconds = longest_seconds.max(times.max as f64 / 1e6);
            }
            refused_seconds.push(shards.refused_us.including_missing().max as f64 / 1e6);
        }
        let median_seconds = median(&run_medians)?;
        let refused_seconds = median(&refused_seconds)?;
        Some(Self {
            change,
            line,
            median_seconds,
            longest_seconds,
            refused_seconds,
            wire_bytes_per_second,
            false_deaths,
        })
    }
}

fn table(outages: &[Outage]) -> String {
    let mut text = format!(
        "\n{:<34}{:>18}{:>12}{:>18}{:>15}\n",
        "", "without a primary", "longest", "queries refused", "sent per node"
    );
    for outage in outages {
        let current_mark = if outage.change.values.is_empty() { " (now)" } else { "" };
        let median = units::seconds(outage.median_seconds);
        let longest = units::seconds(outage.longest_seconds);
        let refused = units::seconds(outage.refused_seconds);
        let bandwidth = units::bytes_per_second(outage.wire_bytes_per_second);
        let line = format!("{}{current_mark}", outage.line);
        text += &format!("{line:<34}{median:>18}{longest:>12}{refused:>18}{bandwidth:>15}\n");
    }
    text
}
