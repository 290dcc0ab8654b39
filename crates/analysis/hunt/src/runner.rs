//! Runs test cases with many seeds and records the violations in each run.
//!
//! "The library" is a third-party gossip implementation under test, which runs in a child process.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use rumormill_coordinator::{Interrupted, Registry, SpecialNodes, Variant};
use rumormill_protocol::{Error, ErrorKind, RuntimeFailure, RuntimeFailureKind, Subject, Time};
use rumormill_results::{Run, code};
use rumormill_scenario::ScenarioBuilder;
use rumormill_sim::simulate_each;
use tracing::{debug, info};

use crate::{Invariant, case::TestCase, describe};

/// The size of the block of repetition numbers reserved for each case and [`RunPurpose`].
const REPETITIONS_PER_PURPOSE: u64 = 1_000;

/// Runs test cases and caches their outcomes.
pub(crate) struct TrialRunner<'a> {
    pub(crate) registry: &'a Registry,
    /// The scenario without faults.
    pub(crate) base: &'a ScenarioBuilder,
    pub(crate) subject: Subject,
    pub(crate) special_nodes: Vec<SpecialNodes>,
    /// The most important invariant comes first.
    pub(crate) invariants: Vec<Invariant>,
    /// Whether the budget has run out or the user has interrupted the search.
    pub(crate) is_over: Interrupted,
    pub(crate) tested: Vec<TestedCase>,
    /// The runs that have hung once, with the virtual time of the hang. They are retried because a busy
    /// machine may be to blame.
    pub(crate) hangs: BTreeMap<RunId, Time>,
}

/// Why a search stopped. Incomplete batches are never evaluated, so timing can't affect its decisions.
#[derive(Debug, derive_more::From)]
pub(crate) enum StopReason {
    /// The budget ran out or the user interrupted the search.
    OutOfTimeOrInterrupted,
    /// A run has hung twice at the same virtual time. Each further hang would cost minutes.
    Hang(RunId),
    #[from]
    Failed(Error),
}

/// The purpose of a set of runs. Each purpose has its own seeds to avoid selection bias: the runs that picked
/// out a case overestimate its violation rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RunPurpose {
    /// Selecting promising cases.
    Search,
    /// Confirming a selected case.
    Check,
    /// Measuring a finding's violation rate.
    Rate,
}

impl RunPurpose {
    /// All purposes, least biased first.
    pub(crate) const ALL: [Self; 3] = [Self::Rate, Self::Check, Self::Search];
}

/// Identifies one run of a test case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RunId {
    /// An index into [`TrialRunner::tested`].
    pub(crate) case_index: usize,
    pub(crate) purpose: RunPurpose,
    number: u64,
}

impl RunId {
    /// The scenario repetition, which determines the seed. Rates use the same seeds for every case, while
    /// other runs get distinct seeds for better coverage.
    pub(crate) const fn repetition(self) -> u64 {
        let block = match self.purpose {
            RunPurpose::Rate => 0,
            RunPurpose::Search => 2 * self.case_index as u64 + 1,
            RunPurpose::Check => 2 * self.case_index as u64 + 2,
        };
        block * REPETITIONS_PER_PURPOSE + self.number
    }
}

/// A test case and its finished runs.
pub(crate) struct TestedCase {
    pub(crate) case: TestCase,
    /// `None` if the protocol or the cluster does not allow these faults.
    variant: Option<Variant>,
    pub(crate) runs: BTreeMap<RunId, TestedRun>,
}

/// The outcome of one run.
pub(crate) struct TestedRun {
    /// For each invariant, whether the run violated it.
    pub(crate) violated: Vec<bool>,
    /// The longest time for which a live node was considered dead, in microseconds.
    pub(crate) false_positive_us: u64,
    /// Why the library could not finish the run.
    pub(crate) failure: Option<Error>,
}

impl TrialRunner<'_> {
    /// Ensures that each case has `count` runs for the given purpose.
    pub(crate) fn test(
        &mut self,
        cases: &[TestCase],
        purpose: RunPurpose,
        count: u64,
    ) -> Result<(), StopReason> {
        let mut wanted = Vec::new();
        for case in cases {
            let case_index = self.get_or_insert_index(case);
            if self.tested[case_index].variant.is_some() {
                wanted.extend((0..count).map(|number| RunId { case_index, purpose, number }));
            }
        }

        wanted.sort_unstable();
        wanted.dedup();
        wanted.retain(|id| !self.has_run(*id));
        let mut case_indexes: Vec<_> = wanted.iter().map(|id| id.case_index).collect();
        case_indexes.dedup();

        while !wanted.is_empty() {
            if (self.is_over)() {
                return Err(StopReason::OutOfTimeOrInterrupted);
            }
            // Retry a hung run on its own, to rule out CPU contention.
            match wanted.iter().find(|id| self.hangs.contains_key(id)) {
                Some(&hung) => self.simulate(&[hung])?,
                None => self.simulate(&wanted)?,
            }
            wanted.retain(|id| !self.has_run(*id));
        }

        for case_index in case_indexes {
            self.log(&self.tested[case_index].case, purpose);
        }
        Ok(())
    }

    /// Simulates the runs, stopping early if one hangs or time runs out.
    fn simulate(&mut self, ids: &[RunId]) -> Result<(), StopReason> {
        let mut variants = Vec::new();
        for id in ids {
            let variant = self.tested[id.case_index].variant.as_ref().expect("only valid cases are run");
            variants.push(variant.repetition(id.repetition())?);
        }

        let has_hung = Arc::new(AtomicBool::new(false));
        let interrupted: Interrupted = {
            let has_hung = Arc::clone(&has_hung);
            let is_over = Arc::clone(&self.is_over);
            Arc::new(move || has_hung.load(Ordering::Relaxed) || is_over())
        };

        let mut outcome = Ok(());
        simulate_each(&variants, &interrupted, |number, run| {
            if matches!(&run, Err(Error { kind: ErrorKind::Library(failure), .. }) if failure.kind == RuntimeFailureKind::Hang)
            {
                has_hung.store(true, Ordering::Relaxed);
            }
            if let Err(halt) = self.record(ids[number], run) {
                outcome = Err(halt);
            }
        });
        outcome
    }

    fn record(&mut self, id: RunId, run: Result<Run, Error>) -> Result<(), StopReason> {
        let error = match run {
            Ok(variant) if variant.verdict.has(code::OVERSIZED_STATE) => {
                let error = Error::input("the state exceeds the 20 MiB that memberlist accepts");
                return Err(error.hint("use fewer or smaller values").into());
            }
            Ok(variant) => {
                let required_writes = self.tested[id.case_index].case.required_writes(&self.subject);
                let violated =
                    self.invariants.iter().map(|invariant| invariant.is_violated(&variant, required_writes));
                let false_positive_us = (variant.details.longest_false_positive_seconds * 1e6) as u64;
                let run = TestedRun { violated: violated.collect(), false_positive_us, failure: None };
                self.tested[id.case_index].runs.insert(id, run);
                return Ok(());
            }
            Err(error) if error.is_interrupted() => return Ok(()),
            Err(error) => error,
        };
        let Some(failure) = library_failure(&error).cloned() else { return Err(error.into()) };

        // A first hang is left unrecorded, so that `test` retries the run.
        let mut repeats = false;
        if failure.kind == RuntimeFailureKind::Hang {
            let Some(earlier) = self.hangs.insert(id, failure.at) else { return Ok(()) };
            repeats = earlier == failure.at;
        }

        let violated =
            self.invariants.iter().map(|invariant| matches!(invariant, Invariant::Library)).collect();
        self.tested[id.case_index]
            .runs
            .insert(id, TestedRun { violated, false_positive_us: 0, failure: Some(error) });
        if repeats { Err(StopReason::Hang(id)) } else { Ok(()) }
    }

    fn has_run(&self, id: RunId) -> bool {
        self.tested[id.case_index].runs.contains_key(&id)
    }

    /// Logs a case's results so far.
    fn log(&self, case: &TestCase, purpose: RunPurpose) {
        let mut violated = Vec::new();
        for (number, invariant) in self.invariants.iter().enumerate() {
            let violations = self.violation_rate(case, number, purpose).violations;
            if violations > 0 {
                violated.push(format!("{}: {violations}", invariant.describe_violation(case)));
            }
        }

        let runs = self.runs(case, purpose).count();
        info!(
            nodes = case.nodes,
            runs,
            seeds = ?purpose,
            ?violated,
            "tested: {}",
            describe::describe_faults(case, &self.special_nodes)
        );
        debug!(?case.checks, ?case.age, "test case details");
    }

    /// Returns a case's index in `tested`, adding it if it is new.
    fn get_or_insert_index(&mut self, case: &TestCase) -> usize {
        if let Some(case_index) = self.tested.iter().position(|tested| tested.case == *case) {
            return case_index;
        }

        let variant = match case.scenario(self.base, &self.subject) {
            Ok(scenario) if case.keeps_two_nodes_up() => {
                rumormill_sim::build_variant(scenario, self.registry).ok()
            }
            _ => None,
        };
        self.tested.push(TestedCase { case: case.clone(), variant, runs: BTreeMap::new() });
        self.tested.len() - 1
    }

    /// A case's finished runs for the given purpose.
    pub(crate) fn runs(
        &self,
        case: &TestCase,
        purpose: RunPurpose,
    ) -> impl Iterator<Item = (RunId, &TestedRun)> {
        let tested = self.tested.iter().find(|tested| tested.case == *case);
        let runs = tested.into_iter().flat_map(|tested| &tested.runs);
        runs.filter(move |(id, _)| id.purpose == purpose).map(|(id, run)| (*id, run))
    }

    /// The number of screening runs that a case still needs, or 0 if it is known to be invalid.
    pub(crate) fn missing_runs(&self, case: &TestCase, wanted: u64) -> u64 {
        let is_impossible = self.tested.iter().any(|tested| tested.case == *case && tested.variant.is_none());
        if is_impossible {
            0
        } else {
            wanted.saturating_sub(self.runs(case, RunPurpose::Search).count() as u64)
        }
    }
}

/// The library failure behind an error, if it counts as a finding. Startup failures and line protocol errors don't.
pub(crate) fn library_failure(error: &Error) -> Option<&RuntimeFailure> {
    match &error.kind {
        ErrorKind::Library(failure) if failure.at > Time::ZERO => Some(failure),
        _ => None,
    }
}
