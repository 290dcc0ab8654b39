//! One run of a cluster, which is the content of `result.json`.

mod anomaly;
mod conditions;
mod details;
mod evidence;
mod fleet;
mod outcomes;
mod recording;
mod series;
mod transport;
mod trend;

use std::collections::BTreeMap;

use rumormill_protocol::choices;
use rumormill_scenario::Setting;
use serde::{Deserialize, Serialize};

use crate::{CensoredHistogram, Metric, MetricGroup, Metrics, Point, Value, Verdict, metric};

pub use self::{
    anomaly::*, conditions::*, details::*, evidence::*, fleet::*, outcomes::*, recording::*, series::*,
    transport::*, trend::*,
};

/// A latency is invalid if the machine accounts for more than this fraction of it, and for more than
/// [`EXPLAINED_US`].
const EXPLAINED_FRACTION: f64 = 0.25;
const EXPLAINED_US: f64 = 20_000.0;

/// Comparisons omit a message type that is below this fraction of the bandwidth in every run.
const SMALL_TYPE_FRACTION: f64 = 0.005;

/// The JSON Schema (draft 2020-12) of `result.json`. It allows additional keys because later versions may add
/// some.
pub const RESULT_SCHEMA: &str = include_str!("../result.schema.json");

/// One variant at one sweep point with one seed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Run {
    /// The version of this format.
    pub schema_version: u32,
    /// The version of the measurement method. Metrics that it redefined are not comparable with older results.
    pub method_version: u32,
    /// The seed.
    pub seed: u64,
    /// What ran.
    pub labels: Labels,
    /// The measurements.
    #[serde(flatten)]
    pub metrics: Metrics,
    /// The sample counts of the distributions, by name.
    pub samples: BTreeMap<String, SampleCount>,
    /// Whether the metrics can be trusted.
    #[serde(flatten)]
    pub verdict: Verdict,
    /// The hash of all events, if the run was simulated.
    pub event_hash: Option<String>,
    /// The nodes, the network and the workload.
    pub conditions: Conditions,
    /// The breakdowns and counters that explain the metrics.
    pub details: Details,
    /// What it takes to repeat the run.
    pub origin: Origin,
    /// The bulk data, which is saved in other files.
    #[serde(skip)]
    pub recording: Recording,
}

/// The names that identify a run, together with its seed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Labels {
    /// The name of the scenario.
    pub scenario: String,
    /// The name of the strategy, protocol, program or backend.
    pub variant: String,
    /// The name of the protocol.
    pub protocol: String,
    /// The values of the swept parameters.
    pub point: Point,
}

/// The inputs of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Origin {
    /// The complete scenario file.
    pub scenario_toml: String,
    /// The settings that differ from the defaults of the build, as `key=value`.
    pub changed_settings: Vec<Setting>,
    /// The machine and the build.
    pub machine: Environment,
    /// The hash of all inputs, by which `--resume` recognizes a finished run.
    pub fingerprint: Option<String>,
    /// The same for all runs that came from one version of a library, as far as `--resume` can tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub library_version: Option<String>,
}

/// The samples of a distribution.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SampleCount {
    /// Events that happened.
    pub observed: u64,
    /// Events that had not happened when the run ended.
    pub missing: u64,
}

impl SampleCount {
    /// All samples, including those that only have a lower bound.
    pub const fn total(self) -> u64 {
        self.observed.saturating_add(self.missing)
    }
}

impl Run {
    /// Incremented whenever a field is renamed, removed or changes its unit.
    pub const SCHEMA_VERSION: u32 = 7;

    /// Incremented whenever a metric changes its meaning, or a model its results.
    pub const METHOD_VERSION: u32 = 3;

    /// The first method whose histogram logs have all samples. Earlier ones lack the censored samples, and some
    /// distributions.
    pub const FIRST_METHOD_WITH_ALL_SAMPLES: u32 = 3;

    /// Sets a distribution's statistics, sample count and histogram, unless it has no samples.
    pub fn set_distribution(&mut self, metric: Metric, samples: impl Into<CensoredHistogram>) {
        let samples = samples.into();
        let count = samples.counts();
        if count.total() > 0 {
            self.metrics.set_distribution(metric, &samples);
            self.samples.insert(metric.base_name.to_owned(), count);
            self.recording.histograms.set(metric, samples);
        }
    }

    /// The sample count of a distribution.
    pub fn samples(&self, metric: Metric) -> SampleCount {
        self.samples.get(metric.base_name).copied().unwrap_or_default()
    }

    /// Replaces the selected rows of the metric table with those of another run.
    pub fn copy_from(&mut self, other: &Self, is_selected: impl Fn(Metric) -> bool) {
        for row in metric::TABLE.iter().copied().filter(|row| is_selected(*row)) {
            for metric in row.parts() {
                self.metrics.replace(metric, other.metrics.get(metric));
            }
            self.samples.remove(row.base_name);
            self.samples
                .extend(other.samples.get(row.base_name).map(|count| (row.base_name.to_owned(), *count)));
            let samples = other.recording.histograms.samples(row).cloned();
            self.recording.histograms.set(row, samples.unwrap_or_default());
        }

        if is_selected(metric::WRITES) {
            self.recording.writes.clone_from(&other.recording.writes);
        }
        if is_selected(metric::FAILURES) {
            self.recording.crashes.clone_from(&other.recording.crashes);
        }
    }

    /// Removes the selected rows, which the nodes can't report.
    pub fn discard(&mut self, is_selected: impl Fn(Metric) -> bool) {
        self.copy_from(&Self::default(), is_selected);
    }

    /// Marks the metrics that overload, missing data or clock error affects. Call this once the verdict is final.
    pub fn mark_invalid_metrics(&mut self) {
        let marked = self.metrics.iter().map(|(metric, value)| {
            let is_distorted = match self.verdict.machine_delay_us {
                Some(delay_us) => self.is_delayed(metric, delay_us),
                None => !self.verdict.trusts(metric.basis),
            };
            (metric, Value { is_invalid: is_distorted || self.is_within_clock_error(metric), ..value })
        });
        self.metrics = marked.collect();
    }

    /// Whether a metric is a latency, and this delay of the machine accounts for too much of it.
    pub fn is_delayed(&self, metric: Metric, delay_us: u64) -> bool {
        let latency_us = self.metrics.micros(metric);
        let tolerated_us = EXPLAINED_US.max(latency_us as f64 * EXPLAINED_FRACTION);
        metric.is_latency() && latency_us.min(delay_us) as f64 > tolerated_us
    }

    /// Whether a metric is a cross-host latency smaller than the clock uncertainty.
    pub fn is_within_clock_error(&self, metric: Metric) -> bool {
        let Some(fleet) = &self.details.fleet else { return false };
        metric.is_latency()
            && matches!(metric.group, MetricGroup::Convergence | MetricGroup::Detection)
            && self.metrics.has(metric)
            && self.metrics.micros(metric) < fleet.time_uncertainty_us
    }

    /// Whether the nodes report writes and their deliveries.
    pub fn reports_writes(&self) -> bool {
        self.metrics.has(metric::WRITES)
    }

    /// Whether the nodes know all members, and report which of them are dead.
    pub fn reports_failures(&self) -> bool {
        self.metrics.has(metric::FAILURES)
    }

    /// Whether the run ended early because the coordinator lost an agent.
    pub fn has_lost_host(&self) -> bool {
        self.details.fleet.iter().flat_map(|fleet| &fleet.agents).any(|agent| agent.lost)
    }

    /// Whether the run ended early because this process or an agent was about to run out of memory.
    pub fn is_out_of_memory(&self) -> bool {
        let mut agents = self.details.fleet.iter().flat_map(|fleet| &fleet.agents);
        self.verdict.has(crate::code::OUT_OF_MEMORY) || agents.any(AgentResult::is_out_of_memory)
    }
}

/// The bandwidth metrics of the message types that matter in some of these runs or rows, largest first.
pub fn main_message_types(all: &[&Metrics]) -> Vec<Metric> {
    let largest_fraction = |part: Metric| {
        let fractions = all.iter().map(|own| own.or_zero(part).abs() / own.or_zero(metric::BANDWIDTH));
        fractions.fold(0.0, f64::max)
    };

    let mut types = metric::BANDWIDTH_FOR.parts();
    types.retain(|part| largest_fraction(*part) >= SMALL_TYPE_FRACTION);
    types.sort_by(|left, right| largest_fraction(*right).total_cmp(&largest_fraction(*left)));
    types
}

/// The machine and build that produced a result. Unknown values are "unknown", 0 or absent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Environment {
    /// Version of rumormill.
    pub version: String,
    /// Git commit of the build.
    pub commit: String,
    /// Version of the compiler.
    pub rustc: String,
    /// Whether the program was built with optimizations. Without them, CPU times are not representative.
    pub optimized: bool,
    /// Operating system and architecture.
    pub os: String,
    /// Kernel release.
    pub kernel: String,
    /// CPU model.
    pub cpu_model: String,
    /// Cores that this process may use.
    pub cores: u32,
    /// The container's CPU limit in cores, such as 1.9. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_cores: Option<f64>,
    /// Memory of the machine.
    pub memory_bytes: Option<u64>,
    /// Limit of open files for this process. `u64::MAX` means that there is no limit.
    pub open_files_limit: Option<u64>,
    /// Receive buffer that the system granted each socket.
    pub socket_receive_buffer_bytes: Option<u64>,
    /// Send buffer that the system granted each socket.
    pub socket_send_buffer_bytes: Option<u64>,
    /// Cryptography provider of QUIC.
    pub crypto_provider: Option<String>,
}

impl Environment {
    /// The cores available to the process, which can be fractional under a container limit.
    pub fn usable_cores(&self) -> f64 {
        let whole = f64::from(self.cores);
        // `cores` is the rounded limit, unless the machine has fewer.
        self.quota_cores.filter(|&quota| quota < whole + 1.0).unwrap_or(whole)
    }
}

choices! {
    /// The phases of a run, in order.
    #[derive(PartialOrd, Ord)]
    pub enum Phase {
        /// Nodes form a cluster.
        Boot = "boot",
        /// Traffic becomes steady.
        Settle = "settle",
        /// The workload starts.
        WarmUp = "warm-up",
        /// The measured phase.
        Measure = "measure",
        /// The run waits for writes, failures and faults that are still in progress.
        CoolDown = "cool-down",
        /// The optional crash round, which crashes nodes while no writes are issued.
        Crashes = "crashes",
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use schemars::generate::SchemaSettings;

    use crate::Run;

    #[test]
    fn checked_in_schema_is_up_to_date() {
        let schema = SchemaSettings::draft2020_12().into_generator().into_root_schema_for::<Run>();
        let text = serde_json::to_string_pretty(&schema).expect("serialization cannot fail");
        expect_file!["../../../../docs/reference/result.schema.json"].assert_eq(&(text + "\n"));
    }
}
