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

use crate::{Invariant, case::TestCase, describe, evidence::ViolationRate};

/// Each attempt has this number of repetitions for each purpose.
const REPETITIONS_PER_PURPOSE: u64 = 1_000;

/// Runs attempts, and counts the runs that break each invariant.
pub(crate) struct TrialRunner<'a> {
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
    pub(crate) tested: Vec<TestedCase>,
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
    /// The position of the attempt in [`TrialRunner::tested`].
    pub(crate) case_index: usize,
    pub(crate) seeds: Seeds,
    number: u64,
}

impl RunId {
    /// The repetition of the scenario, which selects the seed. All attempts share the seeds for rates. Other runs
    /// have separate seeds, to cover more cases.
    pub(crate) const fn repetition(self) -> u64 {
        let block = match self.seeds {
            Seeds::Rate => 0,
            Seeds::Search => 2 * self.case_index as u64 + 1,
            Seeds::Check => 2 * self.case_index as u64 + 2,
        };
        block * REPETITIONS_PER_PURPOSE + self.number
    }
}

/// An attempt with its finished runs.
pub(crate) struct TestedCase {
    pub(crate) case: TestCase,
    /// `None` if the protocol or the cluster does not allow these faults.
    experiment: Option<Experiment>,
    pub(crate) runs: BTreeMap<RunId, TestedRun>,
}

/// A finished run of an attempt.
pub(crate) struct TestedRun {
    /// For each invariant, whether the run broke it.
    pub(crate) violated: Vec<bool>,
    /// The longest time for which a live node was considered dead, in microseconds.
    pub(crate) false_positive_us: u64,
    /// Why the library could not finish the run.
    pub(crate) failure: Option<DriverFailure>,
}

impl TrialRunner<'_> {
    /// Runs each attempt until it has this number of runs with these seeds.
    pub(crate) fn test(&mut self, cases: &[TestCase], seeds: Seeds, count: u64) -> Result<(), Halt> {
        let mut wanted = Vec::new();
        for case in cases {
            let case_index = self.get_or_insert_index(case);
            if self.tested[case_index].experiment.is_some() {
                wanted.extend((0..count).map(|number| RunId { case_index, seeds, number }));
            }
        }
        wanted.sort_unstable();
        wanted.dedup();
        wanted.retain(|id| !self.has_run(*id));
        let mut attempt_indexes: Vec<_> = wanted.iter().map(|id| id.case_index).collect();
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
        for case_index in attempt_indexes {
            self.log(&self.tested[case_index].case, seeds);
        }
        Ok(())
    }

    /// Simulates runs until one of them hangs, or the time is over.
    fn simulate(&mut self, ids: &[RunId]) -> Result<(), Halt> {
        let mut variants = Vec::new();
        for id in ids {
            let experiment =
                self.tested[id.case_index].experiment.as_ref().expect("only possible attempts have runs");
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
                let written = self.tested[id.case_index].case.written(&self.traits);
                let violated =
                    self.invariants.iter().map(|invariant| invariant.is_violated(&variant, written));
                let false_positive_us =
                    variant.detection.false_positive_details.map_or(0, |deaths| deaths.longest_us);
                let run = TestedRun { violated: violated.collect(), false_positive_us, failure: None };
                self.tested[id.case_index].runs.insert(id, run);
                return Ok(());
            }
            Err(Error::Interrupted) => return Ok(()),
            Err(Error::Library(failure)) if is_finding(&failure) => failure,
            Err(error) => return Err(error.into()),
        };
        let mut repeats = false;
        if failure.kind == DriverFailureKind::Hang {
            let Some(earlier) = self.hangs.insert(id, failure.at) else { return Ok(()) };
            repeats = earlier == failure.at;
        }
        let violated =
            self.invariants.iter().map(|invariant| matches!(invariant, Invariant::Library)).collect();
        self.tested[id.case_index]
            .runs
            .insert(id, TestedRun { violated, false_positive_us: 0, failure: Some(failure) });
        if repeats { Err(Halt::Hang(id)) } else { Ok(()) }
    }

    fn has_run(&self, id: RunId) -> bool {
        self.tested[id.case_index].runs.contains_key(&id)
    }

    /// Logs the runs of an attempt so far.
    fn log(&self, case: &TestCase, seeds: Seeds) {
        let mut violated = Vec::new();
        for (number, invariant) in self.invariants.iter().enumerate() {
            let hits = self.hits(case, number, seeds).hits;
            if hits > 0 {
                violated.push(format!("{}: {hits}", invariant.describe_violation(case)));
            }
        }
        let runs = self.runs(case, seeds).count();
        info!(
            nodes = case.nodes,
            runs,
            ?seeds,
            ?violated,
            "tested: {}",
            describe::describe_faults(case, &self.special)
        );
        debug!(?case.checks, ?case.age, "further events of these runs");
    }

    /// The index of an attempt in `tested`. Adds the attempt if it is new.
    fn get_or_insert_index(&mut self, case: &TestCase) -> usize {
        if let Some(case_index) = self.tested.iter().position(|tested| tested.case == *case) {
            return case_index;
        }
        let experiment = match case.scenario(self.base, &self.traits) {
            Ok(scenario) if case.leaves_a_cluster() => rumormill_sim::simulated(scenario, self.registry).ok(),
            _ => None,
        };
        self.tested.push(TestedCase { case: case.clone(), experiment, runs: BTreeMap::new() });
        self.tested.len() - 1
    }

    /// The finished runs of an attempt with these seeds.
    pub(crate) fn runs(&self, case: &TestCase, seeds: Seeds) -> impl Iterator<Item = (RunId, &TestedRun)> {
        let tested = self.tested.iter().find(|tested| tested.case == *case);
        let runs = tested.into_iter().flat_map(|tested| &tested.runs);
        runs.filter(move |(id, _)| id.seeds == seeds).map(|(id, run)| (*id, run))
    }

    /// How often the runs of an attempt with these seeds broke an invariant.
    pub(crate) fn hits(&self, case: &TestCase, invariant: usize, seeds: Seeds) -> ViolationRate {
        self.runs(case, seeds).map(|(_, run)| run.violated[invariant]).collect()
    }

    /// The number of runs that an attempt lacks for its screening. An attempt that is known to be impossible lacks none.
    pub(crate) fn missing_runs(&self, case: &TestCase, wanted: u64) -> u64 {
        let is_impossible =
            self.tested.iter().any(|tested| tested.case == *case && tested.experiment.is_none());
        if is_impossible { 0 } else { wanted.saturating_sub(self.runs(case, Seeds::Search).count() as u64) }
    }
}

/// Whether the failure of a library counts as a find. It does not if the library fails to start, or violates the line
/// protocol.
pub(crate) fn is_finding(failure: &DriverFailure) -> bool {
    failure.kind != DriverFailureKind::Unusable && failure.at > Time::ZERO
}
