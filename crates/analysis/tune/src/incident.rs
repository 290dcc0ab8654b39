//! Settings that prevent an incident, which is a scenario with faults that happen once. Simulated incidents decide. They need no
//! formulas, because a longer suspicion always means fewer false deaths and a slower detection.

mod answer;

use std::{collections::BTreeMap, time::Duration};

use rumormill_harness::Error;
use rumormill_metrics::RunResult;
use rumormill_models::MemberlistSettings;
use rumormill_protocol::{Product, SettingValue};
use rumormill_report::{Candidate, IncidentOutcome, Per, Role, Tradeoff, before_after, deaths};
use rumormill_scenario::{
    Fault, FaultKind, FaultSettings, Matrix, ProtocolSettings, Scenario, Victims, import,
};
use rumormill_sweep::{Plan, Quiet, SweepProgress, files::RunDirectory};
use tracing::info;

use crate::{Recommendation, Tune, choice::Choice, options::Limits};
use answer::IncidentAnswer;

/// Limits for the number of simulated incidents of a kept result.
const INCIDENTS_MIN: u64 = 20;
const INCIDENTS_MAX: u64 = 200;

/// The search ends if the value is known up to this part of it.
const STEPS: usize = 8;

const HOUR: Duration = Duration::from_secs(3_600);

/// The time from one added crash to the next.
const CRASH_EVERY: Duration = Duration::from_secs(3);

/// The longest wait for the last suspicion. Most runs end earlier.
const COOL_DOWN: Duration = Duration::from_secs(900);

/// The longest detection in the search for limits that can be kept, relative to the requested one.
const DETECTION_FACTOR_MAX: f64 = 4.0;

/// Room for chance in the limits that can be kept.
const LIMIT_MARGIN: f64 = 1.15;

/// The directories of the results with the current and with the proposed settings.
const NOW: &str = "now";
const PROPOSED: &str = "proposed";

/// Searches, and keeps the results with the current and with the proposed settings.
pub(crate) fn recommend(
    tune: &Tune<'_>,
    limits: Limits,
    progress: &mut dyn SweepProgress,
) -> Result<Recommendation, Error> {
    let mut series = tune.builder.clone().into_matrix()?;
    let scenario = &mut series.cells[0].scenario;
    scenario.phases.cool_down = scenario.phases.cool_down.max(COOL_DOWN);
    let before = scenario.node.clone();
    let name = scenario.name.clone();
    let product = import::product(scenario, tune.registry.protocols())?;
    let settings = Choice::from_settings(&before, product);
    // If users of the product cannot change the suspicion, the search finds what its authors would have to change.
    let fixed = product.filter(|product| product.fixes_detector());
    let suspicions = settings.suspicions(product.filter(|_| fixed.is_none()));
    let current = suspicions.iter().position(|choice| *choice == settings).map_or(1, |index| index + 1);
    let home = tune.claim_directory()?;
    let mut search = IncidentSearch {
        tune,
        limits,
        home: &home.staging,
        progress,
        incident: shortened(series.clone())?,
        whole: with_crashes(series)?,
        suspicions,
        current,
        tested: BTreeMap::new(),
    };
    let mut found = search.run()?;
    let fixed = fixed.filter(|_| found.proposed_index != current);
    if let Some(product) = fixed {
        found.fixed = Some((product, search.more_gossip(product)?));
    }
    let own = product.filter(|_| fixed.is_none());
    let mut change = import::change(&before, &search.node(found.proposed_index)?, own);
    change.node = product.map_or("", |product| product.node);
    let text = found.text(limits, &change, home.path());
    let page = Tradeoff {
        leaves_out: before.product.map(Product::omissions),
        title: format!("Settings for {name}"),
        headline: format!(
            "{} {}",
            found.headline(&change),
            before_after(&found.current_results, &found.proposed, &change)
        ),
        lines: change.lines,
        applied: change.applied,
        per: Per::Incident,
        tried: search.tested_candidates(&found),
    };
    let keeps_limits = found.nearest.is_empty() && found.fixed.is_none();
    Ok(Recommendation { text, keeps_limits, page, home })
}

/// The search for the shortest suspicion that prevents the incident.
struct IncidentSearch<'a> {
    tune: &'a Tune<'a>,
    limits: Limits,
    home: &'a RunDirectory,
    progress: &'a mut dyn SweepProgress,
    /// The incident with the current settings, for the search and for the kept results.
    incident: Matrix,
    whole: Matrix,
    /// The settings to choose from, from the shortest suspicion to the longest one. They are numbered from 1.
    suspicions: Vec<Choice>,
    /// The number of the current settings.
    current: usize,
    /// The outcome for each number of tested settings.
    tested: BTreeMap<usize, IncidentOutcome>,
}

/// Times until all nodes know of a crash, in seconds.
struct ExpectedDetection {
    median: f64,
    slowest: f64,
}

/// Whether the scenario has a fault that happens once. Others go on all the time, such as pauses that recur.
pub(crate) fn is_incident(scenario: &Scenario) -> bool {
    let measure = scenario.phases.measure.min(HOUR);
    let goes_on = |fault: &Fault| fault.recurs() && fault.at.is_zero() && fault.settings.during >= measure;
    !scenario.faults.iter().all(goes_on)
}

/// The incident, followed by crashes if it has none. So each kept result also has the time of detection.
fn with_crashes(mut series: Matrix) -> Result<Matrix, Error> {
    let scenario = &mut series.cells[0].scenario;
    if scenario.faults.iter().all(|fault| fault.kind != FaultKind::Crash) {
        let crashes = (scenario.cluster.nodes / 100).max(1);
        let at = scenario.phases.measure;
        let over = CRASH_EVERY * crashes as u32;
        scenario.phases.measure += over;
        scenario.faults.push(Fault {
            at,
            kind: FaultKind::Crash,
            nodes: Victims::Count(crashes),
            apart_from: None,
            over,
            lasts: None,
            settings: FaultSettings::default(),
        });
    }
    scenario.update_plan()?;
    Ok(series)
}

/// The incident without the quiet time after its last fault. Runs go on until the last suspicion has ended.
fn shortened(mut series: Matrix) -> Result<Matrix, Error> {
    let scenario = &mut series.cells[0].scenario;
    let ends = scenario.faults.iter().map(|fault| fault.at + fault.over + fault.lasts.unwrap_or_default());
    let last = ends.max().unwrap_or_default() + Duration::from_secs(1);
    scenario.phases.measure = scenario.phases.measure.min(last);
    scenario.update_plan()?;
    Ok(series)
}

impl IncidentSearch<'_> {
    /// Finds the shortest suspicion that keeps the limits.
    fn run(&mut self) -> Result<IncidentAnswer, Error> {
        let current = self.current;
        let limits = self.limits;
        let current_results = self.measure_and_keep(current, NOW)?;
        let outcome = IncidentOutcome::from_results(&current_results);
        let has_few_deaths = outcome.deaths_per_run() <= limits.false_deaths;
        if has_few_deaths && outcome.slowest_detection <= limits.detection_seconds {
            let proposed = self.measure_and_keep(current, PROPOSED)?;
            return Ok(IncidentAnswer {
                proposed_index: current,
                current_results,
                proposed,
                nearest: Vec::new(),
                fixed: None,
            });
        }
        let low = if has_few_deaths { 0 } else { current };
        let slowest = self.slowest(&outcome, limits.detection_seconds);
        let found = self.find_shortest_suspicion(low, slowest)?;
        let mut proposed_index = found.unwrap_or(slowest);
        let mut proposed = self.measure_and_keep(proposed_index, PROPOSED)?;
        // The search may have been lucky with its few incidents. Lengthen the suspicion until the full set keeps the limit.
        while found.is_some()
            && self.tested[&proposed_index].deaths_per_run() > limits.false_deaths
            && proposed_index < slowest
        {
            proposed_index = slowest.min(proposed_index + (proposed_index / STEPS).max(1));
            proposed = self.measure_and_keep(proposed_index, PROPOSED)?;
        }
        let nearest = self.find_nearest_limits(&outcome, proposed_index)?;
        Ok(IncidentAnswer { proposed_index, current_results, proposed, nearest, fixed: None })
    }

    /// Says whether more gossip helps, if users of the product can ask for it. Otherwise, the text is empty.
    fn more_gossip(&self, product: &Product) -> Result<String, Error> {
        let current_node = self.node(self.current)?;
        let settings = current_node.read::<MemberlistSettings>();
        let mut builder = self.tune.builder.clone();
        let mut words = Vec::new();
        for (setting, value) in [
            ("gossip_nodes", SettingValue::Whole(settings.gossip_nodes as u64 * 2)),
            ("gossip_interval", SettingValue::Duration(settings.gossip_interval / 2)),
        ] {
            // Search from the end to prefer a command-line option, because the product lists those last.
            let Some(key) = product.keys.iter().rfind(|key| key.setting == setting) else { continue };
            builder.set(&format!("node.{setting}={}", import::shown(value)))?;
            words.push(format!("{}={}", key.path, import::shown(value)));
        }
        if words.is_empty() {
            return Ok(String::new());
        }
        let more = builder.into_matrix()?.cells.remove(0).scenario.node;
        let runs = INCIDENTS_MIN * 3;
        let current_deaths =
            IncidentOutcome::from_results(&self.measure(current_node, 3, runs, None)?).runs_with_deaths;
        let more = IncidentOutcome::from_results(&self.measure(more, 3, runs, None)?).runs_with_deaths;
        let words = words.join(" and ");
        Ok(if more < current_deaths {
            format!(
                " {words} help a little: live nodes are declared dead in {more} of {runs} cases instead of {current_deaths}."
            )
        } else {
            format!(" {words} do not help.")
        })
    }

    /// The limits that can be kept instead of the requested ones. Empty if these settings keep those.
    fn find_nearest_limits(&mut self, now: &IncidentOutcome, number: usize) -> Result<Vec<String>, Error> {
        let limits = self.limits;
        let reached = self.tested[&number].clone();
        let within = |seconds: f64| format!("--detect-within {}s", (seconds * LIMIT_MARGIN).ceil());
        let is_slow = reached.slowest_detection > limits.detection_seconds;
        if reached.deaths_per_run() <= limits.false_deaths {
            return Ok(if is_slow { vec![within(reached.slowest_detection)] } else { Vec::new() });
        }
        let mut nearest = Vec::new();
        let farthest = self.slowest(now, limits.detection_seconds * DETECTION_FACTOR_MAX);
        if let Some(slower) = self.find_shortest_suspicion(number, farthest)? {
            nearest.push(within(self.expected_detection(now, slower).slowest));
        }
        let deaths = reached.deaths.map_or(0.0, |deaths| deaths.high) * LIMIT_MARGIN;
        let mut fewer = format!("--false-deaths-per-incident {}", (deaths * 10.0).ceil() / 10.0);
        if is_slow {
            fewer = format!("{} {fewer}", within(reached.slowest_detection));
        }
        nearest.push(fewer);
        Ok(nearest)
    }

    /// The settings of a node.
    fn node(&self, number: usize) -> Result<ProtocolSettings, Error> {
        let mut builder = self.tune.builder.clone();
        if number != self.current {
            self.suspicions[number - 1].apply(&mut builder)?;
        }
        Ok(builder.into_matrix()?.cells.remove(0).scenario.node)
    }

    /// The longest suspicion with which all nodes are expected to know of a crash in this time.
    fn slowest(&self, now: &IncidentOutcome, detection: f64) -> usize {
        let is_fast = |number: &usize| self.expected_detection(now, *number).slowest <= detection;
        (1..=self.suspicions.len()).rev().find(is_fast).unwrap_or(1)
    }

    /// The time in which all nodes are expected to know of a crash.
    fn expected_detection(&self, now: &IncidentOutcome, number: usize) -> ExpectedDetection {
        let nodes = self.whole.cells[0].scenario.cluster.nodes;
        let new = self.suspicions[number - 1].suspicion_seconds(nodes);
        let old = self.suspicions[self.current - 1].suspicion_seconds(nodes);
        ExpectedDetection {
            median: (now.detection_seconds + new - old).max(0.0),
            slowest: (now.slowest_detection + new - old).max(0.0),
        }
    }

    /// The shortest suspicion above `low` and up to `high` that keeps the limit for false deaths. `None` if `high` breaks it.
    fn find_shortest_suspicion(&mut self, mut low: usize, mut high: usize) -> Result<Option<usize>, Error> {
        if high <= low || !self.test_false_deaths(high)? {
            return Ok(None);
        }
        while high - low > (high / STEPS).max(1) {
            let middle = usize::midpoint(low, high);
            if self.test_false_deaths(middle)? {
                high = middle;
            } else {
                low = middle;
            }
        }
        Ok(Some(high))
    }

    /// Whether these settings keep the limit for false deaths in half of the incidents. The kept results confirm the answer of the search
    /// with more.
    fn test_false_deaths(&mut self, number: usize) -> Result<bool, Error> {
        info!("testing {}", self.words(number));
        let incidents = self.incidents() / 2;
        let accepted = self.limits.false_deaths * incidents as f64;
        let mut results = Vec::new();
        let mut false_deaths = 0.0;
        // The kept results have the first seed. If a value has too many false deaths soon, the other incidents are left out.
        for seed in [1, 2] {
            results.extend(self.measure(self.node(number)?, seed, incidents / 2, None)?);
            let outcome = IncidentOutcome::from_results(&results);
            false_deaths = outcome.deaths_per_run() * outcome.runs as f64;
            self.tested.insert(number, outcome);
            if false_deaths > accepted {
                break;
            }
        }
        self.report_progress(number);
        Ok(false_deaths <= accepted)
    }

    /// The number of incidents of a kept result. They can show a false death in a hundred incidents, but not in a thousand.
    fn incidents(&self) -> u64 {
        ((2.0 / self.limits.false_deaths) as u64).clamp(INCIDENTS_MIN, INCIDENTS_MAX)
    }

    /// Measures the incidents of the report, and keeps their results.
    fn measure_and_keep(&mut self, number: usize, name: &str) -> Result<Vec<RunResult>, Error> {
        info!(incidents = self.incidents(), "measuring the result \"{name}\" with {}", self.words(number));
        let home = self.home.within(name)?;
        let results = self.measure(self.node(number)?, 0, self.incidents(), Some(&home))?;
        self.tested.insert(number, IncidentOutcome::from_results(&results));
        self.report_progress(number);
        Ok(results)
    }

    fn measure(
        &self,
        node: ProtocolSettings,
        seed: u64,
        incidents: u64,
        home: Option<&RunDirectory>,
    ) -> Result<Vec<RunResult>, Error> {
        let mut series = if home.is_some() { self.whole.clone() } else { self.incident.clone() };
        series.repetitions = incidents;
        let scenario = &mut series.cells[0].scenario;
        scenario.node = node;
        scenario.run.seed = scenario.run.seed.wrapping_add(seed) & i64::MAX as u64;
        scenario.update_plan()?;
        let mut plan = Plan::new(&series, self.tune.registry, |scenario| {
            rumormill_sim::simulated(scenario, self.tune.registry)
        })?;
        plan.commit = self.tune.commit;
        rumormill_sweep::results(&plan, home, &mut Quiet::new(self.progress.interruption()))
    }

    /// The tested values for the page.
    fn tested_candidates(&self, found: &IncidentAnswer) -> Vec<Candidate> {
        let now = IncidentOutcome::from_results(&found.current_results);
        let mut tried = Vec::new();
        for (&number, outcome) in &self.tested {
            let role = match number {
                _ if number == self.current => Some(Role::Now),
                _ if number == found.proposed_index => Some(Role::Proposed),
                _ => None,
            };
            let is_estimate = outcome.detection_seconds == 0.0;
            tried.push(Candidate {
                settings: self.words(number),
                detection_seconds: match is_estimate {
                    true => self.expected_detection(&now, number).median,
                    false => outcome.detection_seconds,
                },
                wire_bytes_per_second: outcome.quiet.or(now.quiet).map_or(0.0, |quiet| quiet.mean),
                false_deaths: outcome.deaths_per_run(),
                is_estimate,
                role,
            });
        }
        tried
    }

    /// The settings that differ from the current ones, as text.
    fn words(&self, number: usize) -> String {
        self.suspicions[number - 1].words(self.suspicions[self.current - 1])
    }

    /// Shows the outcome of tested settings.
    fn report_progress(&mut self, number: usize) {
        let outcome = &self.tested[&number];
        let text = format!(
            "{}: {} false deaths per incident, in {} incidents",
            self.words(number),
            deaths(outcome.deaths_per_run()),
            outcome.runs,
        );
        self.progress.say(&text);
    }
}
