//! The simulated runs that answer a question.

use rumormill_harness::{Error, Registry};
use rumormill_metrics::Metric;
use rumormill_report::IndexEntry;
use rumormill_scenario::{MatrixCell, Scenario};
use rumormill_sweep::{Plan, SweepProgress};

use super::{
    NODES_QUICK,
    libraries::{LeagueLibrary, LibraryTransport},
    question::Question,
};

/// The number of runs of a cell, each with a different seed.
pub(super) const REPETITIONS: u64 = 3;

/// The keys of a cell in an index.
const LIBRARY: &str = "library";
const NODES: &str = "nodes";
const CASE: &str = "case";

/// The case of the runs of [`Question::baseline`].
pub(super) const BASELINE: &str = "baseline";

/// A cluster of one library in the scenario of a question.
#[derive(Clone)]
pub(super) struct Cell<'a> {
    pub(super) library: &'a LeagueLibrary,
    pub(super) nodes: usize,
    /// The name of the further settings. `None` for the scenario as it is.
    case: Option<String>,
    /// Further settings, as for `--set`.
    settings: Vec<String>,
}

impl<'a> Cell<'a> {
    pub(super) const fn new(library: &'a LeagueLibrary, nodes: usize) -> Self {
        Self { library, nodes, case: None, settings: Vec::new() }
    }

    /// The same cluster with further settings.
    pub(super) fn with_case(&self, case: &str, settings: Vec<String>) -> Self {
        Self { library: self.library, nodes: self.nodes, case: Some(case.to_owned()), settings }
    }

    /// Whether a run belongs to this cluster, in any case.
    pub(super) fn has(&self, run: &IndexEntry) -> bool {
        library_of(run) == self.library.name && nodes_of(run) == self.nodes
    }

    /// The scenario, or the reason why the library cannot run it.
    pub(super) fn scenario(&self, question: &Question, registry: &Registry) -> Result<Scenario, Error> {
        let mut builder = registry.builder();
        builder.overlay(&question.scenario)?;
        builder.set("on=sim")?;
        builder.set(&format!("protocol={}", self.library.protocol))?;
        builder.overlay(&self.library.node_table())?;
        builder.set(&format!("cluster.nodes={}", self.nodes))?;
        if question.quic_packets && self.library.transport == LibraryTransport::Quic {
            builder.set("fidelity=quic")?;
        }
        for setting in &self.settings {
            builder.set(setting)?;
        }
        let scenario = builder.finish()?;
        // Build the simulation only to check its limits, which the scenario does not know.
        rumormill_sim::simulated(scenario.clone(), registry)?;
        Ok(scenario)
    }

    fn values(&self) -> Vec<(String, String)> {
        let mut values =
            vec![(LIBRARY.to_owned(), self.library.name.clone()), (NODES.to_owned(), self.nodes.to_string())];
        values.extend(self.case.clone().map(|case| (CASE.to_owned(), case)));
        values
    }
}

/// Measures the cells of one question.
pub(super) struct Runner<'a> {
    pub(super) question: &'a Question,
    pub(super) registry: &'a Registry,
    pub(super) progress: &'a mut dyn SweepProgress,
}

impl Runner<'_> {
    /// Measures the metrics of the question and its baseline. Clusters of more than 1,000 nodes run once.
    pub(super) fn repeat(&mut self, clusters: &[Cell<'_>]) -> Result<Vec<IndexEntry>, Error> {
        let question = self.question;
        let mut cells = clusters.to_vec();
        if let Some(baseline) = &question.baseline {
            cells.extend(clusters.iter().map(|cluster| cluster.with_case(BASELINE, baseline.set.clone())));
        }
        let (repeated, single): (Vec<_>, Vec<_>) =
            cells.into_iter().partition(|cell| cell.nodes <= NODES_QUICK);
        let mut runs = self.measure(&repeated, REPETITIONS, &question.metrics)?;
        runs.extend(self.measure(&single, 1, &question.metrics)?);
        Ok(runs)
    }

    /// Measures cells at the same time. The runs have the main metrics and `metrics`.
    pub(super) fn measure(
        &mut self,
        cells: &[Cell<'_>],
        repetitions: u64,
        metrics: &[Metric],
    ) -> Result<Vec<IndexEntry>, Error> {
        if cells.is_empty() {
            return Ok(Vec::new());
        }
        let registry = self.registry;
        let mut builder = registry.builder();
        builder.overlay(&self.question.scenario)?;
        let mut matrix = builder.into_matrix()?;
        matrix.repetitions = repetitions;
        matrix.cells.clear();
        for cell in cells {
            let scenario = cell.scenario(self.question, registry)?;
            matrix.cells.push(MatrixCell { values: cell.values(), scenario });
        }
        let plan = Plan::new(&matrix, registry, |scenario| rumormill_sim::simulated(scenario, registry))?;
        let index = rumormill_sweep::metrics(&plan, metrics, self.progress);
        self.progress.clear();
        Ok(index?.runs)
    }
}

/// The name of the library of a run.
pub(super) fn library_of(run: &IndexEntry) -> &str {
    value(run, LIBRARY).unwrap_or_default()
}

/// The number of nodes of a run. 0 if a foreign index does not name it.
pub(super) fn nodes_of(run: &IndexEntry) -> usize {
    value(run, NODES).and_then(|nodes| nodes.parse().ok()).unwrap_or(0)
}

/// The case of a run. `None` for the scenario as it is.
pub(super) fn case_of(run: &IndexEntry) -> Option<&str> {
    value(run, CASE)
}

fn value<'a>(run: &'a IndexEntry, key: &str) -> Option<&'a str> {
    run.cell_settings().find(|(own, _)| *own == key).map(|(_, value)| value)
}
