//! A case that is ready to run.

pub(crate) mod backend;
pub mod comparison;
mod unread;

use std::{slice, sync::Arc, time::Duration};

use humantime::format_duration;
use rumormill_protocol::{Error, Observations, Subject, subject::History};
use rumormill_results::{
    Environment, Labels, Point, Problem, Run, Severity::Warning, code, problem_if, try_duration, try_warm_up,
};
use rumormill_scenario::{Case, Mode, Phases, changed_settings, unused_keys, without_secrets};

use crate::{
    Backend, BootedCluster, Cluster, NodeFactory, Progress, Registry, ResourceNeeds, Settling,
    machine::environment, preload, workload::dictionary,
};

/// The largest harmless standard deviation of the number of full syncs, relative to its mean. They are only part
/// of the traffic.
const MAX_FULL_SYNC_DEVIATION: f64 = 0.2;

/// One configuration to measure: a protocol, its settings and the backend that runs it.
#[derive(Clone)]
pub struct Variant {
    /// The variant's label in results.
    pub name: String,
    /// The values of the swept keys.
    pub point: Point,
    /// Creates the nodes, or `None` for external programs.
    pub factory: Option<NodeFactory>,
    /// The scenario, with this variant's settings applied.
    pub case: Case,
    /// The backend that runs the nodes.
    pub backend: Arc<dyn Backend>,
    /// Whether to wait for steady traffic after the boot.
    pub settling: Settling,
    /// Whether the run is meant to find out if the CPU keeps up, so that an estimate is no reason to refuse it.
    pub may_overload: bool,
    /// Problems known in advance, which are added to the verdict.
    pub warnings: Vec<Problem>,
    /// The `[node]` keys that no protocol of the comparison declares, so that this library must read them.
    pub undeclared_settings: Vec<String>,
}

impl Variant {
    /// Creates a variant, named after its sync strategy if it has one and otherwise after its protocol.
    pub fn new(case: Case, factory: Option<&NodeFactory>, backend: Arc<dyn Backend>) -> Self {
        let subject = case.subject();
        let name = subject.gossip.sync.map_or(subject.name.as_str(), |sync| sync.strategy).to_owned();
        let warnings = [short_warm_up, rare_full_syncs, missing_packets]
            .iter()
            .filter_map(|check| check(&case))
            .collect();
        Self {
            name,
            point: Point::default(),
            factory: factory.cloned(),
            case,
            backend,
            settling: Settling::UntilSteady,
            may_overload: false,
            warnings,
            undeclared_settings: Vec::new(),
        }
    }

    /// Checks that this machine can run the variant, without starting it.
    ///
    /// # Errors
    /// If a program is missing or a resource is short.
    pub fn preflight(&self) -> Result<(), Error> {
        self.backend.check_installation()?;
        self.backend.check_capacity(self).map_err(|error| self.point.locate(error))
    }

    /// Returns a copy with the seed of repetition `number`, counting from 0.
    ///
    /// # Errors
    /// Fails if the new seed makes more nodes leave than the cluster has.
    pub fn repetition(&self, number: u64) -> Result<Self, Error> {
        Ok(Self { case: self.case.repetition(number)?, ..self.clone() })
    }

    /// Those of `all` that run at the same sweep point, including this one.
    pub fn peers<'a>(&self, all: &'a [Self]) -> impl Iterator<Item = &'a Self> {
        all.iter().filter(|other| self.point.agrees_with(&other.point))
    }

    /// Returns a copy limited to `threads` threads, unless the backend's thread count is fixed.
    #[must_use]
    pub fn with_threads(&self, threads: usize) -> Self {
        let backend = self.backend.with_threads(threads).unwrap_or_else(|| Arc::clone(&self.backend));
        Self { backend, ..self.clone() }
    }

    /// Estimates what a run needs. The estimate is empty if the backend rejects the variant.
    pub fn needs(&self) -> ResourceNeeds {
        self.backend.needs(self).unwrap_or_default()
    }

    /// Whether the nodes are external programs launched from a recipe.
    pub fn has_programs(&self) -> bool {
        self.case.mode() == Mode::Programs
    }

    /// Returns the node factory, for backends that need one.
    ///
    /// # Errors
    /// Fails if the variant has no factory.
    pub fn require_factory(&self) -> Result<&NodeFactory, Error> {
        let missing = || {
            Error::input(format!(
                "`{}` is not a built-in protocol or library, so it cannot run with `{}`",
                self.name, self.backend
            ))
            .hint("run external programs with `--program`")
        };
        self.factory.as_ref().ok_or_else(missing)
    }

    /// The command that starts the nodes, if they are a library in another process.
    pub fn command(&self) -> Option<&str> {
        self.factory.as_ref()?.command()
    }

    /// Keys that the user set but that do not affect this variant.
    pub fn unused_settings(&self, registry: &Registry) -> Vec<String> {
        match &self.factory {
            Some(factory) => factory.unused_settings(&self.case, registry.protocols()),
            None => unused_keys(&self.case, registry.protocols(), |_, _| false),
        }
    }

    /// Measures this variant on its backend.
    ///
    /// # Errors
    /// If its cluster cannot start or continue.
    pub fn measure(&self, progress: &mut dyn Progress) -> Result<Run, Error> {
        // The steps of a load test share their live state, so it may have the result of the previous one.
        let live = progress.live_run();
        if let Some(live) = live.upgrade() {
            live.lock().measured = None;
        }

        let mut run = self.backend.run(self, progress)?;
        run.mark_invalid_metrics();
        if let Some(live) = live.upgrade() {
            live.lock().measured = Some(run.metrics.clone());
        }
        Ok(run)
    }

    /// Like [`measure`](Self::measure), but also records the scenario and the machine, for a run that is saved.
    ///
    /// # Errors
    /// If its cluster cannot start or continue.
    pub fn measure_with_origin(
        &self,
        registry: &Registry,
        progress: &mut dyn Progress,
    ) -> Result<Run, Error> {
        let mut run = self.measure(progress)?;

        let origin = &mut run.origin;
        origin.scenario_toml =
            comparison::header(slice::from_ref(self)) + &without_secrets(self.case.to_toml_of_run());
        origin.changed_settings = changed_settings(&self.case, registry.protocols());
        origin.machine = Environment {
            socket_receive_buffer_bytes: origin.machine.socket_receive_buffer_bytes,
            socket_send_buffer_bytes: origin.machine.socket_send_buffer_bytes,
            crypto_provider: origin.machine.crypto_provider.take(),
            ..environment()
        };
        run.conditions.list_settings(&origin.changed_settings);
        if let Ok(protocol) = registry.protocols().find(&self.case.protocol) {
            run.conditions.list_node_units(protocol);
        }
        Ok(run)
    }

    /// An upper bound on the time from the end of boot to shutdown.
    pub fn duration_max(&self) -> Duration {
        let phases = &self.case.phases;

        let cool_down = phases.cool_down + self.case.drain_duration_max();
        preload::duration_max(&self.case)
            + phases.warm_up
            + phases.measure
            + cool_down
            + self.case.crash_round_duration_max()
    }

    /// Boots and measures a cluster that a backend has started, then shuts it down, even on error.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    pub fn drive(&self, mut cluster: Box<dyn Cluster>, progress: &mut dyn Progress) -> Result<Run, Error> {
        let measured = self.boot_and_measure(cluster.as_mut(), progress);
        cluster.shut_down();
        measured
    }

    fn boot_and_measure(&self, cluster: &mut dyn Cluster, progress: &mut dyn Progress) -> Result<Run, Error> {
        let transport = cluster.transport_setup();
        let reports = cluster.reports(self.case.subject().reports);
        if !reports.contains(Observations::WRITES) && self.case.traced_workload().is_some() {
            return Err(self.case.unsupported_error("writes"));
        }

        let mut booted = BootedCluster::boot(&self.case, self.settling, cluster, progress)?;
        let mut run = booted.measure(&self.case)?;
        run.verdict.extend(self.warnings.iter().cloned().chain(dictionary::problem(&self.case)));
        booted.measure_crashes(&self.case, &mut run)?;
        if let Some(read) = cluster.settings_read().filter(|_| !run.verdict.unfinished) {
            run.verdict.extend(unread::check(&self.undeclared_settings, &read)?);
        }

        run.labels = Labels {
            scenario: self.case.name.clone(),
            variant: self.name.clone(),
            protocol: self.case.subject().name.clone(),
            point: self.point.clone(),
        };
        run.details.optimizations.splice(..0, transport.optimizations);
        run.origin.machine.socket_receive_buffer_bytes = transport.socket_receive_buffer_bytes;
        run.origin.machine.socket_send_buffer_bytes = transport.socket_send_buffer_bytes;
        run.origin.machine.crypto_provider = transport.crypto_provider;
        Ok(run)
    }
}

fn short_warm_up(case: &Case) -> Option<Problem> {
    let warm_up = case.phases.warm_up;
    let needed = case.time_until_steady();
    problem_if!(
        (Phases::MAX_AUTO_WARM_UP..needed).contains(&warm_up),
        Warning,
        code::SHORT_WARM_UP,
        "The warm-up was {}, but traffic takes longer to reach a steady state, so the metrics may be off. {}",
        format_duration(warm_up),
        try_warm_up(needed.as_secs_f64())
    )
}

fn missing_packets(case: &Case) -> Option<Problem> {
    let cause = if case.has_default_fidelity() {
        "Simulating packets would take a run of this command over five CPU-minutes or 4 GB, so it uses message \
         fidelity. That"
    } else {
        "Message fidelity"
    };
    problem_if!(
        case.mode() == Mode::Messages && case.needs_quic_fidelity(),
        Warning,
        "no-congestion-control",
        "{cause} has no congestion control, so real nodes may be much slower in this scenario. Use --fidelity quic, \
         which takes longer."
    )
}

/// Each node starts a full sync in the measured phase with some probability, so their number is binomial.
fn rare_full_syncs(case: &Case) -> Option<Problem> {
    let nodes = case.cluster.nodes;
    let interval = |subject: &Subject| match &subject.state.history {
        // Without earlier writes, such nodes have little to resend.
        _ if subject.state.writes_are_events && case.past_write_count() == 0.0 => None,
        Some(History::Log(log)) => Some(log.exchange_interval(nodes)),
        _ => Some(
            subject.gossip.full_sync_interval?
                * subject.gossip.full_sync_scale.map_or(1, |scale| scale(nodes)),
        ),
    };
    let interval = case.subjects().filter_map(interval).max()?;

    let probability = case.phases.measure.div_duration_f64(interval);
    let expected = probability * nodes as f64 * case.repetition_count() as f64;
    problem_if!(
        1.0 - probability > expected * MAX_FULL_SYNC_DEVIATION.powi(2),
        Warning,
        "unsteady-traffic",
        "Only a few nodes start a full sync during the measured phase, so bandwidth depends on the seed. {}",
        try_duration(interval.as_secs_f64())
    )
}
