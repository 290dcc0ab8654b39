//! Runs attempts with many seeds, and keeps what each run broke.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use rumormill_harness::{Error, Experiment, Interrupted, MeasuredVariant, Registry, SpecialNodes};
use rumormill_protocol::{DriverFailure, DriverFailureKind, ProtocolTraits, Time};
use rumormill_scenario::ScenarioBuilder;
use rumormill_sim::simulate_each;
use tracing::{debug, info};

use crate::{Invariant, attempt::Attempt, evidence::BreakRate, words};

/// Each attempt has this number of repetitions for each purpose.
const REPETITIONS_PER_PURPOSE: u64 = 1_000;

/// Runs attempts, and counts the runs that break each invariant.
pub(crate) struct Laboratory<'a> {
    pub(crate) registry: &'a Registry,
    /// The conditions without faults.
    pub(crate) base: &'a ScenarioBuilder,
    /// The properties of the protocol.
    pub(crate) traits: ProtocolTraits,
    pub(crate) special: Vec<SpecialNodes>,
    /// The most important invariant comes first.
    pub(crate) invariants: Vec<Invariant>,
    /// Whether the budget has ended, or the user wants to end the search.
    pub(crate) is_over: Interrupted,
    pub(crate) tested: Vec<TestedAttempt>,
    /// Runs that have hung once, with the virtual time. A busy machine can be the reason, so they run again.
    pub(crate) hangs: BTreeMap<RunId, Time>,
}

/// Why a search cannot go on. It decides nothing with a part of the runs, so the clock cannot change its answer.
#[derive(Debug)]
pub(crate) enum Halt {
    /// The budget has ended, or the user has interrupted the search.
    Early,
    /// A run has hung twice at the same virtual time. Each further hang would cost minutes.
    Hang(RunId),
    Failed(Error),
}

impl From<Error> for Halt {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

/// The purpose of runs. Each purpose has separate seeds, because the runs that selected an attempt overestimate its
/// rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Seeds {
    /// Runs that select attempts.
    Search,
    /// Runs that confirm a selected attempt.
    Check,
    /// Runs that only measure the rate of a find.
    Rate,
}

impl Seeds {
    /// All purposes. The seeds that decide least come first.
    pub(crate) const ALL: [Self; 3] = [Self::Rate, Self::Check, Self::Search];
}

/// One run of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RunId {
    /// The position of the attempt in [`Laboratory::tested`].
    pub(crate) attempt_index: usize,
    pub(crate) seeds: Seeds,
    number: u64,
}

impl RunId {
    /// The repetition of the scenario, which selects the seed. All attempts share the seeds for rates. Other runs
    /// have separate seeds, to cover more cases.
    pub(crate) const fn repetition(self) -> u64 {
        let block = match self.seeds {
            Seeds::Rate => 0,
            Seeds::Search => 2 * self.attempt_index as u64 + 1,
            Seeds::Check => 2 * self.attempt_index as u64 + 2,
        };
        block * REPETITIONS_PER_PURPOSE + self.number
    }
}

/// An attempt with its finished runs.
pub(crate) struct TestedAttempt {
    pub(crate) attempt: Attempt,
    /// `None` if the protocol or the cluster does not allow these faults.
    experiment: Option<Experiment>,
    pub(crate) runs: BTreeMap<RunId, TestedRun>,
}

/// A finished run of an attempt.
pub(crate) struct TestedRun {
    /// For each invariant, whether the run broke it.
    pub(crate) broken: Vec<bool>,
    /// The longest time for which a live node was considered dead, in microseconds.
    pub(crate) false_positive_us: u64,
    /// Why the library could not finish the run.
    pub(crate) failure: Option<DriverFailure>,
}

impl Laboratory<'_> {
    /// Runs each attempt until it has this number of runs with these seeds.
    pub(crate) fn test(&mut self, attempts: &[Attempt], seeds: Seeds, count: u64) -> Result<(), Halt> {
        let mut wanted = Vec::new();
        for attempt in attempts {
            let attempt_index = self.get_or_insert_index(attempt);
            if self.tested[attempt_index].experiment.is_some() {
                wanted.extend((0..count).map(|number| RunId { attempt_index, seeds, number }));
            }
        }
        wanted.sort_unstable();
        wanted.dedup();
        wanted.retain(|id| !self.has_run(*id));
        let mut attempt_indexes: Vec<_> = wanted.iter().map(|id| id.attempt_index).collect();
        attempt_indexes.dedup();
        while !wanted.is_empty() {
            if (self.is_over)() {
                return Err(Halt::Early);
            }
            match wanted.iter().find(|id| self.hangs.contains_key(id)) {
                Some(&hung) => self.simulate(&[hung])?,
                None => self.simulate(&wanted)?,
            }
            wanted.retain(|id| !self.has_run(*id));
        }
        for attempt_index in attempt_indexes {
            self.log(&self.tested[attempt_index].attempt, seeds);
        }
        Ok(())
    }

    /// Simulates runs until one of them hangs, or the time is over.
    fn simulate(&mut self, ids: &[RunId]) -> Result<(), Halt> {
        let mut variants = Vec::new();
        for id in ids {
            let experiment =
                self.tested[id.attempt_index].experiment.as_ref().expect("only possible attempts have runs");
            variants.extend(experiment.repetition(id.repetition())?.variants);
        }
        let has_hung = Arc::new(AtomicBool::new(false));
        let interrupted: Interrupted = {
            let has_hung = Arc::clone(&has_hung);
            let is_over = Arc::clone(&self.is_over);
            Arc::new(move || has_hung.load(Ordering::Relaxed) || is_over())
        };
        let mut outcome = Ok(());
        simulate_each(&variants, &interrupted, |number, run| {
            if matches!(&run, Err(Error::Library(failure)) if failure.kind == DriverFailureKind::Hang) {
                has_hung.store(true, Ordering::Relaxed);
            }
            if let Err(halt) = self.record(ids[number], run) {
                outcome = Err(halt);
            }
        });
        outcome
    }

    fn record(&mut self, id: RunId, run: Result<MeasuredVariant, Error>) -> Result<(), Halt> {
        let failure = match run {
            Ok(MeasuredVariant { variant, .. }) => {
                let written = self.tested[id.attempt_index].attempt.written(&self.traits);
                let broken = self.invariants.iter().map(|invariant| invariant.is_broken(&variant, written));
                let false_positive_us =
                    variant.detection.deaths_in_reach.map_or(0, |deaths| deaths.longest_us);
                let run = TestedRun { broken: broken.collect(), false_positive_us, failure: None };
                self.tested[id.attempt_index].runs.insert(id, run);
                return Ok(());
            }
            Err(Error::Interrupted) => return Ok(()),
            Err(Error::Library(failure)) if is_find(&failure) => failure,
            Err(error) => return Err(error.into()),
        };
        let mut repeats = false;
        if failure.kind == DriverFailureKind::Hang {
            let Some(earlier) = self.hangs.insert(id, failure.at) else { return Ok(()) };
            repeats = earlier == failure.at;
        }
        let broken =
            self.invariants.iter().map(|invariant| matches!(invariant, Invariant::Library)).collect();
        self.tested[id.attempt_index]
            .runs
            .insert(id, TestedRun { broken, false_positive_us: 0, failure: Some(failure) });
        if repeats { Err(Halt::Hang(id)) } else { Ok(()) }
    }

    fn has_run(&self, id: RunId) -> bool {
        self.tested[id.attempt_index].runs.contains_key(&id)
    }

    /// Logs the runs of an attempt so far.
    fn log(&self, attempt: &Attempt, seeds: Seeds) {
        let mut broken = Vec::new();
        for (number, invariant) in self.invariants.iter().enumerate() {
            let hits = self.hits(attempt, number, seeds).hits;
            if hits > 0 {
                broken.push(format!("{}: {hits}", invariant.describe_violation(attempt)));
            }
        }
        let runs = self.runs(attempt, seeds).count();
        info!(
            nodes = attempt.nodes,
            runs,
            ?seeds,
            ?broken,
            "tested: {}",
            words::describe_faults(attempt, &self.special)
        );
        debug!(?attempt.checks, ?attempt.age, "further events of these runs");
    }

    /// The index of an attempt in `tested`. Adds the attempt if it is new.
    fn get_or_insert_index(&mut self, attempt: &Attempt) -> usize {
        if let Some(attempt_index) = self.tested.iter().position(|tested| tested.attempt == *attempt) {
            return attempt_index;
        }
        let experiment = match attempt.scenario(self.base, &self.traits) {
            Ok(scenario) if attempt.leaves_a_cluster() => {
                rumormill_sim::simulated(scenario, self.registry).ok()
            }
            _ => None,
        };
        self.tested.push(TestedAttempt { attempt: attempt.clone(), experiment, runs: BTreeMap::new() });
        self.tested.len() - 1
    }

    /// The finished runs of an attempt with these seeds.
    pub(crate) fn runs(&self, attempt: &Attempt, seeds: Seeds) -> impl Iterator<Item = (RunId, &TestedRun)> {
        let tested = self.tested.iter().find(|tested| tested.attempt == *attempt);
        let runs = tested.into_iter().flat_map(|tested| &tested.runs);
        runs.filter(move |(id, _)| id.seeds == seeds).map(|(id, run)| (*id, run))
    }

    /// How often the runs of an attempt with these seeds broke an invariant.
    pub(crate) fn hits(&self, attempt: &Attempt, invariant: usize, seeds: Seeds) -> BreakRate {
        self.runs(attempt, seeds).map(|(_, run)| run.broken[invariant]).collect()
    }

    /// The number of runs that an attempt lacks for its screening. An attempt that is known to be impossible lacks none.
    pub(crate) fn lacking_runs(&self, attempt: &Attempt, wanted: u64) -> u64 {
        let is_impossible =
            self.tested.iter().any(|tested| tested.attempt == *attempt && tested.experiment.is_none());
        if is_impossible {
            0
        } else {
            wanted.saturating_sub(self.runs(attempt, Seeds::Search).count() as u64)
        }
    }
}

/// Whether the failure of a library counts as a find. It does not if the library fails to start, or violates the line
/// protocol.
pub(crate) fn is_find(failure: &DriverFailure) -> bool {
    failure.kind != DriverFailureKind::Unusable && failure.at > Time::ZERO
}
