use std::{sync::Arc, time::Instant};

use rumormill_harness::{Error, Experiment, Interrupted, Registry, SpecialNodes};
use rumormill_metrics::statistics::fisher;
use rumormill_protocol::ProtocolTraits;
use rumormill_scenario::ScenarioBuilder;
use rumormill_sim::simulate_all;
use tracing::{debug, info};

use crate::{Invariant, attempt::Attempt, words};

/// The number of seeds behind each statement.
pub(crate) const SEEDS: u64 = 20;

/// If at least one of this number of runs breaks an invariant without any fault, the search reports that, and does not test the invariant
/// any more.
const BASELINE_FAILURE_DIVISOR: u64 = 4;

/// If so few runs would break an invariant as often by chance, the attempt is the cause.
const SIGNIFICANCE_LEVEL: f64 = 0.05;

/// With a larger probability, more runs are unlikely to show that the attempt is the cause.
const HOPELESS_P_VALUE: f64 = 0.3;

/// The first repetition that the search does not use.
pub(crate) const NEW_SEEDS: u64 = 1_000;

/// Runs attempts with many seeds, and counts the runs that break each invariant.
pub(crate) struct Laboratory<'a> {
    pub(crate) registry: &'a Registry,
    /// The conditions without faults.
    pub(crate) base: &'a ScenarioBuilder,
    /// The properties of the protocol.
    pub(crate) traits: ProtocolTraits,
    pub(crate) special: Vec<SpecialNodes>,
    pub(crate) invariants: Vec<Invariant>,
    /// Whether the user wants to end the search.
    pub(crate) interrupted: Interrupted,
    pub(crate) stage: SearchStage,
    pub(crate) tested: Vec<TestedFault>,
}

/// A part of the search. The runs that choose an attempt would break invariants too often, so others must show how often it does.
#[derive(Clone, Copy)]
pub(crate) struct SearchStage {
    /// The first repetition that counts.
    pub(crate) first: u64,
    /// When no more runs may begin.
    pub(crate) deadline: Instant,
}

/// An attempt with its finished runs.
pub(crate) struct TestedFault {
    pub(crate) attempt: Attempt,
    /// `None` if the protocol or the cluster does not allow these faults.
    experiment: Option<Experiment>,
    pub(crate) runs: Vec<TestedRun>,
}

/// A finished run of an attempt.
pub(crate) struct TestedRun {
    repetition: u64,
    /// For each invariant, whether the run broke it.
    pub(crate) broken: Vec<bool>,
}

/// How often runs broke an invariant.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BreakRate {
    /// The number of runs that broke it.
    pub(crate) hits: u64,
    /// The number of all runs.
    pub(crate) runs: u64,
}

impl BreakRate {
    pub(crate) const fn add(&mut self, other: Self) {
        self.hits += other.hits;
        self.runs += other.runs;
    }

    /// The probability that chance explains the difference between two rates (Fisher's exact test).
    pub(crate) fn fisher(self, other: Self) -> f64 {
        fisher((self.hits, self.runs), (other.hits, other.runs))
    }
}

/// Counts runs. Each item says whether its run broke the invariant.
impl FromIterator<bool> for BreakRate {
    fn from_iter<I: IntoIterator<Item = bool>>(runs: I) -> Self {
        let mut rate = Self::default();
        for is_broken in runs {
            rate.add(Self { hits: u64::from(is_broken), runs: 1 });
        }
        rate
    }
}

impl Laboratory<'_> {
    /// Whether no more runs may begin.
    pub(crate) fn is_over(&self) -> bool {
        interrupt_at(self.stage.deadline, &self.interrupted)()
    }

    /// Tests each attempt with this number of seeds. After an interruption, some have fewer.
    ///
    /// # Errors
    /// If a simulation fails.
    pub(crate) fn test(&mut self, attempts: &[Attempt], seeds: u64) -> Result<(), Error> {
        let mut places = Vec::new();
        let mut variants = Vec::new();
        for attempt in attempts {
            let place = self.get_or_insert_index(attempt);
            let tested = &self.tested[place];
            let Some(experiment) = &tested.experiment else { continue };
            let done = tested.runs.iter().filter(|run| run.repetition >= self.stage.first).count();
            for number in done as u64..seeds {
                places.push((place, self.stage.first + number));
                variants.extend(experiment.repetition(self.stage.first + number)?.variants);
            }
        }
        let interrupted = interrupt_at(self.stage.deadline, &self.interrupted);
        simulate_all(&variants, &interrupted, |number, run| {
            let (place, repetition) = places[number];
            let written = self.tested[place].attempt.written(&self.traits);
            let broken =
                self.invariants.iter().map(|invariant| invariant.is_broken(&run.variant, written)).collect();
            let runs = &mut self.tested[place].runs;
            runs.push(TestedRun { repetition, broken });
            runs.sort_unstable_by_key(|run| run.repetition);
        })?;
        places.dedup_by_key(|(place, _)| *place);
        for (place, _) in places {
            self.log(&self.tested[place].attempt);
        }
        Ok(())
    }

    /// Logs the runs of an attempt so far.
    fn log(&self, attempt: &Attempt) {
        info!(nodes = attempt.nodes, runs = self.hits(attempt, 0).runs, broken = ?self.describe_violations(attempt), "tested: {}", words::describe_faults(attempt, &self.special));
        debug!(?attempt.checks, ?attempt.age, "further events of these runs");
    }

    /// The consequence of each invariant that an attempt broke, with the number of such runs.
    fn describe_violations(&self, attempt: &Attempt) -> Vec<String> {
        let mut broken = Vec::new();
        for (number, invariant) in self.invariants.iter().enumerate() {
            let hits = self.hits(attempt, number).hits;
            if hits > 0 {
                broken.push(format!("{}: {hits}", invariant.describe_violation(attempt)));
            }
        }
        broken
    }

    /// The index of an attempt in `tested`. Adds the attempt if it is new.
    fn get_or_insert_index(&mut self, attempt: &Attempt) -> usize {
        if let Some(place) = self.tested.iter().position(|tested| tested.attempt == *attempt) {
            return place;
        }
        let scenario = attempt.scenario(self.base, &self.traits).ok().filter(|_| attempt.leaves_a_cluster());
        let experiment = scenario.and_then(|scenario| rumormill_sim::simulated(scenario, self.registry).ok());
        self.tested.push(TestedFault { attempt: attempt.clone(), experiment, runs: Vec::new() });
        self.tested.len() - 1
    }

    /// How often the runs of an attempt broke an invariant.
    pub(crate) fn hits(&self, attempt: &Attempt, invariant: usize) -> BreakRate {
        self.hits_in_first(attempt, invariant, u64::MAX)
    }

    /// Like [`hits`](Self::hits), for the first [`SEEDS`] runs. So statements about different faults are based on the same seeds.
    pub(crate) fn first_hits(&self, attempt: &Attempt, invariant: usize) -> BreakRate {
        self.hits_in_first(attempt, invariant, SEEDS)
    }

    fn hits_in_first(&self, attempt: &Attempt, invariant: usize, most: u64) -> BreakRate {
        let tested = self.tested.iter().find(|tested| tested.attempt == *attempt);
        let runs =
            tested.into_iter().flat_map(|tested| tested.runs_from(self.stage.first)).take(most as usize);
        runs.map(|run| run.broken[invariant]).collect()
    }

    /// The first repetition that broke an invariant.
    pub(crate) fn example(&self, attempt: &Attempt, invariant: usize) -> Option<u64> {
        let tested = self.tested.iter().find(|tested| tested.attempt == *attempt)?;
        tested.runs_from(self.stage.first).iter().find(|run| run.broken[invariant]).map(|run| run.repetition)
    }

    /// Whether an attempt breaks an invariant in significantly more runs than its baseline does.
    pub(crate) fn breaks(&self, attempt: &Attempt, invariant: usize) -> bool {
        self.chance(attempt, invariant) < SIGNIFICANCE_LEVEL
    }

    /// The probability that chance alone explains why an attempt breaks an invariant more often than its baseline.
    fn chance(&self, attempt: &Attempt, invariant: usize) -> f64 {
        let rate = self.hits(attempt, invariant);
        let Some(baseline) = attempt.baseline() else {
            return if rate.runs >= SEEDS && rate.hits * BASELINE_FAILURE_DIVISOR >= rate.runs {
                0.0
            } else {
                1.0
            };
        };
        let baseline_hits = self.hits(&baseline, invariant);
        if rate.hits * baseline_hits.runs > baseline_hits.hits * rate.runs {
            rate.fisher(baseline_hits)
        } else {
            1.0
        }
    }

    /// Tests an attempt until it is clear whether it breaks an invariant. Most attempts that break nothing end after a few runs.
    pub(crate) fn confirm(&mut self, attempt: &Attempt, invariant: usize) -> Result<bool, Error> {
        let both: Vec<_> = attempt.baseline().into_iter().chain([attempt.clone()]).collect();
        for seeds in [SEEDS / 4, SEEDS, 3 * SEEDS] {
            self.test(&both, seeds)?;
            let BreakRate { hits, runs } = self.hits(attempt, invariant);
            let chance = self.chance(attempt, invariant);
            if runs < seeds
                || hits == 0
                || chance < SIGNIFICANCE_LEVEL
                || seeds >= SEEDS && chance > HOPELESS_P_VALUE
            {
                break;
            }
        }
        Ok(self.breaks(attempt, invariant))
    }

    /// Runs an attempt with new seeds, and returns whether it still breaks the invariant.
    pub(crate) fn test_with_new_seeds(&mut self, attempt: &Attempt, invariant: usize) -> Result<bool, Error> {
        let both: Vec<_> = [attempt.clone()].into_iter().chain(attempt.baseline()).collect();
        self.test(&both, SEEDS)?;
        // If the time budget ran out before all seeds were tested, accept the attempt without confirmation.
        let breaks =
            self.confirm(attempt, invariant)? || self.is_over() && self.hits(attempt, invariant).runs < SEEDS;
        Ok(breaks && self.first_hits(attempt, invariant).hits > 0)
    }
}

impl TestedFault {
    /// The runs from this repetition on. If the time was too short for them, all runs.
    fn runs_from(&self, first: u64) -> &[TestedRun] {
        let old = self.runs.iter().take_while(|run| run.repetition < first).count();
        if old == self.runs.len() { &self.runs } else { &self.runs[old..] }
    }
}

/// An interruption by the user, or by the end of the time.
pub(crate) fn interrupt_at(deadline: Instant, interrupted: &Interrupted) -> Interrupted {
    let interrupted = Arc::clone(interrupted);
    Arc::new(move || interrupted() || Instant::now() > deadline)
}
