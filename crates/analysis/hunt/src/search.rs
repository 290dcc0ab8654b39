use std::{
    mem,
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_harness::{Error, Interrupted, Registry, cores};
use rumormill_metrics::VariantResult;
use rumormill_protocol::{Purpose, generator, stream};
use rumormill_scenario::{FaultKind, Scenario, ScenarioBuilder};
use rumormill_sim::simulate_all;
use tracing::info;

use crate::{
    HuntReport, Invariant,
    attempt::{Attempt, AttemptSize, Checks},
    laboratory::{BreakRate, Laboratory, NEW_SEEDS, SEEDS, SearchStage, interrupt_at},
    ladder::Ladder,
};

/// The number of runs that decide whether an attempt deserves more of them.
const SCREENING_RUNS: u64 = 3;

/// The number of random combinations that are tested together.
const COMBINATIONS_PER_BATCH: usize = 16;

/// The sizes of clusters if the user does not choose one. The second one follows if nothing breaks the first one.
const NODES: [usize; 2] = [3, 8];

/// The size of a cluster for faults that no small cluster shows.
const MORE_NODES: usize = 32;

/// In a larger cluster, a search first tests those faults that break a cluster of this size.
const SCOUTED_NODES: usize = 50;

/// The time of a write that can disappear.
const EARLY_WRITE_TIME: Duration = Duration::from_secs(1);

/// The shares of the budget after which a search stops to look for more faults, and to make its finds smaller. The rest of the time shows how
/// often new seeds break the cluster.
const SEARCH_BUDGET_SHARE: f64 = 0.7;
const SHRINK_BUDGET_SHARE: f64 = 0.85;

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
    /// The invariants to test. Those that do not apply to the protocol are left out.
    pub invariants: Vec<Invariant>,
    /// The longest duration of the search.
    pub budget: Duration,
    /// Whether the search goes on after the first find.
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

/// An attempt that breaks an invariant.
#[derive(Clone)]
pub(crate) struct Counterexample {
    pub(crate) invariant: usize,
    pub(crate) attempt: Attempt,
}

/// A running search.
struct FaultSearch<'a, 'b> {
    laboratory: Laboratory<'a>,
    ladder: Ladder,
    found: Vec<Counterexample>,
    /// Earlier finds that new seeds did not repeat.
    refuted: Vec<Counterexample>,
    begun: Instant,
    budget: Duration,
    on_news: &'b mut dyn FnMut(News<'_>),
}

impl Hunt<'_> {
    /// Searches, and calls `on_news` with the progress.
    ///
    /// # Errors
    /// If the cluster cannot run without a fault, or if none of the invariants applies to it.
    pub fn run(&self, on_news: &mut dyn FnMut(News<'_>)) -> Result<HuntReport, Error> {
        let scenario = self.conditions.clone().finish()?;
        let begun = Instant::now();
        let budget = self.budget;
        let mut base = self.base(&scenario)?;
        let (sizes, run) = self.try_out(&base, begun + budget)?;
        let mut invariants = self.invariants.clone();
        invariants.retain(|invariant| invariant.applies(&run));
        if invariants.is_empty() {
            let problem = format!("--invariants: none of these applies to {}", scenario.protocol);
            return Err(Error::BadInput(problem));
        }
        if invariants.iter().any(|invariant| matches!(invariant, Invariant::Values)) {
            // Add an early write, so that the nodes have data when the faults begin.
            base.add_write(EARLY_WRITE_TIME);
        }
        let special = self.registry.special_nodes(&base.clone().finish()?);
        let mut ladder = Ladder { kinds: self.kinds.clone(), special: special.clone(), is_slow: false };
        let runs = SCREENING_RUNS * ladder.singles(sizes[0], 1).iter().flatten().count() as u64;
        let needed = begun.elapsed().mul_f64(runs as f64 / cores() as f64);
        // Double the estimate, because confirming and shrinking the finds takes as long as the search.
        ladder.is_slow = 2 * needed > budget.mul_f64(SEARCH_BUDGET_SHARE);
        info!(?sizes, invariants = invariants.len(), is_slow = ladder.is_slow, "the search begins");
        let laboratory = Laboratory {
            registry: self.registry,
            base: &base,
            traits: scenario.node.traits,
            special,
            invariants,
            interrupted: Arc::clone(&self.interrupted),
            stage: SearchStage { first: 0, deadline: begun + budget.mul_f64(SHRINK_BUDGET_SHARE) },
            tested: Vec::new(),
        };
        let mut search = FaultSearch {
            laboratory,
            ladder,
            found: Vec::new(),
            refuted: Vec::new(),
            begun,
            budget,
            on_news,
        };
        if !scenario.faults.is_empty() {
            search.examine(&[Attempt::new(scenario.cluster.nodes, scenario.faults.clone())])?;
        }
        let mut smallest = Vec::new();
        while smallest.is_empty() && !search.is_over() {
            if self.goes_on || search.found.is_empty() {
                search.climb(self, &sizes)?;
            }
            smallest = search.shrink_finds(self.nodes.is_some())?;
        }
        let others = search.find_other_faults(smallest.first())?;
        let report = HuntReport::new(&search.laboratory, &smallest, &others, self.nodes)?;
        if report.finds.is_empty() && report.tested.faults == 0 {
            let seconds = begun.elapsed().as_secs();
            let problem =
                format!("no fault was tested within {seconds} s: use fewer nodes, or a longer budget");
            return Err(Error::Failed(problem));
        }
        Ok(report)
    }

    /// Runs the cluster once without a fault. Returns the sizes of clusters that can run. Later attempts that cannot run are left out, so a
    /// wrong scenario must fail here.
    fn try_out(
        &self,
        base: &ScenarioBuilder,
        deadline: Instant,
    ) -> Result<(Vec<usize>, VariantResult), Error> {
        let mut sizes = self.nodes.map_or_else(|| NODES.to_vec(), |nodes| vec![nodes]);
        let traits = base.clone().finish()?.node.traits;
        let experiment = loop {
            let quiet = Attempt::new(sizes[0], Vec::new());
            match rumormill_sim::simulated(quiet.scenario(base, &traits)?, self.registry) {
                // Some protocols need more nodes than others.
                Err(_) if sizes.len() > 1 => sizes.remove(0),
                checked => break checked?,
            };
        };
        let begun = Instant::now();
        let interrupted = interrupt_at(deadline, &self.interrupted);
        let mut quiet = None;
        simulate_all(&experiment.variants, &interrupted, |_, run| quiet = Some(run.variant))?;
        match quiet {
            Some(run) => Ok((sizes, run)),
            None => Err(Error::Failed(format!(
                "no run with {} nodes ended within {} s, so nothing was tested: use fewer nodes, or a longer budget",
                sizes[0],
                begun.elapsed().as_secs()
            ))),
        }
    }

    /// The conditions without faults.
    fn base(&self, scenario: &Scenario) -> Result<ScenarioBuilder, Error> {
        let mut base = self.conditions.clone();
        base.set("on=sim")?;
        base.set_faults(&[])?;
        if self.invariants.iter().any(|invariant| matches!(invariant, Invariant::Limit(_))) {
            // Count only healthy nodes, because nodes that a fault hits cannot keep a limit.
            base.set("workload.counted=healthy")?;
            if !scenario.has_writes() {
                base.set("workload.writes_per_second=1")?;
            }
        }
        Ok(base)
    }
}

impl FaultSearch<'_, '_> {
    /// Tests faults, from small ones to large ones.
    fn climb(&mut self, hunt: &Hunt<'_>, sizes: &[usize]) -> Result<(), Error> {
        let mut nodes = 0;
        for &size in sizes {
            nodes = size;
            self.examine(&[Attempt::new(nodes, Vec::new())])?;
            // Late restarts need a long run that costs more than ten others, so slow protocols skip them.
            if !self.ladder.is_slow {
                self.scout(vec![self.ladder.late_restarts(nodes)], nodes)?;
            }
            if nodes > 2 * SCOUTED_NODES {
                self.scout(self.ladder.singles(SCOUTED_NODES, 1), nodes)?;
            }
            if self.is_done(hunt) {
                return Ok(());
            }
            self.test_steps(self.ladder.singles(nodes, 1))?;
            if self.is_done(hunt) {
                return Ok(());
            }
        }
        if self.ladder.is_slow {
            self.scout(vec![self.ladder.late_restarts(nodes)], nodes)?;
        }
        let mut larger = vec![self.ladder.pairs(nodes)];
        for hit in [2, nodes / 8, nodes / 4] {
            if hit > 1 && hit <= nodes / 4 {
                larger.extend(self.ladder.singles(nodes, hit));
            }
        }
        if hunt.nodes.is_none() {
            larger.extend(self.ladder.singles(MORE_NODES, 1));
        }
        let mut larger = larger.into_iter();
        let mut random = generator(stream(1, Purpose::Faults, None));
        while !self.is_done(hunt) {
            let combined =
                (0..COMBINATIONS_PER_BATCH).map(|_| self.ladder.combination(nodes, &mut random)).collect();
            self.test_steps(larger.next().into_iter().chain([combined]).collect())?;
        }
        Ok(())
    }

    /// Tests a small cluster, and then the smallest faults that break it in a cluster of the wanted size.
    fn scout(&mut self, steps: Vec<Vec<Attempt>>, nodes: usize) -> Result<(), Error> {
        let known = mem::take(&mut self.found);
        self.test_steps(steps)?;
        let mut scouted = mem::replace(&mut self.found, known);
        scouted.sort_by_key(|found| (found.invariant, found.attempt.size()));
        scouted.dedup_by_key(|found| found.invariant);
        for Counterexample { attempt, .. } in scouted {
            self.test_steps(vec![vec![Attempt { nodes, ..attempt }]])?;
        }
        Ok(())
    }

    fn test_steps(&mut self, steps: Vec<Vec<Attempt>>) -> Result<(), Error> {
        for step in steps {
            if self.is_over() {
                return Ok(());
            }
            self.examine(&step)?;
        }
        Ok(())
    }

    /// Whether the search has found enough, or its time is over.
    fn is_done(&self, hunt: &Hunt<'_>) -> bool {
        self.is_over() || !hunt.goes_on && !self.found.is_empty()
    }

    /// Whether the rest of the time is needed to make the finds smaller.
    fn is_over(&self) -> bool {
        let is_late = self.begun.elapsed() > self.budget.mul_f64(SEARCH_BUDGET_SHARE);
        self.laboratory.is_over() || is_late && !self.found.is_empty()
    }

    /// Tests some attempts, and keeps those that break an invariant.
    fn examine(&mut self, attempts: &[Attempt]) -> Result<(), Error> {
        let mut screened = attempts.to_vec();
        for attempt in attempts {
            // After another crash, fewer than two nodes would be healthy, and could not declare each other dead.
            if attempt.checks.crash && attempt.hit() + 3 > attempt.nodes {
                let checks = Checks { crash: false, ..attempt.checks };
                screened.push(Attempt { checks, ..attempt.clone() });
            }
        }
        // The runs of an old cluster take long, and its mistakes do not depend on chance.
        let is_old = attempts.iter().any(|attempt| attempt.age.is_some());
        self.laboratory.test(&screened, if is_old { 1 } else { SCREENING_RUNS })?;
        for attempt in &screened {
            for invariant in 0..self.laboratory.invariants.len() {
                if self.laboratory.hits(attempt, invariant).hits > 0 && !self.is_known(attempt, invariant) {
                    self.find(attempt, invariant)?;
                }
            }
        }
        let elapsed = self.begun.elapsed();
        (self.on_news)(News::Progress(elapsed.div_duration_f64(self.budget).min(1.0), elapsed));
        Ok(())
    }

    /// Whether an earlier find makes an attempt uninteresting: the same invariant breaks with the same faults for a shorter time, or the attempt
    /// has several faults.
    fn is_known(&self, attempt: &Attempt, invariant: usize) -> bool {
        let is_refuted =
            |found: &Counterexample| found.invariant == invariant && found.attempt.faults == attempt.faults;
        self.refuted.iter().any(is_refuted)
            || self.found.iter().any(|found| {
                let needs_more = self.laboratory.invariants[invariant].needs_more(found.attempt.checks);
                found.invariant == invariant
                    && found.attempt.age == attempt.age
                    && !needs_more
                    && (attempt.faults.len() > 1 || found.attempt.has_same_faults(attempt))
            })
    }

    /// Keeps an attempt if it breaks an invariant in enough runs, with as few checks as possible.
    fn find(&mut self, attempt: &Attempt, invariant: usize) -> Result<(), Error> {
        let BreakRate { hits, runs } = self.laboratory.hits(attempt, invariant);
        let is_clear = hits == runs && self.found.iter().all(|found| found.invariant != invariant);
        for checks in self.laboratory.invariants[invariant].checks() {
            let needed = Attempt { checks, ..attempt.clone() };
            if !is_clear && self.laboratory.invariants[invariant].needs_more(checks) {
                return Ok(());
            }
            if self.laboratory.confirm(&needed, invariant)? {
                let found = Counterexample { invariant, attempt: needed };
                (self.on_news)(News::Found(&found.sentence(&self.laboratory)));
                self.found.push(found);
                return Ok(());
            }
        }
        Ok(())
    }

    /// For each broken invariant, the smallest attempt that breaks it, also with new seeds. The smallest ones come first. Drops finds that new
    /// seeds refute.
    fn shrink_finds(&mut self, is_fixed: bool) -> Result<Vec<Counterexample>, Error> {
        let mut shrunk = Vec::new();
        for invariant in 0..self.laboratory.invariants.len() {
            let counterexamples = self.found.iter().filter(|found| found.invariant == invariant);
            if let Some(found) = counterexamples.min_by_key(|found| self.size(found)) {
                info!("making a find smaller: {}", found.sentence(&self.laboratory));
                let steps = self.laboratory.shrink(found.attempt.clone(), invariant, is_fixed)?;
                shrunk.push((invariant, steps));
            }
        }
        info!(finds = shrunk.len(), "repeating the finds with new seeds");
        let search = self.laboratory.stage;
        self.laboratory.stage = SearchStage { first: NEW_SEEDS, deadline: self.begun + self.budget };
        let mut smallest = Vec::new();
        for (invariant, steps) in shrunk {
            let mut repeated = None;
            for attempt in steps.iter().rev() {
                if repeated.is_none() && self.laboratory.test_with_new_seeds(attempt, invariant)? {
                    repeated = Some(Counterexample { invariant, attempt: attempt.clone() });
                }
            }
            if repeated.is_none() {
                self.found.retain(|found| found.invariant != invariant || found.attempt != steps[0]);
                info!("new seeds did not repeat a find");
                self.refuted.push(Counterexample { invariant, attempt: steps[0].clone() });
            }
            smallest.extend(repeated);
        }
        if smallest.is_empty() {
            self.laboratory.stage = search;
        }
        // Among finds of the same size, the most important invariant comes first.
        smallest.sort_by_key(|found| (self.size(found), found.invariant));
        Ok(smallest)
    }

    /// Other single faults that clearly break the same invariant as the smallest find, with new seeds. Also tests the find with other durations.
    fn find_other_faults(&mut self, smallest: Option<&Counterexample>) -> Result<Vec<Attempt>, Error> {
        let Some(Counterexample { invariant, attempt: first }) = smallest else { return Ok(Vec::new()) };
        self.laboratory.test(&first.durations(), SEEDS)?;
        let mut others: Vec<Attempt> = Vec::new();
        for Counterexample { attempt, .. } in self.found.iter().filter(|found| found.invariant == *invariant)
        {
            let is_new = others.iter().chain([first]).all(|other| !other.has_same_faults(attempt));
            if is_new && attempt.faults.len() == 1 {
                others.push(attempt.clone());
            }
        }
        self.laboratory.test(&others, SEEDS / 4)?;
        others.retain(|other| self.laboratory.breaks(other, *invariant));
        Ok(others)
    }

    /// How large a find is. A check that is not about the invariant counts like a fault.
    fn size(&self, Counterexample { invariant, attempt }: &Counterexample) -> (usize, AttemptSize) {
        let more = self.laboratory.invariants[*invariant].needs_more(attempt.checks);
        (attempt.faults.len() + usize::from(more), attempt.size())
    }
}
