//! Metrics about a rumor in the epidemic model: their block of `result.json` and their rows of the catalogue.

use serde::{Deserializer, Serializer};

use rumormill_protocol::Unit::{Count, Precise, Share};
use rumormill_scenario::BackendKind;
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::{Higher, Lower, Neither},
    Family,
    Level::{Full, Matrix},
    MetricSpec, MetricValue, Section, Statistic,
    Statistic::Mean,
    VariantResult, Verdict,
    field::{Readable, field},
    metric::{Cases, ErrorEstimate::Repetitions},
    metric_spec::MetricGroup,
    statistics::BATCHES,
};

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
    #[serde(alias = "clock")]
    pub calls: String,
    /// The rule by which nodes stop spreading the rumor.
    pub stop: String,
    /// Parameter k of the rule `stop`. Missing if nodes never stop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub k: Option<u64>,
    /// Number of repetitions.
    pub repetitions: u64,
    /// Rounds until half of the nodes knew the rumor.
    pub rounds_to_50: Rounds,
    /// Rounds until 90 % of the nodes knew the rumor.
    pub rounds_to_90: Rounds,
    /// Rounds until 99 % of the nodes knew the rumor.
    pub rounds_to_99: Rounds,
    /// Rounds until all nodes knew the rumor.
    pub rounds_to_100: Rounds,
    /// Rounds until the last node that ever learnt the rumor did so.
    pub rounds_to_last: Rounds,
    /// Rounds until a node learnt the rumor. Each repetition gives one value: the mean over the nodes that learnt it.
    pub rounds_to_learn: Rounds,
    /// The share of nodes that knew the rumor after 0, 1, 2, … rounds, averaged over the repetitions. Covers
    /// the first 1,000 rounds.
    pub known_by_round: Vec<f64>,
    /// Copies of the rumor sent until the last node learnt it, divided by the number of nodes.
    pub copies_per_node: f64,
    /// The share of nodes that never learnt the rumor.
    pub residue: f64,
    /// Copies of the rumor sent in total, divided by the number of nodes.
    pub traffic: f64,
    /// The share of repetitions in which all nodes learnt the rumor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete: Option<f64>,
    /// Standard errors of `copies_per_node`, `residue`, `traffic` and `complete`.
    pub standard_errors: StandardErrors,
    /// The values that the literature predicts.
    pub theory: EpidemicTheory,
}

/// Statistics of the number of rounds until an event, such as that half of the nodes know the rumor.
/// Includes only repetitions that reached the event. All values are 0 if none did.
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
    /// Standard error of the share of complete repetitions.
    pub complete: f64,
}

/// Values that the literature predicts for an epidemic. A value is missing if there is no formula for these
/// settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EpidemicTheory {
    /// Expected number of rounds until half of the nodes know the rumor.
    pub rounds_to_50: Option<f64>,
    /// Expected number of rounds until 90 % of the nodes know the rumor.
    pub rounds_to_90: Option<f64>,
    /// Expected number of rounds until 99 % of the nodes know the rumor.
    pub rounds_to_99: Option<f64>,
    /// Expected number of rounds until all nodes know the rumor.
    pub rounds_to_100: Option<f64>,
    /// Formula of the numbers of rounds.
    pub rounds_formula: Option<String>,
    /// Expected share of nodes that never learn the rumor.
    pub residue: Option<f64>,
    /// Formula of the residue.
    pub residue_formula: Option<String>,
    /// The residue that belongs to the measured traffic m, which is e^(−m). Only for push with nodes that
    /// stop.
    pub residue_of_traffic: Option<f64>,
}

/// The rounds until a share of the nodes knew the rumor.
#[derive(Clone, Copy, Debug)]
pub struct Milestone<'a> {
    /// Its key in `result.json`.
    pub key: &'static str,
    /// The share of the nodes.
    pub share: f64,
    /// The measured rounds.
    pub rounds: &'a Rounds,
    /// The theoretical mean.
    pub theory: Option<f64>,
}

impl EpidemicResult {
    /// The rounds until 50, 90, 99 and 100 % of the nodes knew.
    pub fn milestones(&self) -> [Milestone<'_>; 4] {
        [
            ("rounds_to_50", 0.5, &self.rounds_to_50, self.theory.rounds_to_50),
            ("rounds_to_90", 0.9, &self.rounds_to_90, self.theory.rounds_to_90),
            ("rounds_to_99", 0.99, &self.rounds_to_99, self.theory.rounds_to_99),
            ("rounds_to_100", 1.0, &self.rounds_to_100, self.theory.rounds_to_100),
        ]
        .map(|(key, share, rounds, theory)| Milestone { key, share, rounds, theory })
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

impl VariantResult {
    /// Creates a variant for an epidemic. Its metrics about clusters stay empty and are not written.
    pub fn from_epidemic(name: String, nodes: u64, verdict: Verdict, epidemic: EpidemicResult) -> Self {
        let protocol = name.clone();
        let epidemic = Some(epidemic);
        Self { protocol, name, nodes, verdict, epidemic, ..Self::default() }
    }
}

/// The part of a variant that is written for an epidemic.
#[derive(Serialize)]
struct SerializedEpidemic<'a> {
    name: &'a str,
    protocol: &'a str,
    backend: Option<BackendKind>,
    nodes: u64,
    verdict: &'a Verdict,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    limits: &'a [crate::LimitResult],
    epidemic: &'a EpidemicResult,
}

impl Serialize for VariantResult {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Some(epidemic) = &self.epidemic else { return Self::serialize(self, serializer) };
        let Self { name, protocol, backend, nodes, verdict, limits, .. } = self;
        SerializedEpidemic { name, protocol, backend: *backend, nodes: *nodes, verdict, limits, epidemic }
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for VariantResult {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::deserialize(deserializer)
    }
}

const ROW: MetricGroup = MetricGroup::new(Family::Epidemic, Basis::Times, Cases::None);

/// The row of `epidemic.rounds_to_50.mean`.
pub const ROUNDS_TO_50: MetricSpec = ROW
    .named("rounds-50", "Rounds until half knew, mean")
    .one(field!(epidemic?.rounds_to_50).at(Mean), Precise, Lower, Matrix)
    .error(Repetitions(|variant| variant.epidemic.as_ref()?.rounds_to_50.error()));

/// The row of `epidemic.rounds_to_90.mean`.
pub const ROUNDS_TO_90: MetricSpec = ROW
    .named("rounds-90", "Rounds until 90 % knew, mean")
    .one(field!(epidemic?.rounds_to_90).at(Mean), Precise, Lower, Full)
    .error(Repetitions(|variant| variant.epidemic.as_ref()?.rounds_to_90.error()));

/// The row of `epidemic.rounds_to_99.mean`.
pub const ROUNDS_TO_99: MetricSpec = ROW
    .named("rounds-99", "Rounds until 99 % knew, mean")
    .one(field!(epidemic?.rounds_to_99).at(Mean), Precise, Lower, Matrix)
    .error(Repetitions(|variant| variant.epidemic.as_ref()?.rounds_to_99.error()));

/// The row of `epidemic.rounds_to_100.mean`.
pub const ROUNDS_TO_100: MetricSpec = ROW
    .named("rounds", "Rounds until all knew, mean")
    .one(field!(epidemic?.rounds_to_100).at(Mean), Precise, Lower, Matrix)
    .error(Repetitions(|variant| variant.epidemic.as_ref()?.rounds_to_100.error()));

/// The row of `epidemic.traffic`.
pub const TRAFFIC: MetricSpec = ROW
    .named("traffic", "Copies per node in all")
    .one(field!(epidemic?.traffic), Precise, Lower, Matrix)
    .error(Repetitions(|variant| error_of_mean(variant, |errors| errors.traffic)));

/// The row of `epidemic.residue`.
pub const RESIDUE: MetricSpec = ROW
    .named("residue", "Share that never knew")
    .one(field!(epidemic?.residue), Precise, Lower, Matrix)
    .error(Repetitions(|variant| error_of_mean(variant, |errors| errors.residue)));

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Epidemic, in rounds")
        .with(ROUNDS_TO_50)
        .with(ROUNDS_TO_90)
        .with(ROUNDS_TO_99)
        .with(ROUNDS_TO_100)
        .with(ROW.named("reached", "Repetitions in which all knew")
            .one(field!(epidemic?.rounds_to_100.reached), Count, Neither, Full))
        .with(ROW.named("complete", "Share of repetitions in which all knew")
            .one(field!(epidemic?.complete), Share, Higher, Matrix)
            .error(Repetitions(|variant| error_of_mean(variant, |errors| errors.complete))))
        .with(ROW.named("delay", "Rounds until a node knew, mean over nodes")
            .one(field!(epidemic?.rounds_to_learn).at(Mean), Precise, Lower, Matrix)
            .error(Repetitions(|variant| variant.epidemic.as_ref()?.rounds_to_learn
            .error())))
        .with(ROW.named("delay-last", "Rounds until the last informed node knew")
            .one(field!(epidemic?.rounds_to_last).at(Mean), Precise, Lower, Matrix)
            .error(Repetitions(|variant| variant.epidemic.as_ref()?.rounds_to_last
            .error())))
        .with(ROW.named("repetitions", "Repetitions")
            .one(field!(epidemic?.repetitions), Count, Neither, Full))
        .with(ROW.named("copies", "Copies per node until the last node knew")
            .one(field!(epidemic?.copies_per_node), Precise, Lower, Matrix)
            .error(Repetitions(|variant| error_of_mean(variant, |errors| errors.copies_per_node))))
        .with(TRAFFIC)
        .with(RESIDUE)
}

/// The standard error of a mean over all repetitions.
fn error_of_mean(variant: &VariantResult, error: fn(&StandardErrors) -> f64) -> Option<f64> {
    let epidemic = variant.epidemic.as_ref()?;
    credible(error(&epidemic.standard_errors), epidemic.repetitions)
}

impl Rounds {
    fn error(&self) -> Option<f64> {
        credible(self.standard_error, self.reached)
    }
}

/// The standard error of a mean. `None` for fewer than 10 repetitions, because the estimate is then too inaccurate.
fn credible(error: f64, repetitions: u64) -> Option<f64> {
    (repetitions >= BATCHES as u64).then_some(error)
}

impl Readable for Rounds {
    fn read(&self, statistic: Option<Statistic>) -> Option<MetricValue> {
        if statistic == Some(Mean) && self.reached > 0 { self.mean.read(None) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_have_the_statistics_of_their_definitions() {
        let rounds = Rounds::over(vec![4.0, 2.0, 6.0]);
        assert_eq!((rounds.reached, rounds.mean, rounds.p99), (3, 4.0, 6.0));
        assert!(
            (rounds.sd - 2.0).abs() < 1e-12 && (rounds.standard_error - 2.0 / 3.0_f64.sqrt()).abs() < 1e-12
        );
        assert_eq!(Rounds::over(Vec::new()), Rounds::default());
        let one = Rounds { reached: 1, mean: 7.0, p99: 7.0, ..Rounds::default() };
        assert_eq!(Rounds::over(vec![7.0]), one);
        assert_eq!(Rounds::over((1..=200).map(f64::from).collect()).p99, 198.0);
    }

    #[test]
    fn an_epidemic_is_written_without_metrics_about_clusters() {
        let epidemic = EpidemicResult {
            spread: "push".into(),
            k: Some(2),
            residue: 0.04,
            rounds_to_50: Rounds::over(vec![10.0, 11.0]),
            theory: EpidemicTheory { residue: Some(0.06), ..EpidemicTheory::default() },
            ..EpidemicResult::default()
        };
        let variant = VariantResult::from_epidemic("epidemic".into(), 1_000, Verdict::default(), epidemic);
        let json = serde_json::to_value(&variant).expect("a variant is plain data");
        let keys: Vec<_> = json.as_object().expect("an object").keys().map(String::as_str).collect();
        assert_eq!(keys, ["backend", "epidemic", "name", "nodes", "protocol", "verdict"]);
        for key in ["mean", "sd", "p99"] {
            assert!(json["epidemic"]["rounds_to_50"].get(key).is_some());
        }
        assert_eq!(serde_json::from_value::<VariantResult>(json).expect("written above"), variant);
    }
}
