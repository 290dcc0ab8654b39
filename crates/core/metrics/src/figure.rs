use std::sync::Arc;

use derive_more::Debug;
use rumormill_protocol::Unit;

use crate::{
    Basis, Epidemic, Rounds, Variant, catalogue::BY_CAUSE, noise::DIFFERENCE_95, statistics::BATCHES,
};

/// A number that the variants of a result may have.
#[derive(Clone, Debug)]
#[debug("{path}")]
pub struct Figure {
    /// Its place in a variant of `result.json`: keys and positions with dots between them.
    pub path: String,
    /// A short name for command lines and column heads. Figures of single nodes and faults have none.
    pub name: String,
    /// Its name in tables.
    pub label: String,
    /// The unit of the number in `result.json`.
    pub unit: Unit,
    /// The direction of an improvement.
    pub better: Better,
    /// The tables that show it.
    pub level: Level,
    /// The kind of measurement behind it.
    pub basis: Basis,
    read: Arc<Read>,
}

type Read = dyn Fn(&Variant) -> Option<Measured> + Send + Sync;

/// The value of a figure in a variant.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Measured {
    /// The number, in the unit of the figure.
    pub value: f64,
    /// Whether the number is a lower bound, because the run ended first.
    pub is_bound: bool,
    /// Whether the number includes events that had not happened when the run ended. It is then in the block `at_least` of `result.json`.
    pub is_of_all: bool,
}

/// The direction in which a figure improves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Better {
    /// Less is better.
    Lower,
    /// More is better.
    Higher,
    /// The figure describes the run. Comparisons leave it out.
    Neither,
}

/// The tables that show a figure: those of its level and of all lower levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// `metrics.prom`.
    Exported,
    /// The table with all figures: in the terminal, `report.html` and `result.md`.
    Full,
    /// The main table of a result that has the figure. Most results do not have it, and comparisons leave it out.
    Subject,
    /// `figures.csv`, `intervals.csv`, and pictures of a matrix on request.
    Listed,
    /// The charts of a matrix, and comparisons of results and of worlds.
    Compared,
    /// The main table of a result.
    Main,
    /// The table of a matrix, which has one column per figure.
    Matrix,
}

/// Figures under one heading.
#[derive(Clone, Debug)]
pub struct Section {
    /// The heading.
    pub title: &'static str,
    /// Its figures in the order of the tables.
    pub figures: Vec<Figure>,
}

/// The path of a field in `result.json`, and a function that reads the field. It returns `None` if a block above the field is missing.
pub(crate) type Field<T> = (&'static str, fn(&Variant) -> Option<&T>);

/// A field that contains a number.
pub(crate) trait Number: 'static {
    /// The number, if there is one.
    fn measured(&self) -> Option<Measured>;
}

impl Number for f64 {
    fn measured(&self) -> Option<Measured> {
        self.is_finite().then_some(Measured { value: *self, is_bound: false, is_of_all: false })
    }
}

impl Number for u64 {
    fn measured(&self) -> Option<Measured> {
        (*self as f64).measured()
    }
}

impl<N: Number> Number for Option<N> {
    fn measured(&self) -> Option<Measured> {
        self.as_ref()?.measured()
    }
}

impl Figure {
    pub(crate) fn new(
        path: &str,
        name: &str,
        label: &str,
        (unit, better, level): (Unit, Better, Level),
        read: impl Fn(&Variant) -> Option<Measured> + Send + Sync + 'static,
    ) -> Self {
        let [path, name, label] = [path, name, label].map(str::to_owned);
        Self { path, name, label, unit, better, level, basis: Basis::Times, read: Arc::new(read) }
    }

    /// Reads the figure. `None` if the variant does not have it.
    pub fn get(&self, of: &Variant) -> Option<Measured> {
        let is_missing = match self.path.split_once('.') {
            Some(("epidemic", _)) => of.epidemic.is_none(),
            _ if of.epidemic.is_some() => true,
            // An interrupted run does not measure these blocks.
            Some(("boot", _)) => of.boot.mode.is_empty(),
            Some(("membership", _)) => of.membership.observers == 0,
            _ => false,
        };
        if is_missing || of.lacks(&self.path) || of.missing.contains(&self.path) {
            None
        } else {
            (self.read)(of)
        }
    }

    /// The number, if the variant has the figure.
    pub fn value(&self, of: &Variant) -> Option<f64> {
        self.get(of).map(|measured| measured.value)
    }

    /// The value for comparisons. A cause without bytes has the value 0.
    pub(crate) fn compared(&self, of: &Variant) -> Option<f64> {
        self.value(of).or_else(|| self.path.starts_with(BY_CAUSE).then_some(0.0))
    }

    /// Whether comparisons judge it.
    pub fn is_compared(&self) -> bool {
        self.level >= Level::Compared && self.better != Better::Neither
    }

    /// Whether the figure is a cost of the machine, such as CPU time, and not of the protocol.
    pub fn is_of_machine(&self) -> bool {
        !self.path.contains('.')
    }

    /// The number of cases behind the figure, such as writes or failures. False alarms have as many cases as the run has
    /// node-seconds. `None` for other figures.
    pub fn cases(&self, of: &Variant) -> Option<f64> {
        match self.path.split_once('.')? {
            ("convergence" | "staleness", _) if of.lacks("convergence.writes") => None,
            ("convergence", "unmade_writes") => Some(of.convergence.writes as f64 + self.value(of)?),
            ("convergence" | "staleness", _) => Some(of.convergence.writes as f64),
            ("detection", key) if key.starts_with("false") => {
                let nodes = of.nodes as f64;
                // These figures count each observer.
                let of_pairs = key.starts_with("false_dead_pairs") || key.starts_with("false_deaths_of");
                let observers = if of_pairs { nodes - 1.0 } else { 1.0 };
                Some((nodes * observers * of.measured_seconds).floor())
            }
            ("turnover", "joined" | "left") => self.value(of),
            // The times of nodes that recover, join or leave together are not independent, so they count as one case.
            ("detection", "no_false_death_us") => Some(1.0),
            ("detection", key) if key.starts_with("recovery") || key.starts_with("partition") => Some(1.0),
            ("turnover", _) => Some(1.0),
            ("detection", _) => Some(of.detection.failures as f64),
            ("consensus", _) => Some(of.consensus.as_ref()?.proposals as f64),
            _ => None,
        }
    }

    /// The standard error, as far as the run itself knows it.
    pub(crate) fn standard_error(&self, of: &Variant) -> Option<f64> {
        match of.epidemic {
            Some(_) => self.error_of_repetitions(of),
            None => of.standard_errors.get(&self.path).copied(),
        }
    }

    /// The standard error of a mean over the repetitions of an epidemic. `None` for other figures, and for fewer than 10
    /// repetitions, because the estimate is then too inaccurate.
    pub fn error_of_repetitions(&self, of: &Variant) -> Option<f64> {
        let epidemic = of.epidemic.as_ref()?;
        let Epidemic { repetitions, standard_errors, .. } = epidemic;
        let of_rounds = |rounds: &Rounds| (rounds.standard_error, rounds.reached);
        let (error, repetitions) = match self.path.strip_prefix("epidemic.")? {
            "copies_per_node" => (standard_errors.copies_per_node, *repetitions),
            "residue" => (standard_errors.residue, *repetitions),
            "traffic" => (standard_errors.traffic, *repetitions),
            "complete" => (standard_errors.complete, *repetitions),
            "rounds_to_last.mean" => of_rounds(&epidemic.rounds_to_last),
            "rounds_to_learn.mean" => of_rounds(&epidemic.rounds_to_learn),
            key => {
                let milestones = epidemic.milestones();
                of_rounds(milestones.iter().find(|one| key.strip_suffix(".mean") == Some(one.key))?.rounds)
            }
        };
        (repetitions >= BATCHES as u64).then_some(error)
    }

    /// How much the figure can differ with another seed, as a share of it. `None` if the run does not show it.
    pub fn seed_difference(&self, of: &Variant) -> Option<f64> {
        if let Some(share) = of.seed_differences.get(&self.path) {
            return Some(*share);
        }
        // The errors of bytes belong to a fixed number of writes.
        let is_time = self.path.rsplit_once('.').is_some_and(|(summary, _)| summary.ends_with("_us"));
        let Measured { value, is_bound, .. } = self.get(of)?;
        let error = self.standard_error(of)?;
        (is_time && !is_bound && value > 0.0).then(|| DIFFERENCE_95 * error / value)
    }
}
