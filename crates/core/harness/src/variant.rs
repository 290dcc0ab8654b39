//! A case that is ready to run.

use std::{slice, sync::Arc, time::Duration};

use rumormill_protocol::{Error, NodeKind, UnreportedData};
use rumormill_results::{Environment, Labels, Point, Problem, Run};
use rumormill_scenario::{Scenario, changed_settings, unused_keys};

use crate::{
    Backend, BootedCluster, Cluster, NodeFactory, Progress, Registry, ResourceNeeds,
    comparison::{self, unsupported_trace},
    machine::environment,
    preload,
    workload::dictionary,
};

/// One configuration to measure: a protocol, its settings and the backend that runs it.
#[derive(Clone)]
pub struct Variant {
    /// The variant's label in results.
    pub name: &'static str,
    /// The values of the swept keys.
    pub point: Point,
    /// The protocol's name in results.
    pub protocol: &'static str,
    /// Creates the nodes, or `None` for external programs.
    pub factory: Option<NodeFactory>,
    /// The scenario, with this variant's settings applied.
    pub scenario: Scenario,
    /// The backend that runs the nodes.
    pub backend: Arc<dyn Backend>,
    /// Problems known in advance, which are added to the verdict.
    pub warnings: Vec<Problem>,
}

impl Variant {
    /// Creates a variant, named after its sync strategy if it has one and otherwise after its protocol.
    pub fn new(mut scenario: Scenario, factory: &NodeFactory, backend: Arc<dyn Backend>) -> Self {
        // Resolve `auto` once, so that saved runs, load steps and replays all keep the same choice.
        if backend.fidelity().is_some() {
            scenario.run.fidelity = factory.fidelity(&scenario);
        }

        let name = scenario.node.capabilities.sync.map_or(factory.name(), |sync| sync.strategy);
        Self {
            name,
            factory: Some(factory.clone()),
            ..Self::without_factory(scenario, factory.name(), backend)
        }
    }

    /// Creates a variant whose backend supplies its own nodes, such as external programs.
    pub fn without_factory(scenario: Scenario, protocol: &'static str, backend: Arc<dyn Backend>) -> Self {
        Self {
            name: protocol,
            point: Point::default(),
            protocol,
            factory: None,
            scenario,
            backend,
            warnings: Vec::new(),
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
        Ok(Self { scenario: self.scenario.repetition(number)?, ..self.clone() })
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
        self.scenario.node.kind == NodeKind::Program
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
            Some(factory) => factory.unused_settings(&self.scenario, registry.protocols()),
            None => unused_keys(&self.scenario, registry.protocols(), |_, _| false),
        }
    }

    /// Measures this variant on its backend.
    ///
    /// # Errors
    /// If its cluster cannot start or continue.
    pub fn measure(&self, progress: &mut dyn Progress) -> Result<Run, Error> {
        let mut run = self.backend.run(self, progress)?;
        run.mark_invalid_metrics();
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

        // These apply to all runs together, so they stay out of a single run's scenario.
        let scenario = Scenario { thresholds: Vec::new(), repetitions: None, ..self.scenario.clone() };
        let origin = &mut run.origin;
        origin.scenario_toml = comparison::header(slice::from_ref(self)) + &scenario.to_toml();
        origin.changed_settings = changed_settings(&scenario, registry.protocols());
        origin.machine = Environment {
            socket_receive_buffer_bytes: origin.machine.socket_receive_buffer_bytes,
            socket_send_buffer_bytes: origin.machine.socket_send_buffer_bytes,
            crypto_provider: origin.machine.crypto_provider.take(),
            ..environment()
        };
        run.conditions.list_settings(&origin.changed_settings);
        Ok(run)
    }

    /// An upper bound on the time from the end of boot to shutdown.
    pub fn duration_max(&self) -> Duration {
        let phases = &self.scenario.phases;

        let cool_down = phases.cool_down + self.scenario.drain_duration_max();
        preload::duration_max(&self.scenario)
            + phases.warm_up
            + phases.measure
            + cool_down
            + self.scenario.crash_round_duration_max()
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
        let capabilities = cluster.capabilities();
        if capabilities.unreported.contains(&UnreportedData::Writes)
            && self.scenario.traced_workload().is_some()
        {
            return Err(unsupported_trace(self.name, "writes"));
        }

        let mut booted = BootedCluster::boot(&self.scenario, cluster, progress)?;
        let mut run = booted.measure(&self.scenario)?;
        for problem in self.warnings.iter().cloned().chain(dictionary::problem(&self.scenario)) {
            run.verdict.add(problem);
        }
        booted.measure_crashes(&self.scenario, &mut run)?;

        run.labels = Labels {
            scenario: self.scenario.name.clone(),
            variant: self.name.to_owned(),
            protocol: self.protocol.to_owned(),
            point: self.point.clone(),
        };
        run.conditions.backend = self.backend.name();
        run.conditions.fidelity =
            self.backend.fidelity().map(|_| self.scenario.run.fidelity.name().to_owned());
        run.origin.machine.socket_receive_buffer_bytes = capabilities.socket_receive_buffer_bytes;
        run.origin.machine.socket_send_buffer_bytes = capabilities.socket_send_buffer_bytes;
        run.origin.machine.crypto_provider = capabilities.crypto_provider;
        Ok(run)
    }
}
