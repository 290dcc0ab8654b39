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
    attempt::{Attempt, AttemptSize},
    evidence::{BreakRate, Effort, FEW_SEEDS, SEEDS},
    find::Counterexample,
    laboratory::{Halt, Laboratory, Seeds, TestedAttempt, is_find},
    ladder::Ladder,
    plan::{self, Stage, Step},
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
const RUNS_OF_A_FIND: f64 = 300.0;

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
    pub goes_on: bool,
    /// Whether the user wants to end the search.
    pub interrupted: Interrupted,
}

/// The progress of a search.
pub enum News<'a> {
    /// The share of the budget that has passed, and the time since the start.
    Progress(f64, Duration),
    /// A fault that breaks an invariant. It can still become smaller.
    Found(&'a str),
}

/// A running search.
struct FaultSearch<'a> {
    hunt: &'a Hunt<'a>,
    laboratory: Laboratory<'a>,
    /// By the position of the invariant, the smallest attempt that is proven to break it.
    found: BTreeMap<usize, Attempt>,
    /// Other single faults that break the same invariant as the worst find.
    others: Vec<Attempt>,
    begun: Instant,
    on_news: &'a mut dyn FnMut(News<'_>),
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

    /// Searches, and calls `on_news` with the progress.
    ///
    /// # Errors
    /// If the cluster cannot run without a fault, or if none of the invariants applies to it.
    pub fn run(&self, on_news: &mut dyn FnMut(News<'_>)) -> Result<HuntReport, Error> {
        let scenario = self.conditions.clone().finish()?;
        let begun = Instant::now();
        let is_over = interrupt_at(begun + self.budget, &self.interrupted);
        let mut base = self.base(&scenario)?;
        let FirstRun { sizes, outcome } = self.try_out(&base, &is_over)?;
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
            Some(Err(Error::Library(first))) if is_find(&first) => {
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
        let ladder = Ladder {
            kinds: self.kinds.clone(),
            special: special.clone(),
            is_slow: Self::is_slow(&scenario, self.nodes),
        };
        let stages = plan::stages(&ladder, &scenario, &sizes, self.nodes.is_some());
        info!(?sizes, invariants = invariants.len(), is_slow = ladder.is_slow, "the search begins");
        let laboratory = Laboratory {
            registry: self.registry,
            base: &base,
            traits: scenario.node.traits,
            special,
            invariants,
            is_over,
            tested: Vec::new(),
            hangs: BTreeMap::new(),
        };
        let mut search = FaultSearch {
            hunt: self,
            laboratory,
            found: BTreeMap::new(),
            others: Vec::new(),
            begun,
            on_news,
        };
        let fault_free = Attempt::new(sizes[0], Vec::new());
        let ended = match failure {
            Some(failure) => search.repeat_first_run(&fault_free, Error::Library(failure)),
            None => search.follow(&stages),
        };
        search.report(ended, &stages, &fault_free)
    }

    /// Runs the cluster once without a fault. Later attempts that cannot run are left out, so a wrong scenario must fail here.
    fn try_out(&self, base: &ScenarioBuilder, is_over: &Interrupted) -> Result<FirstRun, Error> {
        let mut sizes = self.nodes.map_or_else(|| NODES.to_vec(), |nodes| vec![nodes]);
        let traits = base.clone().finish()?.node.traits;
        let experiment = loop {
            let fault_free = Attempt::new(sizes[0], Vec::new());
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
            base.set("workload.counted=healthy")?;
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
                match step.scouts_for {
                    Some(nodes) => self.scout(step, nodes)?,
                    None => self.examine(step)?,
                }
            }
            if !self.hunt.goes_on && !self.found.is_empty() {
                break;
            }
        }
        if self.found.is_empty() {
            self.examine_suspects()?;
        }
        self.compare_worst_find()
    }

    /// The library has failed in the first run, so no other invariant can be tested. It is a find if it fails again.
    fn repeat_first_run(&mut self, fault_free: &Attempt, failure: Error) -> Result<(), Halt> {
        // The first run had the first of these seeds.
        self.laboratory.test(std::slice::from_ref(fault_free), Seeds::Rate, 1)?;
        self.keep_crash(fault_free, Seeds::Rate)?;
        if self.found.is_empty() { Err(failure.into()) } else { Ok(()) }
    }

    /// Tests a small cluster. For each invariant, repeats the first attempt that clearly breaks it with `nodes`
    /// nodes.
    fn scout(&mut self, step: &Step, nodes: usize) -> Result<(), Halt> {
        self.laboratory.test(&step.attempts, Seeds::Search, step.runs)?;
        for invariant in 0..self.laboratory.invariants.len() {
            let hits = |attempt: &Attempt| self.laboratory.hits(attempt, invariant, Seeds::Search).hits;
            let clear = step.attempts.iter().find(|attempt| hits(attempt) > 1);
            if let Some(attempt) = clear.or_else(|| step.attempts.iter().find(|attempt| hits(attempt) > 0)) {
                let wanted = Attempt { nodes, ..attempt.clone() };
                if self.is_smaller(&wanted, invariant) {
                    self.examine(&Step::new(step.subject, vec![wanted]))?;
                }
            }
        }
        Ok(())
    }

    /// Runs the attempts of a step a few times, and tests those that break an invariant.
    fn examine(&mut self, step: &Step) -> Result<(), Halt> {
        self.laboratory.test(&step.attempts, Seeds::Search, step.runs)?;
        for invariant in 0..self.laboratory.invariants.len() {
            for attempt in &step.attempts {
                if self.laboratory.hits(attempt, invariant, Seeds::Search).hits > 0 {
                    self.try_to_prove(attempt, invariant)?;
                }
            }
        }
        let elapsed = self.begun.elapsed();
        (self.on_news)(News::Progress(elapsed.div_duration_f64(self.hunt.budget).min(1.0), elapsed));
        Ok(())
    }

    /// Keeps an attempt if it breaks an invariant in enough runs, with as few checks as possible.
    fn try_to_prove(&mut self, attempt: &Attempt, invariant: usize) -> Result<(), Halt> {
        if matches!(self.laboratory.invariants[invariant], Invariant::Library) {
            self.keep_crash(attempt, Seeds::Search)?;
        }
        let BreakRate { hits, runs } = self.laboratory.hits(attempt, invariant, Seeds::Search);
        let is_clear = hits == runs && !self.found.contains_key(&invariant);
        for checks in self.laboratory.invariants[invariant].checks() {
            if !is_clear && self.laboratory.invariants[invariant].has_unrelated_check(checks) {
                break;
            }
            let needed = Attempt { checks, ..attempt.clone() };
            if self.is_smaller(&needed, invariant)
                && self.laboratory.proves(&needed, invariant, Effort::Usual)?
            {
                return self.keep(needed, invariant);
            }
        }
        Ok(())
    }

    /// Keeps the first attempt in which the library has crashed. One such run is enough, however rare it is.
    fn keep_crash(&mut self, attempt: &Attempt, seeds: Seeds) -> Result<(), Halt> {
        if !self.has_crashed(attempt, seeds) || self.found.contains_key(&LIBRARY_INDEX) {
            return Ok(());
        }
        self.found.insert(LIBRARY_INDEX, attempt.clone());
        let plain = Attempt { checks: Invariant::Library.checks()[0], ..attempt.clone() };
        let is_plain = self.laboratory.proves(&plain, LIBRARY_INDEX, Effort::Usual)?;
        self.keep(if is_plain { plain } else { attempt.clone() }, LIBRARY_INDEX)
    }

    fn has_crashed(&self, attempt: &Attempt, seeds: Seeds) -> bool {
        let mut failures = self.laboratory.runs(attempt, seeds).filter_map(|(_, run)| run.failure.as_ref());
        failures.any(|failure| failure.kind != DriverFailureKind::Hang)
    }

    /// Keeps a crash of the library that the search has not examined, because its step is not complete or was about
    /// another invariant.
    fn keep_unexamined_crash(&mut self) {
        let mut attempts = self.laboratory.tested.iter().map(|tested| &tested.attempt);
        let crashed = attempts.find(|attempt| {
            let has_size = self.hunt.nodes.is_none_or(|nodes| attempt.nodes == nodes);
            has_size && Seeds::ALL.into_iter().any(|seeds| self.has_crashed(attempt, seeds))
        });
        if let Some(attempt) = crashed
            && !self.found.contains_key(&LIBRARY_INDEX)
        {
            self.found.insert(LIBRARY_INDEX, attempt.clone());
            self.others.clear();
        }
    }

    /// Gives the attempts that broke an invariant most often a thorough test.
    fn examine_suspects(&mut self) -> Result<(), Halt> {
        for invariant in 0..self.laboratory.invariants.len() {
            for attempt in self.suspects(invariant) {
                if matches!(self.laboratory.invariants[invariant], Invariant::Library) {
                    self.keep_crash(&attempt, Seeds::Search)?;
                }
                let plain =
                    Attempt { checks: self.laboratory.invariants[invariant].checks()[0], ..attempt.clone() };
                for suspect in [plain, attempt] {
                    if !self.found.contains_key(&invariant)
                        && self.laboratory.proves(&suspect, invariant, Effort::Thorough)?
                    {
                        self.keep(suspect, invariant)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// The attempts of the wanted size whose runs broke an invariant most often.
    fn suspects(&self, invariant: usize) -> Vec<Attempt> {
        let mut suspects = Vec::new();
        for TestedAttempt { attempt, .. } in &self.laboratory.tested {
            let BreakRate { hits, runs } = self.laboratory.hits(attempt, invariant, Seeds::Search);
            if hits > 0 && self.hunt.nodes.is_none_or(|nodes| attempt.nodes == nodes) {
                // One hit in a few runs says little, so each attempt counts as if it had further runs without one.
                suspects.push((hits as f64 / (runs + SEEDS) as f64, attempt));
            }
        }
        suspects.sort_by(|(left, _), (right, _)| right.total_cmp(left));
        suspects.into_iter().take(SUSPECTS).map(|(_, attempt)| attempt.clone()).collect()
    }

    /// Keeps a proven attempt, makes it smaller as long as it still breaks the invariant, and measures its rate. The
    /// search can end at any step, so each smaller attempt replaces the find immediately.
    fn keep(&mut self, mut attempt: Attempt, invariant: usize) -> Result<(), Halt> {
        self.found.insert(invariant, attempt.clone());
        let sentence = Counterexample { invariant, attempt: attempt.clone() }.sentence(&self.laboratory)?;
        (self.on_news)(News::Found(&sentence));
        loop {
            let simpler = simplifications(&attempt, &self.laboratory.special);
            let Some(smaller) = self.keep_first_proven(simpler, invariant)? else { break };
            attempt = smaller;
        }
        if self.hunt.nodes.is_none() {
            attempt = self.keep_first_proven(smaller_clusters(&attempt), invariant)?.unwrap_or(attempt);
        }
        self.laboratory.measure_rate(&attempt, invariant)
    }

    /// Replaces the find by the first of these attempts that breaks the invariant too, and returns this attempt.
    fn keep_first_proven(
        &mut self,
        attempts: Vec<Attempt>,
        invariant: usize,
    ) -> Result<Option<Attempt>, Halt> {
        let BreakRate { hits, runs } = self.laboratory.hits(&self.found[&invariant], invariant, Seeds::Check);
        // If the find itself depends on chance, a smaller one is likely to be rarer still.
        let effort = if hits < runs { Effort::Patient } else { Effort::Usual };
        for attempt in attempts {
            if self.laboratory.proves(&attempt, invariant, effort)?
                && self.laboratory.can_replace(&attempt, &self.found[&invariant], invariant)
            {
                self.found.insert(invariant, attempt.clone());
                return Ok(Some(attempt));
            }
        }
        Ok(None)
    }

    /// Tests the worst find with other durations, and collects other single faults that clearly break the same invariant.
    fn compare_worst_find(&mut self) -> Result<(), Halt> {
        let Some((&invariant, worst)) = self.found.first_key_value() else { return Ok(()) };
        let worst = worst.clone();
        self.laboratory.test(&worst.durations(), Seeds::Rate, SEEDS)?;
        let mut candidates: Vec<Attempt> = Vec::new();
        for TestedAttempt { attempt, .. } in &self.laboratory.tested {
            let BreakRate { hits, runs } = self.laboratory.hits(attempt, invariant, Seeds::Search);
            let is_single = matches!(&attempt.faults[..], [only] if !only.recurs())
                && (attempt.nodes, attempt.age) == (worst.nodes, None);
            if is_single && hits > 0 && hits == runs {
                candidates.push(Attempt { checks: worst.checks, ..attempt.clone() });
            }
        }
        candidates.sort_by_key(Attempt::size);
        for other in candidates {
            let is_new = self.others.iter().chain([&worst]).all(|known| !known.has_same_faults(&other));
            if is_new && self.laboratory.confirms(&other, invariant, Seeds::Check, &[FEW_SEEDS])? {
                self.others.push(other);
            }
        }
        Ok(())
    }

    /// Whether an attempt is smaller than the find for this invariant, or there is none.
    fn is_smaller(&self, attempt: &Attempt, invariant: usize) -> bool {
        self.found
            .get(&invariant)
            .is_none_or(|found| self.size(attempt, invariant) < self.size(found, invariant))
    }

    /// How large an attempt is. A check that is not about the invariant counts like a fault.
    fn size(&self, attempt: &Attempt, invariant: usize) -> (usize, AttemptSize) {
        let more = self.laboratory.invariants[invariant].has_unrelated_check(attempt.checks);
        (attempt.faults.len() + usize::from(more), attempt.size())
    }

    fn report(
        mut self,
        ended: Result<(), Halt>,
        stages: &[Stage],
        fault_free: &Attempt,
    ) -> Result<HuntReport, Error> {
        let mut unfinished = None;
        match ended {
            Ok(()) => {}
            Err(Halt::Early) => unfinished = Some(self.unfinished(stages, fault_free)),
            Err(Halt::Hang(run)) => {
                self.found
                    .entry(LIBRARY_INDEX)
                    .or_insert_with(|| self.laboratory.tested[run.attempt_index].attempt.clone());
                self.others.clear();
            }
            Err(Halt::Failed(error)) => return Err(error),
        }
        self.keep_unexamined_crash();
        let found = self.found.into_iter().map(|(invariant, attempt)| Counterexample { invariant, attempt });
        let found: Vec<_> = found.collect();
        HuntReport::new(&self.laboratory, &found, &self.others, self.hunt.nodes, unfinished)
    }

    /// The rest of the plan, and the time that all of it needs at the speed of the runs so far. `fault_free` is the
    /// attempt of the first run.
    fn unfinished(&self, stages: &[Stage], fault_free: &Attempt) -> Unfinished {
        let traits = &self.laboratory.traits;
        let mut finished_cost = fault_free.cost(traits);
        let mut broken_cost = 0.0f64;
        for TestedAttempt { attempt, runs, .. } in &self.laboratory.tested {
            finished_cost += runs.len() as f64 * attempt.cost(traits);
            if runs.values().any(|run| run.broken.contains(&true)) {
                broken_cost = broken_cost.max(attempt.cost(traits));
            }
        }
        let mut left = RUNS_OF_A_FIND * broken_cost;
        let mut untried = Vec::new();
        for step in stages.iter().flatten() {
            for attempt in &step.attempts {
                let lacking = self.laboratory.lacking_runs(attempt, step.runs);
                left += lacking as f64 * attempt.cost(traits);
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
