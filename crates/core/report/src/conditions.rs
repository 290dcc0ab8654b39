//! The conditions under which an answer holds.

use std::fmt;

use rumormill_metrics::{Environment, RunResult, VariantResult};
use rumormill_protocol::units;
use rumormill_scenario::{BackendKind, Clock};
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use crate::{chart::frame::bytes, clock, parameter::short_number};

/// The keys that have their own words, or that do not change an answer.
const UNLISTED: [&str; 7] = [
    "phases.",
    "cluster.age=",
    "cluster.keys_per_node=",
    "cluster.value_bytes=",
    "workload.values",
    "workload.write_bytes=",
    "workload.writes_per_second=",
];

/// The maximum number of further settings in the line.
const SETTINGS_SHOWN: usize = 4;

/// The facts that all runs of a study have in common, each in a few words. A fact that differs between runs is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Conditions {
    /// Backend, clock, nodes, values and state, and the machine if the nodes ran in real time.
    facts: Vec<String>,
    /// The rate of writes in the cluster, and the rate per node. Only the first rate that all runs share is shown.
    rates: Vec<String>,
    /// Further settings that differ from the defaults.
    settings: Vec<String>,
}

impl Conditions {
    /// The conditions of a scenario file, without its rate of writes. `backends` has the backend and the clock of each variant.
    pub fn new(
        scenario_toml: &str,
        changed_settings: &[String],
        backends: &[(BackendKind, Option<Clock>)],
        environment: &Environment,
    ) -> Self {
        let scenario = SavedScenario::read(scenario_toml);
        let mut backend_texts: Vec<_> =
            backends.iter().map(|&(backend, clock)| describe_backend(backend, clock, environment)).collect();
        backend_texts.sort_by(|left, right| right.cmp(left));
        backend_texts.dedup();
        let mut facts = Vec::new();
        if !backend_texts.is_empty() {
            facts.push(backend_texts.join(" and "));
        }
        facts.extend(
            scenario.number("cluster", "nodes").map(|nodes| format!("{} nodes", short_number(nodes))),
        );
        facts.extend(scenario.data());
        let mut settings = changed_settings.to_vec();
        settings.retain(|setting| !UNLISTED.iter().any(|key| setting.starts_with(key)));
        Self { facts, rates: Vec::new(), settings }
    }

    /// The conditions of one run.
    pub(crate) fn of_result(result: &RunResult) -> Self {
        let text = result.scenario_toml.as_deref().unwrap_or_default();
        let variants = &result.variants;
        let backends: Vec<_> = variants
            .iter()
            .map(|variant| (variant.backend.unwrap_or(result.backend), variant.clock))
            .collect();
        let changed = result.changed_settings.as_deref().unwrap_or_default();
        let mut conditions = Self::new(text, changed, &backends, &result.environment);
        let has_state = |variant: &VariantResult| {
            variant.workload.as_ref().is_some_and(|workload| workload.state_bytes_per_node.is_some())
        };
        if !variants.iter().any(has_state) {
            conditions.facts.retain(|fact| !fact.ends_with(STATE));
        }
        if !variants.is_empty() && variants.iter().all(|variant| variant.fidelity.as_deref() == Some("quic"))
        {
            conditions.facts.push("fidelity quic".to_owned());
        }
        if let Some(program) = VariantResult::only(variants).and_then(|only| only.follows.clone()) {
            conditions.facts.push(program);
        }
        if !result.environment.optimised && backends.iter().any(|(_, clock)| *clock == Some(Clock::Real)) {
            conditions.facts.push("built without optimisations".to_owned());
        }
        conditions.rates = SavedScenario::read(text).rates().unwrap_or_default();
        conditions
    }

    /// Puts these lines before the other settings.
    pub fn add_settings(&mut self, lines: impl IntoIterator<Item = String>) {
        self.settings.splice(0..0, lines);
    }

    /// Keeps only the facts that another run has too.
    pub fn narrow(&mut self, other: &Self) {
        self.facts.retain(|fact| other.facts.contains(fact));
        self.rates.retain(|rate| other.rates.contains(rate));
        self.settings.retain(|setting| other.settings.contains(setting));
    }
}

/// All facts, separated by commas.
impl fmt::Display for Conditions {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown =
            self.facts.iter().chain(self.rates.first()).chain(self.settings.iter().take(SETTINGS_SHOWN));
        out.write_str(&shown.map(String::as_str).collect::<Vec<_>>().join(", "))?;
        match self.settings.len().saturating_sub(SETTINGS_SHOWN) {
            0 => Ok(()),
            more => write!(out, " and {more} more"),
        }
    }
}

/// The words for a backend with its clock. Only times of real time depend on the machine.
fn describe_backend(backend: BackendKind, clock: Option<Clock>, environment: &Environment) -> String {
    if backend.has_virtual_time() {
        return "simulated".to_owned();
    }
    let clock = clock.unwrap_or(Clock::Real);
    let machine = if backend.has_hosts() {
        " on a fleet of hosts".to_owned()
    } else if clock == Clock::Real {
        format!(" on {} cores of {}", environment.usable_cores(), environment.cpu_model)
    } else {
        String::new()
    };
    format!("real nodes, {}{machine}", clock::name(clock))
}

const STATE: &str = "state per node";

/// The scenario file in a result. It has all keys.
struct SavedScenario(Table);

impl SavedScenario {
    fn read(text: &str) -> Self {
        Self(text.parse().unwrap_or_default())
    }

    fn value(&self, table: &str, key: &str) -> Option<&Value> {
        self.0.get(table)?.get(key)
    }

    fn number(&self, table: &str, key: &str) -> Option<f64> {
        let value = self.value(table, key)?;
        value.as_float().or_else(|| Some(value.as_integer()? as f64))
    }

    /// The words for the values and the state. Empty for an epidemic.
    fn data(&self) -> Vec<String> {
        let Some(values) = self.value("workload", "values") else { return Vec::new() };
        let kind = match values.as_str() {
            Some("json") => "JSON values",
            Some(_) => "random values",
            None => "values from a file",
        };
        let mut facts = vec![kind.to_owned()];
        facts.extend(self.number("workload", "write_bytes").map(|size| format!("{} each", bytes(size))));
        let constant_bytes = self.number("cluster", "constant_bytes").unwrap_or(0.0);
        facts.extend(self.number("cluster", "keys_per_node").map(|keys| {
            match self.number("cluster", "value_bytes") {
                Some(size) => format!("{} {STATE}", units::bytes(keys * size + constant_bytes)),
                None => format!("{keys} values of {STATE}"),
            }
        }));
        facts
    }

    /// The rate of writes in the cluster and per node, as text.
    /// `None` with stages or with only fixed writes, because the list of settings shows those.
    fn rates(&self) -> Option<Vec<String>> {
        if self.0.contains_key("stage") {
            return None;
        }
        let rate = self.number("workload", "writes_per_second")?;
        if rate == 0.0 {
            return (!self.0.contains_key("write")).then(|| vec!["no writes".to_owned()]);
        }
        let per_node = rate / self.number("cluster", "nodes")?;
        Some(vec![
            format!("{} writes/s", short_number(rate)),
            format!("{} writes/s per node", short_number(per_node)),
        ])
    }
}
