//! One cluster of an experiment, and its measurement.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use rumormill_metrics::{IntervalAdjustment, Problem, Record, ReplicationResult, VariantResult};
use rumormill_protocol::NodeKind;
use rumormill_scenario::{Scenario, without_effect};

use crate::{
    Backend, BootedCluster, Capabilities, Cluster, Error, NodeFactory, Observer, Progress, Registry, Steps,
};

/// One variant of the result.
#[derive(Clone)]
pub struct Variant {
    /// The name in the result.
    pub name: &'static str,
    /// The name of the protocol in the result.
    pub protocol: &'static str,
    /// Creates the nodes. `None` for programs.
    pub factory: Option<NodeFactory>,
    /// The scenario with the settings of this variant.
    pub scenario: Scenario,
    /// The backend that runs the nodes.
    pub backend: Arc<dyn Backend>,
    /// If set, nodes exchange state at a longer interval than requested.
    pub interval_adjustment: Option<IntervalAdjustment>,
    /// Problems that are known before the run. They become a part of the verdict.
    pub warnings: Vec<Problem>,
    /// Observers of all actions and events of the cluster.
    pub observers: Vec<Arc<dyn Observer>>,
    /// If set, these steps are measured after the boot, instead of the phases of the scenario.
    pub steps: Option<Arc<Mutex<dyn Steps>>>,
}

impl Variant {
    /// Creates a variant whose nodes come from a factory. It is named after its sync strategy, or else its protocol.
    pub fn new(scenario: Scenario, factory: &NodeFactory, backend: Arc<dyn Backend>) -> Self {
        let name = scenario.node.traits.sync.map_or(factory.name(), |sync| sync.strategy);
        Self {
            name,
            factory: Some(factory.clone()),
            ..Self::without_factory(scenario, factory.name(), backend)
        }
    }

    /// Creates a variant whose backend has nodes of its own, such as programs.
    pub fn without_factory(scenario: Scenario, protocol: &'static str, backend: Arc<dyn Backend>) -> Self {
        Self {
            name: protocol,
            protocol,
            factory: None,
            scenario,
            backend,
            interval_adjustment: None,
            warnings: Vec::new(),
            observers: Vec::new(),
            steps: None,
        }
    }

    /// Whether another variant runs on the same kind of backend.
    pub(crate) fn shares_backend(&self, other: &Self) -> bool {
        (self.backend.name(), self.backend.fidelity()) == (other.backend.name(), other.backend.fidelity())
    }

    /// The same variant with at most this many threads, unless its backend has a fixed number.
    #[must_use]
    pub fn with_threads(&self, threads: usize) -> Self {
        let backend = self.backend.with_threads(threads).unwrap_or_else(|| Arc::clone(&self.backend));
        Self { backend, ..self.clone() }
    }

    /// The estimated memory of a run that can share the machine, and otherwise 0.
    pub fn memory_bytes(&self) -> f64 {
        self.backend.demand(self).unwrap_or_default().memory_bytes
    }

    /// Whether the nodes are programs, which a scenario names by their recipe.
    pub fn has_programs(&self) -> bool {
        self.scenario.node.kind == NodeKind::Program
    }

    /// Returns the factory of the nodes, for a backend that runs a protocol.
    ///
    /// # Errors
    /// If the variant has none.
    pub fn require_factory(&self) -> Result<&NodeFactory, Error> {
        let missing = || {
            Error::BadInput(format!("{} is no protocol, so it cannot run with {}", self.name, self.backend))
        };
        self.factory.as_ref().ok_or_else(missing)
    }

    /// The command that starts the nodes, if they are a library in another process.
    pub fn command(&self) -> Option<&str> {
        self.factory.as_ref()?.command()
    }

    /// Keys that the user set but that do not affect this variant.
    pub fn settings_without_effect(&self, registry: &Registry) -> Vec<String> {
        match &self.factory {
            Some(factory) => factory.settings_without_effect(&self.scenario, registry.protocols()),
            None => without_effect(&self.scenario, registry.protocols(), |_, _| false),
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

    /// The longest time from the end of the boot to the end of the cluster.
    pub fn duration_max(&self) -> Duration {
        let phases = &self.scenario.phases;
        match self.lock_steps() {
            Some(steps) => steps.duration_max(),
            None => {
                phases.warm_up + phases.measure + phases.cool_down + self.scenario.crash_round_duration_max()
            }
        }
    }

    /// Boots a cluster, measures it, and ends it, also after an error. A backend calls this with the cluster
    /// that it has started. With [`steps`](Self::steps), the result is that of the last step.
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
        let mut booted = BootedCluster::boot(&self.scenario, cluster, &self.observers, progress)?;
        let Some(mut steps) = self.lock_steps() else {
            let mut measured = self.measure_scenario(&self.scenario, &mut booted, &capabilities)?;
            booted.measure_crashes(&self.scenario, &mut measured.variant, &mut measured.record)?;
            return Ok(measured);
        };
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

    /// Measures one scenario, and adds what only the variant knows.
    fn measure_scenario(
        &self,
        scenario: &Scenario,
        cluster: &mut BootedCluster<'_>,
        capabilities: &Capabilities,
    ) -> Result<MeasuredVariant, Error> {
        let (mut variant, recording) = cluster.measure(scenario, self.name, self.protocol)?;
        variant.backend = Some(self.backend.name());
        variant.model_of = self.command().map(str::to_owned).or(variant.model_of.take());
        variant.fidelity = self.backend.fidelity().map(|fidelity| fidelity.name().to_owned());
        variant.bandwidth.interval_adjustment = self.interval_adjustment;
        variant.replication = ReplicationResult::new(scenario, &variant);
        for problem in self.warnings.iter().cloned() {
            variant.verdict.add(problem);
        }
        let record = Record {
            histograms: recording.histograms,
            spans: recording.series.spans(),
            status_changes: Some(recording.status_changes),
            nodes: recording.nodes,
        };
        Ok(MeasuredVariant { variant, record, capabilities: capabilities.clone() })
    }
}

/// A measured variant.
pub struct MeasuredVariant {
    /// The metrics.
    pub variant: VariantResult,
    /// The recorded data behind them.
    pub record: Record,
    /// The properties of the cluster.
    pub capabilities: Capabilities,
}
