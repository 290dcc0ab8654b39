//! The result of an epidemic: one rumor spreading through an abstract population, without a cluster or a
//! network.

use std::sync::Arc;

use rumormill_protocol::Unit;
use serde::{Deserialize, Serialize};

use crate::{Better, Environment, Level, MeasurementKind, Metric, MetricGroup, Section, Verdict};

/// One run of an epidemic, which includes all its repetitions. This is the content of its `result.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EpidemicRun {
    /// Schema version.
    pub schema_version: u32,
    /// The seed from which all repetitions derive theirs.
    pub seed: u64,
    /// The scenario's name.
    pub scenario: String,
    /// The scenario file that reproduces the run.
    pub scenario_toml: String,
    /// The machine and build that produced the result.
    pub environment: Environment,
    /// Invalid if the run was interrupted.
    pub verdict: Verdict,
    /// The size of the population.
    pub nodes: u64,
    /// The rules and the statistics.
    pub epidemic: EpidemicResult,
}

impl EpidemicRun {
    /// The name of an epidemic's row in a summary.
    pub const VARIANT: &str = "epidemic";
}

/// Statistics over the repetitions of an epidemic, with the values that the literature predicts. Times are in
/// rounds. A round is one period of a node's clock.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EpidemicResult {
    /// Direction in which the rumor spreads: `push`, `pull` or `push-pull`.
    pub spread: String,
    /// Number of nodes that a node calls per tick of its clock.
    pub fanout: u64,
    /// When nodes call others: in `rounds`, or by `poisson` or `periodic` clocks.
    pub calls: String,
    /// The rule by which nodes stop spreading the rumor.
    pub stop: String,
    /// Parameter k of the rule `stop`. Absent if nodes never stop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub k: Option<u64>,
    /// Number of repetitions.
    pub repetitions: u64,
    /// Rounds until half of the nodes knew the rumor.
    pub rounds_to_50: Rounds,
    /// Rounds until 90% of the nodes knew the rumor.
    pub rounds_to_90: Rounds,
    /// Rounds until 99% of the nodes knew the rumor.
    pub rounds_to_99: Rounds,
    /// Rounds until all nodes knew the rumor.
    pub rounds_to_100: Rounds,
    /// Rounds until the last arrival, whether or not all nodes were informed.
    pub rounds_to_last: Rounds,
    /// Rounds until a node learned the rumor. Each repetition gives one value: the mean over the nodes that
    /// learned it.
    pub rounds_to_learn: Rounds,
    /// The fraction of nodes that knew the rumor after 0, 1, 2, … rounds, averaged over the repetitions.
    /// Covers the first 1,000 rounds.
    pub known_by_round: Vec<f64>,
    /// Copies of the rumor sent until the last node learned it, divided by the number of nodes.
    pub copies_per_node: f64,
    /// The fraction of nodes that never learned the rumor.
    pub residue: f64,
    /// Copies of the rumor sent in total, divided by the number of nodes.
    pub traffic: f64,
    /// The fraction of repetitions in which all nodes learned the rumor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fully_informed_fraction: Option<f64>,
    /// Standard errors of `copies_per_node`, `residue`, `traffic` and `fully_informed_fraction`.
    pub standard_errors: StandardErrors,
    /// The values that the literature predicts.
    pub theory: EpidemicTheory,
}

/// Statistics on the rounds needed to reach a milestone, over the repetitions that reached it. All values are
/// 0 if none did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Rounds {
    /// Repetitions that reached the event.
    pub reached: u64,
    /// Arithmetic mean.
    pub mean: f64,
    /// Sample standard deviation. 0 for a single repetition.
    pub sd: f64,
    /// 99th percentile (nearest rank).
    pub p99: f64,
    /// Standard error of the mean.
    pub standard_error: f64,
}

/// Standard errors of means over the repetitions. 0 for a single repetition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StandardErrors {
    /// Standard error of the copies per node.
    pub copies_per_node: f64,
    /// Standard error of the residue.
    pub residue: f64,
    /// Standard error of the traffic.
    pub traffic: f64,
    /// Standard error of the fraction of complete repetitions.
    pub fully_informed_fraction: f64,
}

/// Values that the literature predicts for an epidemic. A value is missing if there is no formula for these
/// settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EpidemicTheory {
    /// Expected number of rounds until half of the nodes know the rumor.
    pub rounds_to_50: Option<f64>,
    /// Expected number of rounds until 90% of the nodes know the rumor.
    pub rounds_to_90: Option<f64>,
    /// Expected number of rounds until 99% of the nodes know the rumor.
    pub rounds_to_99: Option<f64>,
    /// Expected number of rounds until all nodes know the rumor.
    pub rounds_to_100: Option<f64>,
    /// Formula of the numbers of rounds.
    pub rounds_formula: Option<String>,
    /// Expected fraction of nodes that never learn the rumor.
    pub residue: Option<f64>,
    /// Formula of the residue.
    pub residue_formula: Option<String>,
    /// The residue e^(−m) predicted from the measured traffic m. Only for push with a stop rule.
    pub residue_predicted_from_traffic: Option<f64>,
}

/// The rounds until a fraction of the nodes knew the rumor.
#[derive(Clone, Copy, Debug)]
pub struct Milestone<'a> {
    /// Its key in `result.json`.
    pub key: &'static str,
    /// The fraction of the nodes.
    pub fraction: f64,
    /// The measured rounds.
    pub rounds: &'a Rounds,
    /// The theoretical mean.
    pub theory: Option<f64>,
}

impl EpidemicResult {
    /// The rounds until 50, 90, 99 and 100% of the nodes knew.
    pub fn milestones(&self) -> [Milestone<'_>; 4] {
        [
            ("rounds_to_50", 0.5, &self.rounds_to_50, self.theory.rounds_to_50),
            ("rounds_to_90", 0.9, &self.rounds_to_90, self.theory.rounds_to_90),
            ("rounds_to_99", 0.99, &self.rounds_to_99, self.theory.rounds_to_99),
            ("rounds_to_100", 1.0, &self.rounds_to_100, self.theory.rounds_to_100),
        ]
        .map(|(key, fraction, rounds, theory)| Milestone { key, fraction, rounds, theory })
    }
}

impl Rounds {
    /// Computes the statistics of these values.
    pub fn over(mut values: Vec<f64>) -> Self {
        values.sort_by(f64::total_cmp);
        let rank = (values.len() * 99).div_ceil(100).max(1);
        let Some(&p99) = values.get(rank - 1) else { return Self::default() };
        let (mean, standard_error) = mean(&values);
        let reached = values.len() as f64;
        Self { reached: values.len() as u64, mean, sd: standard_error * reached.sqrt(), p99, standard_error }
    }
}

/// The arithmetic mean and its standard error. Without values both are 0, and a single value has the error 0.
pub fn mean(values: &[f64]) -> (f64, f64) {
    let count = values.len() as f64;
    let mean = values.iter().sum::<f64>() / count.max(1.0);
    let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
    (mean, (squares / (count - 1.0).max(1.0) / count.max(1.0)).sqrt())
}

/// A mean over the repetitions of an epidemic.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    /// The mean.
    pub mean: f64,
    /// Its standard error, or `None` with fewer than three repetitions, which are too few to estimate it.
    pub standard_error: Option<f64>,
}

impl Estimate {
    fn new(mean: f64, standard_error: f64, repetitions: u64) -> Option<Self> {
        (repetitions > 0)
            .then_some(Self { mean, standard_error: (repetitions >= 3).then_some(standard_error) })
    }

    fn rounds(rounds: &Rounds) -> Option<Self> {
        Self::new(rounds.mean, rounds.standard_error, rounds.reached)
    }

    fn count(count: u64) -> Option<Self> {
        Some(Self { mean: count as f64, standard_error: None })
    }
}

/// How one metric is named and read.
struct Definition {
    name: &'static str,
    label: &'static str,
    path: &'static str,
    unit: Unit,
    better: Better,
    level: Level,
    read: fn(&EpidemicResult) -> Option<Estimate>,
}

const DEFINITIONS: [Definition; 12] = [
    Definition {
        name: "rounds-50",
        label: "Rounds to reach 50%, mean",
        path: "epidemic.rounds_to_50.mean",
        unit: Unit::Precise,
        better: Better::Lower,
        level: Level::Matrix,
        read: |result| Estimate::rounds(&result.rounds_to_50),
    },
    Definition {
        name: "rounds-90",
        label: "Rounds to reach 90%, mean",
        path: "epidemic.rounds_to_90.mean",
        unit: Unit::Precise,
        better: Better::Lower,
        level: Level::Full,
        read: |result| Estimate::rounds(&result.rounds_to_90),
    },
    Definition {
        name: "rounds-99",
        label: "Rounds to reach 99%, mean",
        path: "epidemic.rounds_to_99.mean",
        unit: Unit::Precise,
        better: Better::Lower,
        level: Level::Matrix,
        read: |result| Estimate::rounds(&result.rounds_to_99),
    },
    Definition {
        name: "rounds",
        label: "Rounds to reach all nodes, mean",
        path: "epidemic.rounds_to_100.mean",
        unit: Unit::Precise,
        better: Better::Lower,
        level: Level::Matrix,
        read: |result| Estimate::rounds(&result.rounds_to_100),
    },
    Definition {
        name: "reached",
        label: "Repetitions that reached all nodes",
        path: "epidemic.rounds_to_100.reached",
        unit: Unit::Count,
        better: Better::Neither,
        level: Level::Full,
        read: |result| Estimate::count(result.rounds_to_100.reached),
    },
    Definition {
        name: "complete",
        label: "Probability of reaching all nodes",
        path: "epidemic.fully_informed_fraction",
        unit: Unit::Fraction,
        better: Better::Higher,
        level: Level::Matrix,
        read: |result| {
            Estimate::new(
                result.fully_informed_fraction?,
                result.standard_errors.fully_informed_fraction,
                result.repetitions,
            )
        },
    },
    Definition {
        name: "delay",
        label: "Rounds to reach a node, mean",
        path: "epidemic.rounds_to_learn.mean",
        unit: Unit::Precise,
        better: Better::Lower,
        level: Level::Matrix,
        read: |result| Estimate::rounds(&result.rounds_to_learn),
    },
    Definition {
        name: "delay-last",
        label: "Rounds until the last arrival",
        path: "epidemic.rounds_to_last.mean",
        unit: Unit::Precise,
        better: Better::Lower,
        level: Level::Matrix,
        read: |result| Estimate::rounds(&result.rounds_to_last),
    },
    Definition {
        name: "repetitions",
        label: "Repetitions",
        path: "epidemic.repetitions",
        unit: Unit::Count,
        better: Better::Neither,
        level: Level::Full,
        read: |result| Estimate::count(result.repetitions),
    },
    Definition {
        name: "copies",
        label: "Copies per node until the last arrival",
        path: "epidemic.copies_per_node",
        unit: Unit::Precise,
        better: Better::Lower,
        level: Level::Matrix,
        read: |result| {
            Estimate::new(result.copies_per_node, result.standard_errors.copies_per_node, result.repetitions)
        },
    },
    Definition {
        name: "traffic",
        label: "Total copies per node",
        path: "epidemic.traffic",
        unit: Unit::Precise,
        better: Better::Lower,
        level: Level::Matrix,
        read: |result| Estimate::new(result.traffic, result.standard_errors.traffic, result.repetitions),
    },
    Definition {
        name: "residue",
        label: "Residue (fraction never reached)",
        path: "epidemic.residue",
        unit: Unit::Precise,
        better: Better::Lower,
        level: Level::Matrix,
        read: |result| Estimate::new(result.residue, result.standard_errors.residue, result.repetitions),
    },
];

impl EpidemicResult {
    /// Reads a metric. Returns `None` for a cluster's metrics, and for a milestone that no repetition
    /// reached.
    pub fn estimate(&self, metric: &Metric) -> Option<Estimate> {
        let definition = DEFINITIONS.iter().find(|definition| definition.path == metric.path)?;
        (definition.read)(self)
    }
}

/// The catalog's entries, which let thresholds, plots and CSV files refer to these metrics by name.
pub(crate) fn section() -> Section {
    Section::new("Epidemic, in rounds").with(DEFINITIONS.map(|definition| Metric {
        path: definition.path.to_owned(),
        name: definition.name.to_owned(),
        label: definition.label.to_owned(),
        unit: definition.unit,
        better: definition.better,
        is_worst_case: false,
        level: definition.level,
        basis: MeasurementKind::Times,
        group: MetricGroup::Epidemic,
        statistic: None,
        item: None,
        field: definition.path,
        histogram: None,
        read: Arc::new(|_cluster| None),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_statistics_match_known_values() {
        let rounds = Rounds::over(vec![4.0, 2.0, 6.0]);
        assert_eq!((rounds.reached, rounds.mean, rounds.p99), (3, 4.0, 6.0));
        assert!((rounds.sd - 2.0).abs() < 1e-12);
        assert!((rounds.standard_error - 2.0 / 3.0_f64.sqrt()).abs() < 1e-12);
        assert_eq!(Rounds::over(Vec::new()), Rounds::default());
        let one = Rounds { reached: 1, mean: 7.0, p99: 7.0, ..Rounds::default() };
        assert_eq!(Rounds::over(vec![7.0]), one);
        assert_eq!(Rounds::over((1..=200).map(f64::from).collect()).p99, 198.0);
    }

    #[test]
    fn every_metric_reads_the_field_at_its_path() {
        let rounds = |mean| Rounds::over(vec![mean]);
        let result = EpidemicResult {
            repetitions: 20,
            rounds_to_50: rounds(2.0),
            rounds_to_90: rounds(3.0),
            rounds_to_99: rounds(4.0),
            rounds_to_100: rounds(5.0),
            rounds_to_last: rounds(6.0),
            rounds_to_learn: rounds(7.0),
            copies_per_node: 8.0,
            traffic: 9.0,
            residue: 0.1,
            fully_informed_fraction: Some(0.2),
            ..EpidemicResult::default()
        };
        let json = serde_json::json!({ "epidemic": result });

        for metric in section().metrics {
            let written = metric.path.split('.').fold(&json, |at, key| &at[key]).as_f64();
            assert_eq!(Some(result.estimate(&metric).expect("a value").mean), written, "{metric:?}");
        }
    }
}
