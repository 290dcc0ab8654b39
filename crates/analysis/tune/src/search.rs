//! The search: formulas choose settings, and simulated runs confirm them.

use rumormill_harness::Error;
use rumormill_protocol::units;

use crate::{
    choice::Choice,
    formula::{Expected, Formula},
    options::Limits,
    trial::{Effort, TrialResult, TrialRunner},
};

/// The largest number of tests. Most searches need three.
const TESTS: usize = 7;

/// Additional cost of each changed setting, as a share of the bytes. So a change must save more than this.
const COST_OF_CHANGE: f64 = 0.03;

/// In worse conditions, a recommendation may have this many times as many false deaths as the current settings. Less is chance.
const MORE_DEATHS_ACCEPTED: f64 = 2.0;

pub(crate) struct SteadySearch<'a> {
    pub(crate) runner: TrialRunner<'a>,
    pub(crate) formula: Formula,
    pub(crate) limits: Limits,
    pub(crate) current: Choice,
    /// The other settings that users of the product can choose.
    pub(crate) alternatives: Vec<Choice>,
    pub(crate) nodes: usize,
    /// Whether nodes stop or packets are lost.
    pub(crate) has_stress: bool,
}

/// The best settings.
pub(crate) struct BestChoice {
    pub(crate) choice: Choice,
    /// If they do not keep the limits, no others do. These are the nearest.
    pub(crate) keeps_limits: bool,
    /// The metrics if stops last twice as long and twice as many packets are lost.
    pub(crate) harder: Option<TrialResult>,
    /// If they break the limits then: the metrics of the current settings in the same conditions.
    pub(crate) harder_now: Option<TrialResult>,
    /// If they break the limits then: settings that kept them in a simulation.
    pub(crate) safer: Option<Choice>,
}

/// The rank of settings. Scores are compared field by field, and the lowest one is the best.
#[derive(PartialEq, PartialOrd)]
struct Score {
    /// The excess over the limits.
    excess: f64,
    /// Whether the settings are weaker than the current ones.
    is_weaker: bool,
    /// Bytes per node and second, with a surcharge for each change.
    cost: f64,
}

impl SteadySearch<'_> {
    /// Finds the best settings.
    pub(crate) fn run(&mut self) -> Result<BestChoice, Error> {
        // Large clusters have fewer crashes and hours, because each takes longer to simulate.
        let nodes = self.nodes as f64;
        let few = Effort { crashes: (160_000 / self.nodes).clamp(1, 180), hours: (200.0 / nodes).min(1.0) };
        let proof_hours = 6.0 / self.limits.false_deaths.max(0.1);
        let many =
            Effort { crashes: (200_000 / self.nodes).clamp(1, 420), hours: (700.0 / nodes).min(proof_hours) };
        let measured = self.runner.test(self.current, 1, few)?;
        self.formula.correct(self.current, measured);
        self.report_progress("now", self.current);
        let mut found = BestChoice {
            choice: self.current,
            keeps_limits: true,
            harder: None,
            harder_now: None,
            safer: None,
        };
        for _ in 0..TESTS {
            found.choice = self.best(false);
            let before = self.formula.measured_result(found.choice).cloned();
            let mut effort = match &before {
                None => few,
                Some(measured) if measured.detections.count() < (few.crashes + many.crashes) as u64 => many,
                Some(_) => break,
            };
            // Simulate fewer hours for a short probe interval, because more probes take longer to simulate.
            effort.hours *= found.choice.probe_interval.as_secs_f64().min(1.0);
            let mut measured = self.runner.test(found.choice, 1, effort)?;
            if let Some(before) = &before {
                measured.add(before);
            }
            self.formula.correct(found.choice, measured);
            self.report_progress("best so far", self.best(true));
        }
        found.choice = self.best(true);
        if self.excess(found.choice) > 0.0 {
            found.keeps_limits = false;
            return Ok(found);
        }
        if !self.has_stress {
            return Ok(found);
        }
        let harder = found.harder.insert(self.runner.test(found.choice, 2, few)?);
        if self.keeps_limits(harder) {
            return Ok(found);
        }
        if found.choice != self.current {
            found.harder_now = Some(self.runner.test(self.current, 2, few)?);
        }
        if let Some(safer) = self.safest().filter(|safer| *safer != found.choice) {
            let harder = self.runner.test(safer, 2, few)?;
            found.safer = Some(safer).filter(|_| self.keeps_limits(&harder));
        }
        Ok(found)
    }

    /// The cheapest settings that are expected to keep the limits. If there are none, the nearest.
    fn best(&self, are_simulated: bool) -> Choice {
        let mut best = self.current;
        for &choice in &self.alternatives {
            let is_candidate = !are_simulated || self.formula.measured_result(choice).is_some();
            if is_candidate && self.score(choice) < self.score(best) {
                best = choice;
            }
        }
        best
    }

    /// The cheapest settings that keep both limits, and the one for false deaths even if conditions are twice as bad.
    fn safest(&self) -> Option<Choice> {
        let mut best: Option<Choice> = None;
        for &choice in &self.alternatives {
            let is_safe = self.excess(choice) == 0.0 && self.is_safe(choice);
            if is_safe && best.is_none_or(|best| self.score(choice) < self.score(best)) {
                best = Some(choice);
            }
        }
        best
    }

    /// Whether simulated metrics keep both limits.
    pub(crate) fn keeps_limits(&self, measured: &TrialResult) -> bool {
        self.limits.are_kept(measured.detection(0.99), measured.certain_deaths_per_hour())
    }

    /// Whether these settings are expected to keep the limit for false deaths if conditions are twice as bad.
    fn is_safe(&self, choice: Choice) -> bool {
        self.formula.false_deaths(choice, 2.0) <= self.limits.false_deaths
    }

    /// Whether these settings break earlier than the current ones if conditions get worse.
    pub(crate) fn is_weaker(&self, choice: Choice) -> bool {
        let accepted = self.formula.false_deaths(self.current, 2.0) * MORE_DEATHS_ACCEPTED;
        !self.is_safe(choice) && self.formula.false_deaths(choice, 2.0) > accepted
    }

    fn score(&self, choice: Choice) -> Score {
        let cost = 1.0 + COST_OF_CHANGE * choice.changes(self.current).len() as f64;
        Score {
            excess: self.excess(choice),
            is_weaker: self.is_weaker(choice),
            cost: self.formula.expect(choice).wire * cost,
        }
    }

    /// The logarithm of the factor by which these settings exceed the limits. 0 if they keep them.
    fn excess(&self, choice: Choice) -> f64 {
        let Expected { detection_max, false_deaths, .. } = self.formula.expect(choice);
        // Add a safety margin: there can be twice as many false deaths as the formula expects.
        let mut deaths = false_deaths * 2.0;
        if let Some(measured) = self.formula.measured_result(choice) {
            deaths = deaths.max(measured.certain_deaths_per_hour());
        }
        let Limits { detection_seconds: detection_limit, false_deaths: deaths_limit } = self.limits;
        // Raise a limit of 0, because no simulation can show that false deaths never happen.
        let deaths_limit = deaths_limit.max(0.1);
        (detection_max / detection_limit).max(1.0).ln() + (deaths / deaths_limit).max(1.0).ln()
    }

    /// Shows the metrics of settings, and the limits that they break.
    fn report_progress(&mut self, what: &str, choice: Choice) {
        let Some(measured) = self.formula.measured_result(choice) else { return };
        let detection = measured.detection(0.99);
        let hours = measured.hours();
        let mut text = format!(
            "{what}, {}: {} per node, all nodes know of a dead node after {} (p99), {} false deaths in {} h",
            choice.words(self.current),
            units::bytes_per_second(measured.wire()),
            units::seconds(detection),
            measured.false_deaths,
            units::significant(hours),
        );
        if detection > self.limits.detection_seconds {
            text += &format!("; breaks --detect-within {}", units::seconds(self.limits.detection_seconds));
        }
        if measured.certain_deaths_per_hour() > self.limits.false_deaths {
            text += &format!("; breaks --false-deaths-per-hour {}", self.limits.false_deaths);
        }
        self.runner.progress.say(&text);
    }
}
