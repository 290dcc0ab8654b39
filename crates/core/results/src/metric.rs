//! The metrics. Each has one name and one unit in the terminal, in thresholds and in every file.

mod names;
mod table;
mod values;

use std::hash::{Hash, Hasher};

use std::sync::LazyLock;

use derive_more::Display;
use rumormill_protocol::{MessageCategory, Observations, choices};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use self::names::Names;
use crate::Unit;

pub use self::{
    table::*,
    values::{Metrics, Value},
};

/// What the transport adds to the messages. These count as message types, so that all types add up.
pub const OVERHEAD_TYPES: [&str; 6] =
    ["quic-handshake", "quic-ack", "quic-close", "quic-overhead", "tcp-overhead", "ip-udp-headers"];

/// The messages of external programs are opaque, so only their transport protocol is known.
pub const PROGRAM_TYPES: [&str; 3] = ["udp", "tcp", "other-ip"];

/// The tail of the convergence latency that tables and load tests use.
pub const CONVERGENCE_P99: Metric = CONVERGENCE.at(Statistic::P99);

/// The most that a node sent in one second.
pub const BANDWIDTH_MAX: Metric = BANDWIDTH.at(Statistic::Max);

/// The cost of the code under test. A run has both only if its nodes have their own processes.
pub const NODE_COSTS: [Metric; 2] = [CPU_PER_NODE, MEMORY_PER_NODE];

/// The counts of writes and keys that didn't end up where they should.
pub const DATA_LOSSES: [Metric; 6] =
    [UNDELIVERED, UNDELIVERED_NEW, DISAPPEARED, REJECTED_WRITES, LOST_KEYS, DIVERGED];

/// A row of the [table](TABLE), narrowed to one statistic or message type if it has several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{}", self.name())]
pub struct Metric {
    /// The name of the row, without a statistic or message type.
    pub base_name: &'static str,
    /// What it measures, in a few words.
    pub description: &'static str,
    names: &'static Names,
    /// The unit of its values.
    pub unit: Unit,
    /// How many values it has in a run.
    pub kind: Kind,
    /// The direction in which it improves.
    pub better: Better,
    /// How the values of several runs combine.
    pub across_seeds: AcrossSeeds,
    /// Where it appears by default.
    pub level: Level,
    /// Its heading in tables.
    pub group: MetricGroup,
    pub(crate) basis: Basis,
    /// What the nodes must report.
    pub needs: Observations,
    /// The last method version that changed its meaning.
    redefined_in: u32,
    /// Each rule, and the statistics that it applies to instead of the default one.
    rules: &'static [(RegressionRule, &'static [Statistic])],
    /// Set for distributions.
    pub statistic: Option<Statistic>,
    /// Set for the bandwidth of one message type.
    pub message_type: Option<&'static str>,
}

/// The name determines the other fields.
impl Hash for Metric {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name().hash(state);
    }
}

/// How many values a metric has in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// One.
    Scalar,
    /// One per [`Statistic`]. The bare name refers to the mean of a rate, and otherwise to the median.
    Distribution,
    /// One per message type.
    PerMessageType,
}

/// The direction in which a metric improves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Better {
    /// Less is better.
    Lower,
    /// More is better.
    Higher,
    /// The metric describes the run, so it can't regress.
    Neither,
}

/// How the values of several runs combine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum AcrossSeeds {
    /// Their mean.
    Mean,
    /// Their samples are pooled, and every statistic comes from the pool. This applies to all distributions.
    Merged,
    /// Their mean, weighted by the uptime of their nodes. That divides the totals of all runs by their node-seconds.
    Weighted,
    /// Their sum, so that a single bad run can't be averaged away.
    Sum,
    /// The largest, because each is already a worst case.
    Max,
}

/// Where a metric appears by default. Each level includes the previous ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// In JSON, `metrics.prom` and `--all-metrics`.
    Detail,
    /// In CSV files, sweep charts and `diff --all-metrics`.
    Listed,
    /// In `keys metrics`.
    Main,
}

/// How `diff` decides that a metric has regressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegressionRule {
    /// The change exceeds the tolerance, and a t-test finds it significant.
    TTest,
    /// Like `TTest`, but a large change also counts if every new run is worse than every old one. This only
    /// suits metrics that vary little between seeds.
    Shift,
    /// Like `TTest`, but the metric stays zero in a healthy cluster, so a single new run with a violation counts.
    Safety,
    /// Like `TTest` with a wider tolerance, for the resources of code that has its own processes.
    Cost,
}

/// The kind of measurement behind a metric. An overloaded machine does not affect all kinds alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Basis {
    /// Counts of sent bytes and packets.
    Bytes,
    /// Latencies, and anything else that depends on timeouts.
    Times,
    /// Facts about the scenario or the machine, such as the number of writes.
    Facts,
}

/// Related metrics. `Display` gives their heading.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq)]
#[expect(missing_docs, reason = "the headings describe the groups")]
pub enum MetricGroup {
    #[display("Bandwidth, sent per node per second")]
    Bandwidth,
    #[display("Bandwidth by message type")]
    MessageTypes,
    Convergence,
    Throughput,
    #[display("Failure detection")]
    Detection,
    #[display("Catch-up")]
    CatchUp,
    Churn,
    #[display("Final consistency")]
    Consistency,
    Election,
    Consensus,
    #[display("Conflicts on shared keys")]
    Conflicts,
    Workload,
    Boot,
    #[display("Busiest nodes")]
    Utilization,
    #[display("This machine")]
    Machine,
    #[display("Load test")]
    Load,
}

choices! {
    /// A summary statistic of a distribution, named by the suffix of its metric.
    pub enum Statistic {
        /// The arithmetic mean.
        Mean = "mean",
        /// The median.
        P50 = "p50",
        /// The 90th percentile.
        P90 = "p90",
        /// The 95th percentile.
        P95 = "p95",
        /// The 99th percentile.
        P99 = "p99",
        /// The 99.9th percentile.
        P999 = "p999",
        /// The maximum.
        Max = "max",
    }
}

impl Statistic {
    /// The corresponding quantile, or `None` for the mean.
    pub const fn quantile(self) -> Option<f64> {
        match self {
            Self::Mean => None,
            Self::P50 => Some(0.5),
            Self::P90 => Some(0.9),
            Self::P95 => Some(0.95),
            Self::P99 => Some(0.99),
            Self::P999 => Some(0.999),
            Self::Max => Some(1.0),
        }
    }
}

impl Metric {
    /// Every metric in the order of the table, with each statistic and message type.
    pub fn all() -> impl Iterator<Item = Self> + Clone {
        static ALL: LazyLock<Vec<Metric>> =
            LazyLock::new(|| TABLE.iter().flat_map(|row| row.parts()).collect());
        ALL.iter().copied()
    }

    /// The statistics or message types of this row, or else just the row.
    pub fn parts(self) -> Vec<Self> {
        match self.kind {
            Kind::Scalar => vec![self],
            Kind::Distribution => Statistic::ALL.iter().map(|&statistic| self.at(statistic)).collect(),
            Kind::PerMessageType => {
                let types = MessageCategory::ALL.iter().map(|category| category.name());
                types.chain(OVERHEAD_TYPES).chain(PROGRAM_TYPES).map(|name| self.of_type(name)).collect()
            }
        }
    }

    /// Looks up a name, which may omit the default statistic, as in `convergence`.
    pub fn find(name: &str) -> Option<Self> {
        Self::all().find(|metric| match name.strip_prefix(metric.base_name) {
            Some("") => *metric == metric.base(),
            Some(rest) => rest.strip_prefix('-').is_some_and(|suffix| Some(suffix) == metric.suffix()),
            None => false,
        })
    }

    /// One statistic of this distribution.
    #[must_use]
    pub const fn at(self, statistic: Statistic) -> Self {
        Self { statistic: Some(statistic), ..self }
    }

    /// The part of this metric that belongs to one message type.
    #[must_use]
    pub const fn of_type(self, message_type: &'static str) -> Self {
        Self { message_type: Some(message_type), ..self }
    }

    /// The row that this metric belongs to.
    #[must_use]
    pub const fn base(self) -> Self {
        match (self.kind, self.unit) {
            (Kind::Distribution, Unit::Rate) => self.at(Statistic::Mean),
            (Kind::Distribution, _) => self.at(Statistic::P50),
            _ => Self { message_type: None, ..self },
        }
    }

    /// The name, which includes the statistic of a distribution, as in `convergence-p50`.
    pub fn name(self) -> String {
        match self.suffix() {
            Some(suffix) => format!("{}-{suffix}", self.base_name),
            None => self.base_name.to_owned(),
        }
    }

    /// The description with the statistic or message type, for tables and charts.
    pub fn label(self) -> String {
        match (self.statistic, self.message_type) {
            (Some(statistic), _) => format!("{}, {}", self.description, statistic.name()),
            (_, Some(message_type)) => format!("{} {message_type}", self.description),
            _ => self.description.to_owned(),
        }
    }

    /// The statistic or the message type.
    pub fn suffix(self) -> Option<&'static str> {
        self.statistic.map(Statistic::name).or(self.message_type)
    }

    /// What a histogram records for a value of 1. Its samples are integers, so times are in microseconds.
    pub fn histogram_scale(self) -> f64 {
        if self.unit == Unit::Seconds { 1e6 } else { 1.0 }
    }

    /// The quantile, if this is a percentile above the median.
    pub fn tail_quantile(self) -> Option<f64> {
        self.statistic?.quantile().filter(|quantile| *quantile > 0.5)
    }

    /// Whether it has a column in CSV files.
    pub fn is_listed(self) -> bool {
        self.level >= Level::Listed
            && !matches!(self.statistic, Some(Statistic::P90 | Statistic::P95 | Statistic::P999))
    }

    /// Whether charts and comparisons include it.
    pub fn is_compared(self) -> bool {
        let is_typical =
            self == self.base() || self.level == Level::Main && self.statistic == Some(Statistic::P99);
        self.is_listed() && is_typical && self.better != Better::Neither && self.group != MetricGroup::Machine
    }

    /// How `diff` judges it, or `None` if it isn't judged by default.
    pub fn regression_rule(self) -> Option<RegressionRule> {
        let (rule, _) = self.rules.iter().find(|(_, statistics)| match statistics {
            [] => self == self.base(),
            listed => self.statistic.is_some_and(|own| listed.contains(&own)),
        })?;
        Some(*rule)
    }

    /// The first [method version](crate::Run::method_version) in which a value of this metric means what it does now.
    pub fn defined_in(self, value: Value) -> u32 {
        // In version 1, a mean left out the events that hadn't finished.
        let is_censored_mean =
            self.statistic == Some(Statistic::Mean) && self.unit != Unit::Rate && value.is_lower_bound;
        // Before version 3, a row took the tails of these distributions from its worst run.
        let was_worst_run = self.tail_quantile().is_some_and(|quantile| quantile < 1.0)
            && matches!(
                self.group,
                MetricGroup::CatchUp | MetricGroup::Churn | MetricGroup::Election | MetricGroup::Consensus
            );

        if was_worst_run { 3 } else { self.redefined_in.max(if is_censored_mean { 2 } else { 1 }) }
    }

    /// Whether it counts something that went wrong, such as lost writes.
    pub fn is_error_count(self) -> bool {
        self.unit == Unit::Count && self.better == Better::Lower
    }

    /// Whether it is a rate at which one node sends, with all of its traffic.
    pub fn is_node_bandwidth(self) -> bool {
        matches!(self.base(), BANDWIDTH | BANDWIDTH_FAULT_FREE | BANDWIDTH_NODE_P99 | BANDWIDTH_NODE_MAX)
    }

    /// Whether it is a time that the cluster took for something after its boot.
    pub fn is_latency(self) -> bool {
        self.unit == Unit::Seconds && self.basis == Basis::Times && self.group != MetricGroup::Boot
    }
}

impl Serialize for Metric {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Metric {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        Self::find(&name).ok_or_else(|| D::Error::custom(format!("unknown metric `{name}`")))
    }
}

/// The arithmetic mean and its standard error. Without values both are 0, and a single value has the error 0.
pub fn mean(values: &[f64]) -> (f64, f64) {
    let count = values.len() as f64;
    let mean = values.iter().sum::<f64>() / count.max(1.0);
    let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
    (mean, (squares / (count - 1.0).max(1.0) / count.max(1.0)).sqrt())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `diff` may have nothing but a summary, whose runs only have the listed metrics.
    #[test]
    fn judged_metrics_are_listed() {
        assert!(Metric::all().filter(|metric| metric.regression_rule().is_some()).all(Metric::is_listed));
    }

    #[test]
    fn each_name_refers_to_one_metric() {
        for metric in Metric::all() {
            assert_eq!(Metric::find(&metric.name()), Some(metric));
            assert!(metric.name().chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '-')), "{metric}");
        }

        assert_eq!(Metric::find("convergence-p50"), Some(CONVERGENCE));
        assert_eq!(Metric::find("bandwidth"), Some(BANDWIDTH));
        for name in ["", "bandwidth-for", "bandwidth-for-nothing", "writes-p99", "writes-", "writess"] {
            assert_eq!(Metric::find(name), None, "{name}");
        }
    }

    #[test]
    fn all_distributions_are_pooled() {
        for metric in TABLE {
            assert_eq!(
                metric.kind == Kind::Distribution,
                metric.across_seeds == AcrossSeeds::Merged,
                "{metric}"
            );
        }
    }

    #[test]
    fn errors_are_never_averaged_away() {
        for metric in TABLE.iter().filter(|metric| metric.is_error_count()) {
            assert_eq!(metric.across_seeds, AcrossSeeds::Sum, "{metric}");
        }
    }
}
