//! Executes the search plan and shrinks each finding.
//!
//! A finding is a set of injected faults that was shown to violate an invariant.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_coordinator::{Interrupted, Registry};
use rumormill_protocol::{Error, RuntimeFailureKind, SubjectKind};
use rumormill_results::{Run, metric};
use rumormill_scenario::{
    BackendKind, Case, FaultKind, Fidelity, MeasuredNodes, Phases, ScenarioBuilder, Values, key,
};
use rumormill_sim::simulate_each;
use tracing::info;

use crate::{
    HuntReport, Invariant, RemainingWork,
    case::{TestCase, TestCaseSize},
    evidence::{FEW_SEEDS, SEEDS, SamplingEffort, ViolationRate},
    fault_space::FaultSpace,
    finding::Counterexample,
    plan::{self, CaseBatch, SearchStage},
    runner::{RunPurpose, StopReason, TestedCase, TrialRunner, library_failure},
    shrink::{simplifications, smaller_clusters},
};

/// The default cluster sizes. The second is tried if the first yields no finding.
const NODES: [usize; 2] = [3, 8];

/// Clusters larger than this count as slow to simulate.
const MAX_QUICK_NODES: usize = 100;

/// When to issue the write that [`Invariant::Values`] watches.
const EARLY_WRITE_TIME: Duration = Duration::from_secs(1);

/// The number of cases per violated invariant to retest thoroughly if the plan yields no finding.
const RETEST_CANDIDATES: usize = 2;

/// The typical number of runs needed to prove, shrink and measure a finding.
const RUNS_PER_FINDING: f64 = 300.0;

/// The index of [`Invariant::Library`] when testing an external library.
const LIBRARY_INDEX: usize = 0;

/// A search for faults that violate a cluster's invariants.
pub struct Hunt<'a> {
    /// The available protocols.
    pub registry: &'a Registry,
    /// The base scenario. Any faults in it are tested first.
    pub conditions: ScenarioBuilder,
    /// The cluster size, or `None` to look for the smallest cluster that fails.
    pub nodes: Option<usize>,
    /// The kinds of faults to try, from [`fault_kinds`](crate::fault_kinds).
    pub kinds: Vec<FaultKind>,
    /// The invariants to test, most important first. Those that don't apply to the protocol are skipped.
    pub invariants: Vec<Invariant>,
    /// The wall-clock time limit. It doesn't affect the plan.
    pub budget: Duration,
    /// Whether to continue with the whole plan after a finding, instead of stopping after the current stage.
    pub keep_going: bool,
    /// Polled to check whether the user has interrupted the search.
    pub interrupted: Interrupted,
}

/// The progress of a search.
pub enum SearchEvent<'a> {
    /// The fraction of the budget used, and the elapsed time.
    Progress(f64, Duration),
    /// The description of a new finding, before shrinking.
    Found(&'a str),
}

/// A running search.
struct FaultSearch<'a> {
    hunt: &'a Hunt<'a>,
    runner: TrialRunner<'a>,
    /// The smallest proven case for each violated invariant, keyed by the invariant's index.
    found: BTreeMap<usize, TestCase>,
    /// Other single faults that violate the same invariant as the worst finding.
    others: Vec<TestCase>,
    started: Instant,
    on_event: &'a mut dyn FnMut(SearchEvent<'_>),
}

/// The outcome of the fault-free smoke test.
struct FirstRun {
    /// The cluster sizes that the protocol supports.
    sizes: Vec<usize>,
    /// `None` if time ran out.
    outcome: Option<Result<Run, Error>>,
}

impl Hunt<'_> {
    /// Whether runs will be slow because they use an external library or a large cluster.
    pub fn is_slow(scenario: &Case, nodes: Option<usize>) -> bool {
        scenario.subject().kind == SubjectKind::Library || nodes > Some(MAX_QUICK_NODES)
    }

    /// Runs the search, reporting progress to `on_event`.
    ///
    /// # Errors
    /// If the cluster cannot run without a fault, or if none of the invariants applies to it.
    pub fn run(&self, on_event: &mut dyn FnMut(SearchEvent<'_>)) -> Result<HuntReport, Error> {
        let scenario = self.quiet_conditions()?.finish()?;
        let started = Instant::now();
        let is_over = interrupt_at(started + self.budget, &self.interrupted);
        let mut base = self.base(&scenario)?;

        // The smoke test also reveals which invariants apply to the protocol.
        let FirstRun { sizes, outcome } = self.smoke_test(&base, &is_over)?;
        let mut invariants = self.invariants.clone();
        let mut failure = None;
        match outcome {
            Some(Ok(run)) => {
                invariants.retain(|invariant| invariant.applies(&run));
                if invariants.is_empty() {
                    return Err(Error::input(format!(
                        "none of the `--invariants` apply to `{}`",
                        scenario.protocol
                    ))
                    .hint("omit the option to test all that do"));
                }
            }
            Some(Err(first)) if library_failure(&first).is_some() => {
                invariants.clear();
                failure = Some(first);
            }
            Some(Err(error)) if !error.is_interrupted() => return Err(error),
            Some(Err(_)) | None => {}
        }

        if scenario.subject().kind == SubjectKind::Library {
            invariants.insert(0, Invariant::Library);
        }
        if invariants.iter().any(|invariant| matches!(invariant, Invariant::Values)) {
            // Add an early write, so that the nodes have data when the faults begin.
            base.add_write(EARLY_WRITE_TIME);
        }

        let special_nodes = self.registry.special_nodes(&base.clone().finish()?);
        let fault_space = FaultSpace {
            kinds: self.kinds.clone(),
            special_nodes: special_nodes.clone(),
            is_slow: Self::is_slow(&scenario, self.nodes),
        };
        let stages = plan::stages(&fault_space, &scenario, &sizes, self.nodes.is_some());
        info!(?sizes, invariants = invariants.len(), is_slow = fault_space.is_slow, "starting search");

        let runner = TrialRunner {
            registry: self.registry,
            base: &base,
            subject: scenario.subject().clone(),
            special_nodes,
            invariants,
            is_over,
            tested: Vec::new(),
            hangs: BTreeMap::new(),
        };
        let mut search =
            FaultSearch { hunt: self, runner, found: BTreeMap::new(), others: Vec::new(), started, on_event };

        let fault_free = TestCase::new(sizes[0], Vec::new());
        let ended = match failure {
            Some(failure) => search.repeat_first_run(&fault_free, failure),
            None => search.run_stages(&stages),
        };
        search.report(ended, &stages, &fault_free)
    }

    /// Runs the cluster once without faults. Invalid cases are silently skipped later, so a bad scenario has
    /// to be caught here.
    fn smoke_test(&self, base: &ScenarioBuilder, is_over: &Interrupted) -> Result<FirstRun, Error> {
        let mut sizes = self.nodes.map_or_else(|| NODES.to_vec(), |nodes| vec![nodes]);
        let subject = base.clone().finish()?.subject().clone();
        let variant = loop {
            let fault_free = TestCase::new(sizes[0], Vec::new());
            match rumormill_sim::build_variant(fault_free.scenario(base, &subject)?, self.registry) {
                // Some protocols need more nodes than others.
                Err(_) if sizes.len() > 1 => sizes.remove(0),
                checked => break checked?,
            };
        };
        variant.preflight()?;

        let mut outcome = None;
        simulate_each(&[variant], is_over, |_, run| outcome = Some(run));
        Ok(FirstRun { sizes, outcome })
    }

    /// The user's scenario, without the default workload and crash round. Test cases bring their own checks.
    fn quiet_conditions(&self) -> Result<ScenarioBuilder, Error> {
        let mut builder = self.conditions.clone();
        builder.default_to(key::WRITES_PER_SECOND, 0.0)?;
        builder.default_to(key::VALUES, Values::Random)?;
        builder.default_to(key::AGE, Duration::from_secs(3_600))?;
        builder.default_to(key::CRASH_ROUND, false)?;
        // No invariant depends on steady traffic, so waiting for it would only slow the search down.
        builder.default_to(key::WARM_UP, Phases::default().warm_up)?;
        Ok(builder)
    }

    /// The base scenario with its faults removed.
    fn base(&self, scenario: &Case) -> Result<ScenarioBuilder, Error> {
        let mut base = self.quiet_conditions()?;
        base.assign(key::ON, BackendKind::Sim)?;
        base.set_faults(&[])?;

        // With `auto`, adding or shrinking a fault could change the fidelity too.
        if !base.includes(key::FIDELITY, Fidelity::Quic) {
            base.assign(key::FIDELITY, Fidelity::Message)?;
        }

        let mut limited = Vec::new();
        for invariant in &self.invariants {
            if let Invariant::Threshold(threshold) = invariant {
                limited.push(threshold.metric());
            }
        }
        if !limited.is_empty() {
            // Faulty nodes can't be expected to meet a threshold, but only their writes can be lost.
            if !limited.contains(&metric::LOST_WRITES) {
                base.default_to(key::MEASURED_NODES, MeasuredNodes::Healthy)?;
            }
            if !scenario.has_writes() {
                base.assign(key::WRITES_PER_SECOND, 1.0)?;
            }
        }
        Ok(base)
    }
}

impl FaultSearch<'_> {
    /// Runs the stages, stopping after the first with a finding unless `keep_going` is set.
    fn run_stages(&mut self, stages: &[SearchStage]) -> Result<(), StopReason> {
        for stage in stages {
            for step in stage {
                match step.requested_nodes {
                    Some(nodes) => self.screen(step, nodes)?,
                    None => self.examine(step)?,
                }
            }
            if !self.hunt.keep_going && !self.found.is_empty() {
                break;
            }
        }

        if self.found.is_empty() {
            self.retest_candidates()?;
        }
        self.compare_worst_finding()
    }

    /// Handles a library failure in the smoke test, which rules out testing any other invariant. The failure
    /// becomes a finding if it reproduces.
    fn repeat_first_run(&mut self, fault_free: &TestCase, failure: Error) -> Result<(), StopReason> {
        // This uses the same seed as the smoke test.
        self.runner.test(std::slice::from_ref(fault_free), RunPurpose::Rate, 1)?;
        self.accept_crash(fault_free, RunPurpose::Rate)?;
        if self.found.is_empty() { Err(failure.into()) } else { Ok(()) }
    }

    /// Screens cases in a small cluster, then reruns the most promising one for each invariant with `nodes`
    /// nodes.
    fn screen(&mut self, step: &CaseBatch, nodes: usize) -> Result<(), StopReason> {
        self.runner.test(&step.cases, RunPurpose::Search, step.runs)?;

        for invariant in 0..self.runner.invariants.len() {
            let violations =
                |case: &TestCase| self.runner.violation_rate(case, invariant, RunPurpose::Search).violations;
            let clear = step.cases.iter().find(|case| violations(case) > 1);
            if let Some(case) = clear.or_else(|| step.cases.iter().find(|case| violations(case) > 0)) {
                let wanted = TestCase { nodes, ..case.clone() };
                if self.is_smaller(&wanted, invariant) {
                    self.examine(&CaseBatch::new(step.subject, vec![wanted]))?;
                }
            }
        }
        Ok(())
    }

    /// Runs each of a step's cases a few times, and tries to prove those that fail.
    fn examine(&mut self, step: &CaseBatch) -> Result<(), StopReason> {
        self.runner.test(&step.cases, RunPurpose::Search, step.runs)?;
        for invariant in 0..self.runner.invariants.len() {
            for case in &step.cases {
                if self.runner.violation_rate(case, invariant, RunPurpose::Search).violations > 0 {
                    self.try_to_prove(case, invariant)?;
                }
            }
        }

        let elapsed = self.started.elapsed();
        (self.on_event)(SearchEvent::Progress(elapsed.div_duration_f64(self.hunt.budget).min(1.0), elapsed));
        Ok(())
    }

    /// Accepts a case as a finding if it fails significantly often, using as few checks as possible.
    fn try_to_prove(&mut self, case: &TestCase, invariant: usize) -> Result<(), StopReason> {
        if matches!(self.runner.invariants[invariant], Invariant::Library) {
            self.accept_crash(case, RunPurpose::Search)?;
        }

        let ViolationRate { violations, runs } =
            self.runner.violation_rate(case, invariant, RunPurpose::Search);
        let is_clear = violations == runs && !self.found.contains_key(&invariant);
        for checks in self.runner.invariants[invariant].checks() {
            if !is_clear && self.runner.invariants[invariant].has_unrelated_check(checks) {
                break;
            }
            let needed = TestCase { checks, ..case.clone() };
            if self.is_smaller(&needed, invariant)
                && self.runner.is_proven_cause(&needed, invariant, SamplingEffort::Quick)?
            {
                return self.accept(needed, invariant);
            }
        }
        Ok(())
    }

    /// Accepts the first case that crashed the library. A single crash is enough, however rare.
    fn accept_crash(&mut self, case: &TestCase, purpose: RunPurpose) -> Result<(), StopReason> {
        if !self.has_crashed(case, purpose) || self.found.contains_key(&LIBRARY_INDEX) {
            return Ok(());
        }
        self.found.insert(LIBRARY_INDEX, case.clone());
        let plain = TestCase { checks: Invariant::Library.checks()[0], ..case.clone() };
        let is_plain = self.runner.is_proven_cause(&plain, LIBRARY_INDEX, SamplingEffort::Quick)?;
        self.accept(if is_plain { plain } else { case.clone() }, LIBRARY_INDEX)
    }

    fn has_crashed(&self, case: &TestCase, purpose: RunPurpose) -> bool {
        let failures = self.runner.runs(case, purpose).filter_map(|(_, run)| run.failure.as_ref());
        failures.filter_map(library_failure).any(|failure| failure.kind != RuntimeFailureKind::Hang)
    }

    /// Accepts a library crash that was never examined, because its step was cut short or concerned another
    /// invariant.
    fn accept_unexamined_crash(&mut self) {
        let mut cases = self.runner.tested.iter().map(|tested| &tested.case);
        let crashed = cases.find(|case| {
            let has_size = self.hunt.nodes.is_none_or(|nodes| case.nodes == nodes);
            has_size && RunPurpose::ALL.into_iter().any(|purpose| self.has_crashed(case, purpose))
        });
        if let Some(case) = crashed
            && !self.found.contains_key(&LIBRARY_INDEX)
        {
            self.found.insert(LIBRARY_INDEX, case.clone());
            self.others.clear();
        }
    }

    /// Retests the most frequently failing cases with a larger sample.
    fn retest_candidates(&mut self) -> Result<(), StopReason> {
        for invariant in 0..self.runner.invariants.len() {
            for case in self.candidates(invariant) {
                if matches!(self.runner.invariants[invariant], Invariant::Library) {
                    self.accept_crash(&case, RunPurpose::Search)?;
                }
                let plain =
                    TestCase { checks: self.runner.invariants[invariant].checks()[0], ..case.clone() };
                for candidate in [plain, case] {
                    if !self.found.contains_key(&invariant)
                        && self.runner.is_proven_cause(&candidate, invariant, SamplingEffort::Thorough)?
                    {
                        self.accept(candidate, invariant)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// The cases of the requested cluster size that violated an invariant most often.
    fn candidates(&self, invariant: usize) -> Vec<TestCase> {
        let mut candidates = Vec::new();
        for TestedCase { case, .. } in &self.runner.tested {
            let ViolationRate { violations, runs } =
                self.runner.violation_rate(case, invariant, RunPurpose::Search);
            if violations > 0 && self.hunt.nodes.is_none_or(|nodes| case.nodes == nodes) {
                // One failure in a few runs means little, so smooth the rate by adding clean runs.
                candidates.push((violations as f64 / (runs + SEEDS) as f64, case));
            }
        }

        candidates.sort_by(|(left, _), (right, _)| right.total_cmp(left));
        candidates.into_iter().take(RETEST_CANDIDATES).map(|(_, case)| case.clone()).collect()
    }

    /// Records a proven case, shrinks it, and measures its violation rate. The search can stop at any moment,
    /// so each smaller case replaces the finding immediately.
    fn accept(&mut self, mut case: TestCase, invariant: usize) -> Result<(), StopReason> {
        self.found.insert(invariant, case.clone());
        let description = Counterexample { invariant, case: case.clone() }.description(&self.runner)?;
        (self.on_event)(SearchEvent::Found(&description));

        loop {
            let simpler = simplifications(&case, &self.runner.special_nodes);
            let Some(smaller) = self.accept_first_proven(simpler, invariant)? else { break };
            case = smaller;
        }
        if self.hunt.nodes.is_none() {
            case = self.accept_first_proven(smaller_clusters(&case), invariant)?.unwrap_or(case);
        }

        self.runner.measure_rate(&case, invariant)
    }

    /// Replaces the finding with the first of `cases` that also violates the invariant, and returns that
    /// case.
    fn accept_first_proven(
        &mut self,
        cases: Vec<TestCase>,
        invariant: usize,
    ) -> Result<Option<TestCase>, StopReason> {
        let ViolationRate { violations, runs } =
            self.runner.violation_rate(&self.found[&invariant], invariant, RunPurpose::Check);
        // If the finding is intermittent, a smaller case is likely to fail even less often.
        let effort = if violations < runs { SamplingEffort::Standard } else { SamplingEffort::Quick };

        for case in cases {
            if self.runner.is_proven_cause(&case, invariant, effort)?
                && self.runner.can_replace(&case, &self.found[&invariant], invariant)
            {
                self.found.insert(invariant, case.clone());
                return Ok(Some(case));
            }
        }
        Ok(None)
    }

    /// Measures the worst finding with other durations, and collects other single faults that reliably
    /// violate the same invariant.
    fn compare_worst_finding(&mut self) -> Result<(), StopReason> {
        let Some((&invariant, worst)) = self.found.first_key_value() else { return Ok(()) };
        let worst = worst.clone();
        self.runner.test(&worst.durations(), RunPurpose::Rate, SEEDS)?;

        let mut candidates: Vec<TestCase> = Vec::new();
        for TestedCase { case, .. } in &self.runner.tested {
            let ViolationRate { violations, runs } =
                self.runner.violation_rate(case, invariant, RunPurpose::Search);
            let is_single = matches!(&case.faults[..], [only] if !only.recurs())
                && (case.nodes, case.age) == (worst.nodes, None);
            if is_single && violations > 0 && violations == runs {
                candidates.push(TestCase { checks: worst.checks, ..case.clone() });
            }
        }

        candidates.sort_by_key(TestCase::size);
        for other in candidates {
            let is_new = self.others.iter().chain([&worst]).all(|known| !known.has_same_faults(&other));
            if is_new
                && self.runner.fails_more_than_baseline(&other, invariant, RunPurpose::Check, &[FEW_SEEDS])?
            {
                self.others.push(other);
            }
        }
        Ok(())
    }

    /// Whether a case is smaller than the invariant's current finding, or there is none yet.
    fn is_smaller(&self, case: &TestCase, invariant: usize) -> bool {
        self.found
            .get(&invariant)
            .is_none_or(|found| self.size(case, invariant) < self.size(found, invariant))
    }

    /// A sort key for a case's size, in which an unrelated check counts as one more fault.
    fn size(&self, case: &TestCase, invariant: usize) -> (usize, TestCaseSize) {
        let more = self.runner.invariants[invariant].has_unrelated_check(case.checks);
        (case.faults.len() + usize::from(more), case.size())
    }

    fn report(
        mut self,
        ended: Result<(), StopReason>,
        stages: &[SearchStage],
        fault_free: &TestCase,
    ) -> Result<HuntReport, Error> {
        let mut unfinished = None;
        match ended {
            Ok(()) => {}
            Err(StopReason::OutOfTimeOrInterrupted) => unfinished = Some(self.unfinished(stages, fault_free)),
            Err(StopReason::Hang(run)) => {
                self.found
                    .entry(LIBRARY_INDEX)
                    .or_insert_with(|| self.runner.tested[run.case_index].case.clone());
                self.others.clear();
            }
            Err(StopReason::Failed(error)) => return Err(error),
        }

        self.accept_unexamined_crash();
        let found = self.found.into_iter().map(|(invariant, case)| Counterexample { invariant, case });
        let found: Vec<_> = found.collect();
        HuntReport::new(&self.runner, &found, &self.others, self.hunt.nodes, unfinished)
    }

    /// Lists the remaining work, and extrapolates the duration of a full search from the runs so far.
    /// `fault_free` is the smoke test's case.
    fn unfinished(&self, stages: &[SearchStage], fault_free: &TestCase) -> RemainingWork {
        let subject = &self.runner.subject;
        let mut finished_cost = fault_free.cost(subject);
        let mut failing_cost = 0.0f64;
        for TestedCase { case, runs, .. } in &self.runner.tested {
            finished_cost += runs.len() as f64 * case.cost(subject);
            if runs.values().any(|run| run.violated.contains(&true)) {
                failing_cost = failing_cost.max(case.cost(subject));
            }
        }

        let mut remaining_cost = RUNS_PER_FINDING * failing_cost;
        let mut untried = Vec::new();
        for step in stages.iter().flatten() {
            for case in &step.cases {
                let missing = self.runner.missing_runs(case, step.runs);
                remaining_cost += missing as f64 * case.cost(subject);
                if missing > 0 && !untried.contains(&step.subject) {
                    untried.push(step.subject);
                }
            }
        }

        RemainingWork {
            untried,
            estimated_duration: self.started.elapsed().mul_f64(1.0 + remaining_cost / finished_cost),
        }
    }
}

/// Combines the user's interruption with a deadline.
fn interrupt_at(deadline: Instant, interrupted: &Interrupted) -> Interrupted {
    let interrupted = Arc::clone(interrupted);
    Arc::new(move || interrupted() || Instant::now() > deadline)
}
