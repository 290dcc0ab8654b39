//! Cassandra's `phi_convict_threshold`. A higher value survives longer pauses, detects crashes later, and sends the same bytes.

use std::time::{Duration, Instant};

use rumormill_harness::Error;
use rumormill_models::CassandraSettings;
use rumormill_protocol::{Product, text::paragraph, units};
use rumormill_report::{Candidate, Per, Role, Tradeoff};
use rumormill_scenario::{Scenario, import};
use rumormill_sweep::SweepProgress;

use crate::{
    Recommendation, Tune,
    options::Limits,
    trial::{Effort, TrialRunner, WorkProgress, first_seed},
};

const KEY: &str = "phi_convict_threshold";

/// The values that Cassandra accepts.
const THRESHOLD_MIN: u32 = 5;
const THRESHOLD_MAX: u32 = 16;

/// The number of crashes that test a value.
const CRASHES: usize = 20;

/// The number of runs of a fault that happens once.
const INCIDENTS: u32 = 10;

/// The simulated hours that test a value, times the square of the cluster's size. A simulation takes as much longer as this square.
const PAIR_HOURS: f64 = 2_000.0;
const HOURS_MIN: f64 = 0.02;
const HOURS_MAX: f64 = 2.0;

/// Time for which a run waits for the detection of its last crash. This is enough for the highest threshold.
const COOL_DOWN: Duration = Duration::from_secs(90);

/// Tests values with the same seeds.
struct ThresholdSearch<'a> {
    runner: TrialRunner<'a>,
    seed: u64,
    per: Per,
    /// The simulated time without added crashes.
    hours: f64,
}

/// The metrics of one value.
#[derive(Clone, Copy)]
struct Tested {
    threshold: f64,
    /// The p99 of the time until all nodes know of a crash.
    detection_seconds: f64,
    /// Per hour or per incident.
    false_deaths: f64,
    wire_bytes_per_second: f64,
}

/// Proposes the whole number that keeps both limits, and is nearest to the current value.
pub(crate) fn recommend(
    tune: &Tune<'_>,
    limits: Limits,
    per: Per,
    progress: &mut dyn SweepProgress,
) -> Result<Recommendation, Error> {
    let scenario = tune.builder.clone().finish()?;
    let home = tune.claim_directory()?;
    let seed = first_seed(scenario.run.seed);
    let runner = TrialRunner {
        builder: tune.builder.clone(),
        pause: tune.pause,
        seed,
        cool_down: COOL_DOWN,
        registry: tune.registry,
        progress,
        work: WorkProgress { begun: Instant::now(), planned: 0.0, done: 0.0 },
    };
    let nodes = scenario.cluster.nodes;
    let hours = (PAIR_HOURS / (nodes as f64).powi(2)).clamp(HOURS_MIN, HOURS_MAX);
    let mut search = ThresholdSearch { runner, seed, per, hours };
    let current = scenario.node.read::<CassandraSettings>().phi_convict_threshold;
    let mut tested = search.walk(current, limits)?;
    let last = tested[tested.len() - 1];
    tested.sort_by(|one, other| one.threshold.total_cmp(&other.threshold));
    let keeps_limits = limits.are_kept(last.detection_seconds, last.false_deaths);
    let proposed = if keeps_limits { last.threshold } else { current };
    let product = import::product(&scenario, tune.registry.protocols())?;
    let change = import::change(&scenario.node, &search.scenario(proposed)?.node, product);
    let headline = search.headline(&last, current, limits);
    let mut text = paragraph("", &headline) + &search.table(&tested, current);
    if !change.values.is_empty() {
        text += &format!("\nLines for {}:\n{}", change.place, change.lines);
    }
    let candidate = |tested: &Tested| Candidate {
        settings: format!("{KEY}: {}", tested.threshold),
        detection_seconds: tested.detection_seconds,
        wire_bytes_per_second: tested.wire_bytes_per_second,
        false_deaths: tested.false_deaths,
        is_estimate: false,
        role: [(current, Role::Now), (proposed, Role::Proposed)]
            .into_iter()
            .find_map(|(threshold, role)| (threshold == tested.threshold).then_some(role)),
    };
    let page = Tradeoff {
        leaves_out: scenario.node.product.map(Product::omissions),
        title: format!("Settings for {} nodes", units::count(nodes as u64)),
        headline,
        lines: if change.values.is_empty() { String::new() } else { change.lines },
        applied: change.applied,
        per,
        tried: tested.iter().map(candidate).collect(),
    };
    Ok(Recommendation { text, keeps_limits, page, home })
}

impl ThresholdSearch<'_> {
    fn scenario(&mut self, threshold: f64) -> Result<Scenario, Error> {
        self.runner.builder.set(&format!("node.{KEY}={threshold}"))?;
        self.runner.scenario(None, 1)
    }

    /// Tests the current value, and then lower or higher ones while they can help. The last value keeps the limits if any does.
    fn walk(&mut self, current: f64, limits: Limits) -> Result<Vec<Tested>, Error> {
        let is_slow = |tested: &Tested| tested.detection_seconds > limits.detection_seconds;
        let mut last = self.test(current)?;
        let mut tested = vec![last];
        let goes_down = is_slow(&last);
        let all = (THRESHOLD_MIN..=THRESHOLD_MAX).map(f64::from);
        let others: Vec<_> = match goes_down {
            true => all.rev().filter(|threshold| *threshold < current).collect(),
            false => all.filter(|threshold| *threshold > current).collect(),
        };
        for threshold in others {
            if is_slow(&last) != goes_down || limits.are_kept(last.detection_seconds, last.false_deaths) {
                break;
            }
            last = self.test(threshold)?;
            tested.push(last);
        }
        Ok(tested)
    }

    fn test(&mut self, threshold: f64) -> Result<Tested, Error> {
        let mut scenario = self.scenario(threshold)?;
        self.runner.seed = self.seed;
        let mut effort = Effort { crashes: CRASHES, hours: self.hours };
        let mut per_incident = None;
        if self.per == Per::Incident {
            per_incident =
                Some(self.runner.repeat(&scenario, INCIDENTS)?.false_deaths as f64 / f64::from(INCIDENTS));
            scenario.faults.clear();
            effort.hours = HOURS_MIN;
        }
        let result = self.runner.test_scenario(&scenario, effort)?;
        Ok(Tested {
            threshold,
            detection_seconds: result.detection(0.99),
            false_deaths: per_incident.unwrap_or_else(|| result.false_deaths_per_hour()),
            wire_bytes_per_second: result.wire(),
        })
    }

    const fn unit(&self) -> &'static str {
        if matches!(self.per, Per::Incident) { "incident" } else { "hour" }
    }

    fn headline(&self, last: &Tested, current: f64, limits: Limits) -> String {
        let Tested { threshold, detection_seconds, false_deaths, .. } = *last;
        let metrics = format!(
            "all nodes know of a crash within {} (p99), and there are {} false deaths per {}",
            units::seconds(detection_seconds),
            units::significant(false_deaths),
            self.unit()
        );
        if !limits.are_kept(detection_seconds, false_deaths) {
            let range = format!("from {THRESHOLD_MIN} to {THRESHOLD_MAX}");
            format!("No whole {KEY} {range} keeps both limits. With {threshold}, {metrics}.")
        } else if threshold == current {
            format!("Keep {KEY} at {current}. With it, {metrics}.")
        } else {
            format!("Set {KEY} to {threshold} instead of {current}. Then {metrics}.")
        }
    }

    fn table(&self, tested: &[Tested], current: f64) -> String {
        let false_deaths = format!("false deaths per {}", self.unit());
        let mut text =
            format!("\n{KEY:<24}{:>16}{false_deaths:>28}{:>16}\n", "detection, p99", "sent per node");
        for row in tested {
            let value = format!("{}{}", row.threshold, if row.threshold == current { " (now)" } else { "" });
            let detection = units::seconds(row.detection_seconds);
            let false_deaths = units::significant(row.false_deaths);
            let bandwidth = units::bytes_per_second(row.wire_bytes_per_second);
            text += &format!("{value:<24}{detection:>16}{false_deaths:>28}{bandwidth:>16}\n");
        }
        let runs = match self.per {
            Per::Incident => format!("{INCIDENTS} runs of the scenario"),
            Per::Hour | Per::Failover => format!("{:.0} minutes without crashes", self.hours * 60.0),
        };
        text + &format!("Each value had at least {CRASHES} simulated crashes, and {runs}.\n")
    }
}
