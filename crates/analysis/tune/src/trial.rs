//! Simulated runs of some settings, several at the same time with one thread each.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_harness::{Error, MeasuredVariant, Registry, Variant};
use rumormill_metrics::{Histogram, detection};
use rumormill_scenario::{Fault, FaultKind, FaultSettings, Scenario, ScenarioBuilder, Victims};
use rumormill_sim::{Sim, simulate_all};
use rumormill_sweep::SweepProgress;
use tracing::{debug, info};

use crate::choice::Choice;

const HOUR: Duration = Duration::from_secs(3_600);

/// The time from one added crash to the next.
const CRASH_EVERY: Duration = Duration::from_secs(3);

/// The shortest run with added crashes. Other nodes stop while the news of a crash spreads.
const CRASHING_MIN: Duration = Duration::from_secs(30);

/// The largest number of added crashes in one run. A tenth of the nodes is the limit in small clusters.
const CRASHES_OF_RUN: usize = 90;

/// Work for the news of a stop or a crash, as seconds of quiet time.
const SECONDS_OF_NEWS: f64 = 10.0;

/// The work of a whole search, relative to the first test.
const ALL_WORK: f64 = 5.0;

/// Number of seeds that are reserved for the runs of one search. So two searches have no run in common.
const SEEDS: u64 = 10_000;

/// Number of searches with different seeds. All their runs have seeds that a scenario accepts.
const SEARCHES: u64 = 1 << 40;

/// The seed of the first run of a search, for the seed of its scenario.
pub(crate) const fn first_seed(seed: u64) -> u64 {
    seed.wrapping_sub(1) % SEARCHES * SEEDS + 1
}

/// The simulated runs that test some settings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Effort {
    /// The number of crashes. They are added to the scenario.
    pub(crate) crashes: usize,
    /// Simulated time without added crashes.
    pub(crate) hours: f64,
}

/// The metrics of all runs with the same settings.
#[derive(Clone, Debug, Default)]
pub(crate) struct TrialResult {
    /// The times until all nodes knew of a crash. If some node never learned of it, this is the time until the end of the run.
    pub(crate) detections: Histogram,
    pub(crate) false_deaths: u64,
    seconds: f64,
    /// The duration of the runs without added crashes.
    quiet_seconds: f64,
    /// The bytes of a node in these runs: in total, for probes, and for news about members.
    wire_bytes: f64,
    probe_bytes: f64,
    news_bytes: f64,
}

impl TrialResult {
    fn from_run(TrialRun { variant: planned, has_added_crashes }: &TrialRun, done: &MeasuredVariant) -> Self {
        let run = &done.variant;
        let seconds = run.measured_seconds;
        let mut measured = Self { false_deaths: run.detection.false_positives, seconds, ..Self::default() };
        if let Some(known) = done.record.histograms.get(detection::ALL_DEAD) {
            measured.detections.add(known);
        }
        if let Some(unknown) = &run.detection.all_dead_us.at_least {
            let waited = planned.scenario.phases.cool_down.as_micros() as u64;
            measured.detections.add_entries([(waited, unknown.missing)]);
        }
        if !*has_added_crashes {
            let causes = &run.bandwidth.by_cause_bytes_per_node_per_second;
            let rate = |cause: &str| causes.get(cause).copied().unwrap_or_default();
            let probes = rate("probe") + rate("ack") + rate("indirect");
            let news = rate("news");
            // Most packets are probes or news, so these share the headers.
            let headers = 1.0 + rate("ip-udp-headers") / (probes + news).max(1.0);
            let wire_bytes_per_second = run.bandwidth.wire_bytes_per_node_per_second.mean;
            measured.wire_bytes = wire_bytes_per_second * seconds;
            measured.probe_bytes = probes * headers * seconds;
            measured.news_bytes = news * headers * seconds;
            measured.quiet_seconds = seconds;
        }
        measured
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.detections.add(&other.detections);
        self.false_deaths += other.false_deaths;
        self.seconds += other.seconds;
        self.quiet_seconds += other.quiet_seconds;
        self.wire_bytes += other.wire_bytes;
        self.probe_bytes += other.probe_bytes;
        self.news_bytes += other.news_bytes;
    }

    pub(crate) fn hours(&self) -> f64 {
        self.seconds / HOUR.as_secs_f64()
    }

    /// Live nodes declared dead per hour. 0 for a single one, because it can be chance.
    pub(crate) fn certain_deaths_per_hour(&self) -> f64 {
        if self.false_deaths > 1 { self.false_deaths_per_hour() } else { 0.0 }
    }

    /// Live nodes declared dead per hour.
    pub(crate) fn false_deaths_per_hour(&self) -> f64 {
        self.false_deaths as f64 / self.hours()
    }

    /// Bytes per node and second.
    pub(crate) fn wire(&self) -> f64 {
        self.wire_bytes / self.quiet_seconds
    }

    /// The part of [`wire`](Self::wire) for probes.
    pub(crate) fn probe_wire(&self) -> f64 {
        self.probe_bytes / self.quiet_seconds
    }

    /// The part of [`wire`](Self::wire) for news about members.
    pub(crate) fn news_wire(&self) -> f64 {
        self.news_bytes / self.quiet_seconds
    }

    /// A quantile of the times until all nodes know of a crash, in seconds.
    pub(crate) fn detection(&self, share: f64) -> f64 {
        self.detections.quantile(share) as f64 / 1e6
    }
}

/// Runs the scenario with different settings.
pub(crate) struct TrialRunner<'a> {
    pub(crate) builder: ScenarioBuilder,
    /// Each node stops for this time once an hour, besides the faults of the scenario.
    pub(crate) pause: Option<Duration>,
    pub(crate) seed: u64,
    /// How long a run waits until all nodes know of its last crash.
    pub(crate) cool_down: Duration,
    pub(crate) registry: &'a Registry,
    pub(crate) progress: &'a mut dyn SweepProgress,
    pub(crate) work: WorkProgress,
}

/// The progress of a search. Work is measured in seconds of a quiet node.
pub(crate) struct WorkProgress {
    pub(crate) begun: Instant,
    pub(crate) planned: f64,
    pub(crate) done: f64,
}

/// A planned run.
struct TrialRun {
    variant: Variant,
    has_added_crashes: bool,
}

impl TrialRunner<'_> {
    /// The scenario with these settings. Stops last `harder` times as long, and `harder` times as many packets are lost.
    pub(crate) fn scenario(&self, choice: Option<Choice>, harder: u32) -> Result<Scenario, Error> {
        let mut builder = self.builder.clone();
        if let Some(choice) = choice {
            choice.apply(&mut builder)?;
        }
        let mut scenario = builder.finish()?;
        if let Some(pause) = self.pause {
            scenario.faults.push(Fault {
                lasts: Some(pause),
                settings: FaultSettings { every: HOUR, during: HOUR, ..FaultSettings::default() },
                ..fault(FaultKind::Pause, scenario.cluster.nodes)
            });
        }
        scenario.network.loss = (scenario.network.loss * f64::from(harder)).min(1.0);
        for between in &mut scenario.between {
            between.scale_loss(f64::from(harder));
        }
        for fault in &mut scenario.faults {
            fault.settings.loss = (fault.settings.loss * f64::from(harder)).min(1.0);
            if let Some(lasts) = fault.lasts.filter(|_| fault.kind.holds_up()) {
                // A fault that recurs must end before it begins again.
                let longest =
                    if fault.recurs() { (fault.settings.every / 2).max(lasts) } else { Duration::MAX };
                fault.lasts = Some((lasts * harder).min(longest));
            }
        }
        Ok(scenario)
    }

    /// Tests settings.
    ///
    /// # Errors
    /// If a simulation fails, or the user interrupts the search.
    pub(crate) fn test(&mut self, choice: Choice, harder: u32, effort: Effort) -> Result<TrialResult, Error> {
        info!(?choice, harder, effort.crashes, effort.hours, "testing settings");
        self.test_scenario(&self.scenario(Some(choice), harder)?, effort)
    }

    /// Tests a scenario whose faults happen all the time.
    pub(crate) fn test_scenario(
        &mut self,
        scenario: &Scenario,
        effort: Effort,
    ) -> Result<TrialResult, Error> {
        let runs = self.plan_runs(scenario, effort)?;
        self.simulate(&runs)
    }

    /// Runs a scenario with its own phases and faults, each time with a different seed.
    pub(crate) fn repeat(&mut self, scenario: &Scenario, times: u32) -> Result<TrialResult, Error> {
        let runs: Result<Vec<_>, _> =
            (0..times).map(|_| self.with_next_seed(scenario.clone(), false)).collect();
        self.simulate(&runs?)
    }

    fn simulate(&mut self, runs: &[TrialRun]) -> Result<TrialResult, Error> {
        let work = &mut self.work;
        if work.planned == 0.0 {
            work.planned = runs.iter().map(TrialRun::work).sum::<f64>() * ALL_WORK;
        }
        let variants: Vec<_> = runs.iter().map(|run| run.variant.clone()).collect();
        let mut results = vec![None; runs.len()];
        simulate_all(&variants, &self.progress.interruption(), |at, measured| {
            results[at] = Some(TrialResult::from_run(&runs[at], &measured));
            work.done += runs[at].work();
            let share = (work.done / work.planned).min(1.0);
            let elapsed = work.begun.elapsed();
            self.progress.share(share, Some(elapsed.mul_f64(1.0 / share - 1.0)), elapsed);
        })?;
        self.progress.check_interruption()?;
        let mut all = TrialResult::default();
        for result in results.iter().flatten() {
            all.add(result);
        }
        debug!(wire = all.wire(), detection_p99 = all.detection(0.99), all.false_deaths, "tested settings");
        Ok(all)
    }

    /// The runs of a test, each with its own seed. The faults happen all the time, so runs can have any length.
    fn plan_runs(&mut self, scenario: &Scenario, effort: Effort) -> Result<Vec<TrialRun>, Error> {
        let crashes = (scenario.cluster.nodes / 10).clamp(1, CRASHES_OF_RUN);
        let crashing = (CRASH_EVERY * crashes as u32).max(CRASHING_MIN);
        let quiet = HOUR.mul_f64(effort.hours / effort.hours.ceil().max(2.0));
        let mut runs = Vec::new();
        for _ in 0..HOUR.mul_f64(effort.hours).div_duration_f64(quiet).round().max(1.0) as usize {
            runs.push(self.run(scenario, quiet, 0)?);
        }
        for _ in 0..effort.crashes.div_ceil(crashes) {
            runs.push(self.run(scenario, crashing, crashes)?);
        }
        Ok(runs)
    }

    fn run(&mut self, scenario: &Scenario, length: Duration, crashes: usize) -> Result<TrialRun, Error> {
        let mut scenario = scenario.clone();
        let nodes = scenario.cluster.nodes;
        scenario.phases.measure = length;
        scenario.phases.cool_down = if crashes > 0 { self.cool_down } else { Duration::ZERO };
        for fault in &mut scenario.faults {
            fault.settings.during = fault.settings.during.min(length);
            let most = nodes - crashes;
            if !fault.kind.stops_nodes() && fault.nodes.named().is_none() && fault.nodes.count(nodes) > most {
                fault.nodes = Victims::Count(most);
            }
        }
        if crashes > 0 {
            scenario.faults.push(Fault { over: length, ..fault(FaultKind::Crash, crashes) });
        }
        self.with_next_seed(scenario, crashes > 0)
    }

    fn with_next_seed(&mut self, mut scenario: Scenario, has_added_crashes: bool) -> Result<TrialRun, Error> {
        scenario.run.seed = self.seed;
        self.seed += 1;
        scenario.update_plan()?;
        let protocol = self.registry.named("protocol", &scenario.protocol)?;
        let backend = Arc::new(Sim::from_settings(&scenario.run));
        Ok(TrialRun { variant: Variant::new(scenario, protocol, backend), has_added_crashes })
    }
}

impl TrialRun {
    /// The expected work, in seconds of a quiet node.
    fn work(&self) -> f64 {
        let Scenario { cluster, phases, plan, .. } = &self.variant.scenario;
        let mut events = 0.0;
        for fault in &plan.faults {
            // In a short run, a recurring fault hits only some of its nodes.
            let every = fault.settings.every.max(phases.measure);
            events += fault.nodes.len() as f64 * phases.measure.div_duration_f64(every);
        }
        cluster.nodes as f64 * (phases.measure.as_secs_f64() + events * SECONDS_OF_NEWS)
    }
}

/// A fault at the start of the measured phase.
fn fault(kind: FaultKind, nodes: usize) -> Fault {
    Fault {
        at: Duration::ZERO,
        kind,
        nodes: Victims::Count(nodes),
        apart_from: None,
        over: Duration::ZERO,
        lasts: None,
        settings: FaultSettings::default(),
    }
}
