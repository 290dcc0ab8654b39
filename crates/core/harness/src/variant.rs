//! Variants, the things that an experiment compares.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use rumormill_metrics::{Problem, RawData, ReplicationResult, VariantResult};
use rumormill_protocol::NodeKind;
use rumormill_scenario::{Scenario, unused_keys};

use crate::{
    Backend, BootedCluster, Capabilities, Cluster, Error, NodeFactory, Progress, Registry, ResourceNeeds,
    Steps,
};

/// One configuration to measure: a protocol, its settings and the backend that runs it.
#[derive(Clone)]
pub struct Variant {
    /// The variant's label in results.
    pub name: &'static str,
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
    /// A sequence of measurements to run after boot, instead of the scenario's own phases.
    pub steps: Option<Arc<Mutex<dyn Steps>>>,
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
        Self { name: protocol, protocol, factory: None, scenario, backend, warnings: Vec::new(), steps: None }
    }

    /// Whether another variant runs on the same kind of backend.
    pub(crate) fn shares_backend(&self, other: &Self) -> bool {
        (self.backend.name(), self.backend.fidelity()) == (other.backend.name(), other.backend.fidelity())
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
            Error::BadInput(format!(
                "`{}` is not a built-in protocol or library, so it cannot run with `{}`\n\
                 hint: run external programs with `--program`",
                self.name, self.backend
            ))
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
    pub fn measure(&self, progress: &mut dyn Progress) -> Result<MeasuredVariant, Error> {
        for problem in &self.warnings {
            progress.notify(&format!("{}: {problem}", self.name));
        }
        self.backend.run(self, progress)
    }

    /// An upper bound on the time from the end of boot to shutdown.
    pub fn duration_max(&self) -> Duration {
        let phases = &self.scenario.phases;
        match self.lock_steps() {
            Some(steps) => steps.duration_max(),
            None => {
                let cool_down = phases.cool_down + self.scenario.drain_duration_max();
                phases.warm_up + phases.measure + cool_down + self.scenario.crash_round_duration_max()
            }
        }
    }

    /// Boots and measures a cluster that a backend has started, then shuts it down, even on error.
    ///
    /// With [`steps`](Self::steps), this returns the last step's result.
    ///
    /// # Errors
    /// If the cluster cannot continue.
    pub fn drive(
        &self,
        mut cluster: Box<dyn Cluster>,
        progress: &mut dyn Progress,
    ) -> Result<MeasuredVariant, Error> {
        let measured = self.boot_and_measure(cluster.as_mut(), progress);
        cluster.shut_down();
        measured
    }

    fn boot_and_measure(
        &self,
        cluster: &mut dyn Cluster,
        progress: &mut dyn Progress,
    ) -> Result<MeasuredVariant, Error> {
        let capabilities = cluster.capabilities();
        let mut booted = BootedCluster::boot(&self.scenario, cluster, progress)?;

        let Some(mut steps) = self.lock_steps() else {
            let mut measured = self.measure_scenario(&self.scenario, &mut booted, &capabilities)?;
            booted.measure_crashes(&self.scenario, &mut measured.variant, &mut measured.raw_data)?;
            return Ok(measured);
        };

        booted.drain_max = self.scenario.step_drain_duration_max();
        let mut scenario = steps.first(booted.progress());
        loop {
            let measured = self.measure_scenario(&scenario, &mut booted, &capabilities)?;
            match steps.next(&measured.variant, booted.progress()) {
                Some(next) => scenario = next,
                None => return Ok(measured),
            }
        }
    }

    fn lock_steps(&self) -> Option<MutexGuard<'_, dyn Steps + 'static>> {
        Some(self.steps.as_ref()?.lock().expect("no thread panics with this lock"))
    }

    /// Measures one scenario and adds this variant's metadata to the result.
    fn measure_scenario(
        &self,
        scenario: &Scenario,
        cluster: &mut BootedCluster<'_>,
        capabilities: &Capabilities,
    ) -> Result<MeasuredVariant, Error> {
        let (mut variant, recording) = cluster.measure(scenario, self.name, self.protocol)?;

        variant.backend = Some(self.backend.name());
        variant.model_of = self.command().map(str::to_owned).or(variant.model_of.take());
        variant.fidelity = self.backend.fidelity().map(|_| self.scenario.run.fidelity.name().to_owned());
        variant.replication = ReplicationResult::new(scenario, &variant);
        for problem in self.warnings.iter().cloned() {
            variant.verdict.add(problem);
        }

        let raw_data = RawData {
            histograms: recording.histograms,
            time_series: recording.series.intervals(),
            status_changes: Some(recording.status_changes),
            nodes: recording.nodes,
        };
        Ok(MeasuredVariant { variant, raw_data, capabilities: capabilities.clone() })
    }
}

/// The outcome of measuring a [`Variant`].
pub struct MeasuredVariant {
    /// The computed metrics.
    pub variant: VariantResult,
    /// The raw data behind them, such as histograms and time series.
    pub raw_data: RawData,
    /// The backend properties that the cluster reported.
    pub capabilities: Capabilities,
}
