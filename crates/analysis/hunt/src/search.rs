//! Follows the plan, and makes each find as small as possible.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_harness::{Error, Interrupted, Registry};
use rumormill_metrics::VariantResult;
use rumormill_protocol::{DriverFailureKind, NodeKind};
use rumormill_scenario::{FaultKind, Scenario, ScenarioBuilder};
use rumormill_sim::simulate_each;
use tracing::info;

use crate::{
    HuntReport, Invariant, Unfinished,
    case::{TestCase, TestCaseSize},
    evidence::{Effort, FEW_SEEDS, SEEDS, ViolationRate},
    fault_space::FaultSpace,
    finding::Counterexample,
    plan::{self, Stage, Step},
    runner::{Halt, Seeds, TestedCase, TrialRunner, is_finding},
    shrink::{simplifications, smaller_clusters},
};

/// The sizes of clusters if the user does not choose one. The second one follows if nothing breaks the first one.
const NODES: [usize; 2] = [3, 8];

/// The runs of a larger cluster are slow.
const QUICK_NODES_MAX: usize = 100;

/// The time of a write that can disappear.
const EARLY_WRITE_TIME: Duration = Duration::from_secs(1);

/// If the plan ends without a find, this number of attempts get a thorough test for each invariant that broke.
const SUSPECTS: usize = 2;

/// The number of runs that a find typically needs for its proof, its shrinking and its rates.
const RUNS_PER_FINDING: f64 = 300.0;

/// The position of [`Invariant::Library`], if the nodes are a library.
const LIBRARY_INDEX: usize = 0;

/// A search for faults that break a cluster.
pub struct Hunt<'a> {
    /// The protocols.
    pub registry: &'a Registry,
    /// The conditions. If they have faults, the search tests these first.
    pub conditions: ScenarioBuilder,
    /// The number of nodes. `None` lets the search choose the smallest cluster that breaks.
    pub nodes: Option<usize>,
    /// The kinds of faults to try, from [`kinds`](crate::kinds).
    pub kinds: Vec<FaultKind>,
    /// The invariants to test, the most important one first. Those that do not apply to the protocol are left out.
    pub invariants: Vec<Invariant>,
    /// The longest duration of the search. It does not change the plan.
    pub budget: Duration,
    /// Whether the search follows the whole plan after a find. Otherwise it only finishes the present stage.
    pub keep_going: bool,
    /// Whether the user wants to end the search.
    pub interrupted: Interrupted,
}

/// The progress of a search.
pub enum SearchEvent<'a> {
    /// The share of the budget that has passed, and the time since the start.
    Progress(f64, Duration),
    /// A fault that breaks an invariant. It can still become smaller.
    Found(&'a str),
}

/// A running search.
struct FaultSearch<'a> {
    hunt: &'a Hunt<'a>,
    runner: TrialRunner<'a>,
    /// By the position of the invariant, the smallest attempt that is proven to break it.
    found: BTreeMap<usize, TestCase>,
    /// Other single faults that break the same invariant as the worst find.
    others: Vec<TestCase>,
    begun: Instant,
    on_event: &'a mut dyn FnMut(SearchEvent<'_>),
}

/// The first run, which has no fault.
struct FirstRun {
    /// The sizes of clusters that can run.
    sizes: Vec<usize>,
    /// `None` if the time was too short.
    outcome: Option<Result<VariantResult, Error>>,
}

impl Hunt<'_> {
    /// Whether the runs with these conditions take long, because the nodes are a library or many.
    pub fn is_slow(scenario: &Scenario, nodes: Option<usize>) -> bool {
        scenario.node.kind == NodeKind::Library || nodes > Some(QUICK_NODES_MAX)
    }

    /// Searches, and calls `on_event` with the progress.
    ///
    /// # Errors
    /// If the cluster cannot run without a fault, or if none of the invariants applies to it.
    pub fn run(&self, on_event: &mut dyn FnMut(SearchEvent<'_>)) -> Result<HuntReport, Error> {
        let scenario = self.conditions.clone().finish()?;
        let begun = Instant::now();
        let is_over = interrupt_at(begun + self.budget, &self.interrupted);
        let mut base = self.base(&scenario)?;
        let FirstRun { sizes, outcome } = self.smoke_test(&base, &is_over)?;
        let mut invariants = self.invariants.clone();
        let mut failure = None;
        match outcome {
            Some(Ok(run)) => {
                invariants.retain(|invariant| invariant.applies(&run));
                if invariants.is_empty() {
                    let problem = format!("--invariants: none of these applies to {}", scenario.protocol);
                    return Err(Error::BadInput(problem));
                }
            }
            Some(Err(Error::Library(first))) if is_finding(&first) => {
                invariants.clear();
                failure = Some(first);
            }
            Some(Err(Error::Interrupted)) | None => {}
            Some(Err(error)) => return Err(error),
        }
        if scenario.node.kind == NodeKind::Library {
            invariants.insert(0, Invariant::Library);
        }
        if invariants.iter().any(|invariant| matches!(invariant, Invariant::Values)) {
            // Add an early write, so that the nodes have data when the faults begin.
            base.add_write(EARLY_WRITE_TIME);
        }
        let special = self.registry.special_nodes(&base.clone().finish()?);
        let fault_space = FaultSpace {
            kinds: self.kinds.clone(),
            special: special.clone(),
            is_slow: Self::is_slow(&scenario, self.nodes),
        };
        let stages = plan::stages(&fault_space, &scenario, &sizes, self.nodes.is_some());
        info!(?sizes, invariants = invariants.len(), is_slow = fault_space.is_slow, "the search begins");
        let runner = TrialRunner {
            registry: self.registry,
            base: &base,
            traits: scenario.node.traits,
            special,
            invariants,
            is_over,
            tested: Vec::new(),
            hangs: BTreeMap::new(),
        };
        let mut search =
            FaultSearch { hunt: self, runner, found: BTreeMap::new(), others: Vec::new(), begun, on_event };
        let fault_free = TestCase::new(sizes[0], Vec::new());
        let ended = match failure {
            Some(failure) => search.repeat_first_run(&fault_free, Error::Library(failure)),
            None => search.follow(&stages),
        };
        search.report(ended, &stages, &fault_free)
    }

    /// Runs the cluster once without a fault. Later attempts that cannot run are left out, so a wrong scenario must fail here.
    fn smoke_test(&self, base: &ScenarioBuilder, is_over: &Interrupted) -> Result<FirstRun, Error> {
        let mut sizes = self.nodes.map_or_else(|| NODES.to_vec(), |nodes| vec![nodes]);
        let traits = base.clone().finish()?.node.traits;
        let experiment = loop {
            let fault_free = TestCase::new(sizes[0], Vec::new());
            match rumormill_sim::simulated(fault_free.scenario(base, &traits)?, self.registry) {
                // Some protocols need more nodes than others.
                Err(_) if sizes.len() > 1 => sizes.remove(0),
                checked => break checked?,
            };
        };
        let mut outcome = None;
        simulate_each(&experiment.variants, is_over, |_, run| outcome = Some(run.map(|run| run.variant)));
        Ok(FirstRun { sizes, outcome })
    }

    /// The conditions without faults.
    fn base(&self, scenario: &Scenario) -> Result<ScenarioBuilder, Error> {
        let mut base = self.conditions.clone();
        base.set("on=sim")?;
        base.set_faults(&[])?;
        if self.invariants.iter().any(|invariant| matches!(invariant, Invariant::Threshold(_))) {
            // Count only healthy nodes, because nodes that a fault hits cannot meet a threshold.
            base.set("workload.measured_nodes=healthy")?;
            if !scenario.has_writes() {
                base.set("workload.writes_per_second=1")?;
            }
        }
        Ok(base)
    }
}

impl FaultSearch<'_> {
    /// Tests the stages until one of them has a find.
    fn follow(&mut self, stages: &[Stage]) -> Result<(), Halt> {
        for stage in stages {
            for step in stage {
                match step.screens_for {
                    Some(nodes) => self.screen(step, nodes)?,
                    None => self.examine(step)?,
                }
            }
            if !self.hunt.keep_going && !self.found.is_empty() {
                break;
            }
        }
        if self.found.is_empty() {
            self.examine_suspects()?;
        }
        self.compare_worst_finding()
    }

    /// The library has failed in the first run, so no other invariant can be tested. It is a find if it fails again.
    fn repeat_first_run(&mut self, fault_free: &TestCase, failure: Error) -> Result<(), Halt> {
        // The first run had the first of these seeds.
        self.runner.test(std::slice::from_ref(fault_free), Seeds::Rate, 1)?;
        self.keep_crash(fault_free, Seeds::Rate)?;
        if self.found.is_empty() { Err(failure.into()) } else { Ok(()) }
    }

    /// Tests a small cluster. For each invariant, repeats the first attempt that clearly breaks it with `nodes`
    /// nodes.
    fn screen(&mut self, step: &Step, nodes: usize) -> Result<(), Halt> {
        self.runner.test(&step.cases, Seeds::Search, step.runs)?;
        for invariant in 0..self.runner.invariants.len() {
            let hits = |case: &TestCase| self.runner.hits(case, invariant, Seeds::Search).hits;
            let clear = step.cases.iter().find(|case| hits(case) > 1);
            if let Some(case) = clear.or_else(|| step.cases.iter().find(|case| hits(case) > 0)) {
                let wanted = TestCase { nodes, ..case.clone() };
                if self.is_smaller(&wanted, invariant) {
                    self.examine(&Step::new(step.subject, vec![wanted]))?;
                }
            }
        }
        Ok(())
    }

    /// Runs the attempts of a step a few times, and tests those that break an invariant.
    fn examine(&mut self, step: &Step) -> Result<(), Halt> {
        self.runner.test(&step.cases, Seeds::Search, step.runs)?;
        for invariant in 0..self.runner.invariants.len() {
            for case in &step.cases {
                if self.runner.hits(case, invariant, Seeds::Search).hits > 0 {
                    self.try_to_prove(case, invariant)?;
                }
            }
        }
        let elapsed = self.begun.elapsed();
        (self.on_event)(SearchEvent::Progress(elapsed.div_duration_f64(self.hunt.budget).min(1.0), elapsed));
        Ok(())
    }

    /// Keeps an attempt if it breaks an invariant in enough runs, with as few checks as possible.
    fn try_to_prove(&mut self, case: &TestCase, invariant: usize) -> Result<(), Halt> {
        if matches!(self.runner.invariants[invariant], Invariant::Library) {
            self.keep_crash(case, Seeds::Search)?;
        }
        let ViolationRate { hits, runs } = self.runner.hits(case, invariant, Seeds::Search);
        let is_clear = hits == runs && !self.found.contains_key(&invariant);
        for checks in self.runner.invariants[invariant].checks() {
            if !is_clear && self.runner.invariants[invariant].has_unrelated_check(checks) {
                break;
            }
            let needed = TestCase { checks, ..case.clone() };
            if self.is_smaller(&needed, invariant) && self.runner.proves(&needed, invariant, Effort::Usual)? {
                return self.keep(needed, invariant);
            }
        }
        Ok(())
    }

    /// Keeps the first attempt in which the library has crashed. One such run is enough, however rare it is.
    fn keep_crash(&mut self, case: &TestCase, seeds: Seeds) -> Result<(), Halt> {
        if !self.has_crashed(case, seeds) || self.found.contains_key(&LIBRARY_INDEX) {
            return Ok(());
        }
        self.found.insert(LIBRARY_INDEX, case.clone());
        let plain = TestCase { checks: Invariant::Library.checks()[0], ..case.clone() };
        let is_plain = self.runner.proves(&plain, LIBRARY_INDEX, Effort::Usual)?;
        self.keep(if is_plain { plain } else { case.clone() }, LIBRARY_INDEX)
    }

    fn has_crashed(&self, case: &TestCase, seeds: Seeds) -> bool {
        let mut failures = self.runner.runs(case, seeds).filter_map(|(_, run)| run.failure.as_ref());
        failures.any(|failure| failure.kind != DriverFailureKind::Hang)
    }

    /// Keeps a crash of the library that the search has not examined, because its step is not complete or was about
    /// another invariant.
    fn keep_unexamined_crash(&mut self) {
        let mut cases = self.runner.tested.iter().map(|tested| &tested.case);
        let crashed = cases.find(|case| {
            let has_size = self.hunt.nodes.is_none_or(|nodes| case.nodes == nodes);
            has_size && Seeds::ALL.into_iter().any(|seeds| self.has_crashed(case, seeds))
        });
        if let Some(case) = crashed
            && !self.found.contains_key(&LIBRARY_INDEX)
        {
            self.found.insert(LIBRARY_INDEX, case.clone());
            self.others.clear();
        }
    }

    /// Gives the attempts that broke an invariant most often a thorough test.
    fn examine_suspects(&mut self) -> Result<(), Halt> {
        for invariant in 0..self.runner.invariants.len() {
            for case in self.suspects(invariant) {
                if matches!(self.runner.invariants[invariant], Invariant::Library) {
                    self.keep_crash(&case, Seeds::Search)?;
                }
                let plain =
                    TestCase { checks: self.runner.invariants[invariant].checks()[0], ..case.clone() };
                for suspect in [plain, case] {
                    if !self.found.contains_key(&invariant)
                        && self.runner.proves(&suspect, invariant, Effort::Thorough)?
                    {
                        self.keep(suspect, invariant)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// The attempts of the wanted size whose runs broke an invariant most often.
    fn suspects(&self, invariant: usize) -> Vec<TestCase> {
        let mut suspects = Vec::new();
        for TestedCase { case, .. } in &self.runner.tested {
            let ViolationRate { hits, runs } = self.runner.hits(case, invariant, Seeds::Search);
            if hits > 0 && self.hunt.nodes.is_none_or(|nodes| case.nodes == nodes) {
                // One hit in a few runs says little, so each attempt counts as if it had further runs without one.
                suspects.push((hits as f64 / (runs + SEEDS) as f64, case));
            }
        }
        suspects.sort_by(|(left, _), (right, _)| right.total_cmp(left));
        suspects.into_iter().take(SUSPECTS).map(|(_, case)| case.clone()).collect()
    }

    /// Keeps a proven attempt, makes it smaller as long as it still breaks the invariant, and measures its rate. The
    /// search can end at any step, so each smaller attempt replaces the find immediately.
    fn keep(&mut self, mut case: TestCase, invariant: usize) -> Result<(), Halt> {
        self.found.insert(invariant, case.clone());
        let description = Counterexample { invariant, case: case.clone() }.description(&self.runner)?;
        (self.on_event)(SearchEvent::Found(&description));
        loop {
            let simpler = simplifications(&case, &self.runner.special);
            let Some(smaller) = self.keep_first_proven(simpler, invariant)? else { break };
            case = smaller;
        }
        if self.hunt.nodes.is_none() {
            case = self.keep_first_proven(smaller_clusters(&case), invariant)?.unwrap_or(case);
        }
        self.runner.measure_rate(&case, invariant)
    }

    /// Replaces the find by the first of these attempts that breaks the invariant too, and returns this attempt.
    fn keep_first_proven(
        &mut self,
        cases: Vec<TestCase>,
        invariant: usize,
    ) -> Result<Option<TestCase>, Halt> {
        let ViolationRate { hits, runs } = self.runner.hits(&self.found[&invariant], invariant, Seeds::Check);
        // If the find itself depends on chance, a smaller one is likely to be rarer still.
        let effort = if hits < runs { Effort::Patient } else { Effort::Usual };
        for case in cases {
            if self.runner.proves(&case, invariant, effort)?
                && self.runner.can_replace(&case, &self.found[&invariant], invariant)
            {
                self.found.insert(invariant, case.clone());
                return Ok(Some(case));
            }
        }
        Ok(None)
    }

    /// Tests the worst find with other durations, and collects other single faults that clearly break the same invariant.
    fn compare_worst_finding(&mut self) -> Result<(), Halt> {
        let Some((&invariant, worst)) = self.found.first_key_value() else { return Ok(()) };
        let worst = worst.clone();
        self.runner.test(&worst.durations(), Seeds::Rate, SEEDS)?;
        let mut candidates: Vec<TestCase> = Vec::new();
        for TestedCase { case, .. } in &self.runner.tested {
            let ViolationRate { hits, runs } = self.runner.hits(case, invariant, Seeds::Search);
            let is_single = matches!(&case.faults[..], [only] if !only.recurs())
                && (case.nodes, case.age) == (worst.nodes, None);
            if is_single && hits > 0 && hits == runs {
                candidates.push(TestCase { checks: worst.checks, ..case.clone() });
            }
        }
        candidates.sort_by_key(TestCase::size);
        for other in candidates {
            let is_new = self.others.iter().chain([&worst]).all(|known| !known.has_same_faults(&other));
            if is_new && self.runner.confirms(&other, invariant, Seeds::Check, &[FEW_SEEDS])? {
                self.others.push(other);
            }
        }
        Ok(())
    }

    /// Whether an attempt is smaller than the find for this invariant, or there is none.
    fn is_smaller(&self, case: &TestCase, invariant: usize) -> bool {
        self.found
            .get(&invariant)
            .is_none_or(|found| self.size(case, invariant) < self.size(found, invariant))
    }

    /// How large an attempt is. A check that is not about the invariant counts like a fault.
    fn size(&self, case: &TestCase, invariant: usize) -> (usize, TestCaseSize) {
        let more = self.runner.invariants[invariant].has_unrelated_check(case.checks);
        (case.faults.len() + usize::from(more), case.size())
    }

    fn report(
        mut self,
        ended: Result<(), Halt>,
        stages: &[Stage],
        fault_free: &TestCase,
    ) -> Result<HuntReport, Error> {
        let mut unfinished = None;
        match ended {
            Ok(()) => {}
            Err(Halt::Early) => unfinished = Some(self.unfinished(stages, fault_free)),
            Err(Halt::Hang(run)) => {
                self.found
                    .entry(LIBRARY_INDEX)
                    .or_insert_with(|| self.runner.tested[run.case_index].case.clone());
                self.others.clear();
            }
            Err(Halt::Failed(error)) => return Err(error),
        }
        self.keep_unexamined_crash();
        let found = self.found.into_iter().map(|(invariant, case)| Counterexample { invariant, case });
        let found: Vec<_> = found.collect();
        HuntReport::new(&self.runner, &found, &self.others, self.hunt.nodes, unfinished)
    }

    /// The rest of the plan, and the time that all of it needs at the speed of the runs so far. `fault_free` is the
    /// attempt of the first run.
    fn unfinished(&self, stages: &[Stage], fault_free: &TestCase) -> Unfinished {
        let traits = &self.runner.traits;
        let mut finished_cost = fault_free.cost(traits);
        let mut broken_cost = 0.0f64;
        for TestedCase { case, runs, .. } in &self.runner.tested {
            finished_cost += runs.len() as f64 * case.cost(traits);
            if runs.values().any(|run| run.violated.contains(&true)) {
                broken_cost = broken_cost.max(case.cost(traits));
            }
        }
        let mut left = RUNS_PER_FINDING * broken_cost;
        let mut untried = Vec::new();
        for step in stages.iter().flatten() {
            for case in &step.cases {
                let lacking = self.runner.missing_runs(case, step.runs);
                left += lacking as f64 * case.cost(traits);
                if lacking > 0 && !untried.contains(&step.subject) {
                    untried.push(step.subject);
                }
            }
        }
        Unfinished { untried, needs: self.begun.elapsed().mul_f64(1.0 + left / finished_cost) }
    }
}

/// An interruption by the user, or by the end of the time.
fn interrupt_at(deadline: Instant, interrupted: &Interrupted) -> Interrupted {
    let interrupted = Arc::clone(interrupted);
    Arc::new(move || interrupted() || Instant::now() > deadline)
}
