//! The keys that commands set themselves, with their types. Only users set keys as text.
#![expect(missing_docs, reason = "the fields of `Scenario` document the keys")]

use std::time::Duration;

use rumormill_protocol::{Error, settings::Syntax};
use serde::Serialize;
use toml::Value;

use crate::{
    BackendKind, Boot, Clock, Fidelity, MeasuredNodes, Owners, Rate, ScenarioBuilder, Values,
    settings::syntax::paths,
};

/// A scenario key whose value is a `T`.
pub struct Key<T> {
    pub path: &'static str,
    write: fn(T) -> Value,
}

pub const NAME: &Key<String> = &Key { path: "name", write: plain };

pub const PROTOCOL: &Key<String> = &Key { path: "protocol", write: plain };

pub const SEED: &Key<u64> = &Key { path: "seed", write: plain };

pub const ON: &Key<BackendKind> = &Key { path: "on", write: plain };

pub const CLOCK: &Key<Clock> = &Key { path: "clock", write: plain };

pub const FIDELITY: &Key<Fidelity> = &Key { path: "fidelity", write: plain };

pub const NODES: &Key<usize> = &Key { path: "cluster.nodes", write: plain };

pub const BOOT: &Key<Boot> = &Key { path: "cluster.boot", write: plain };

pub const SEEDS: &Key<usize> = &Key { path: "cluster.seeds", write: plain };

pub const OWNERS: &Key<Owners> = &Key { path: "cluster.owners", write: plain };

pub const KEYS_PER_NODE: &Key<usize> = &Key { path: "cluster.keys_per_node", write: plain };

pub const AGE: &Key<Duration> = &Key { path: "cluster.age", write: duration };

pub const CPU_PER_PACKET: &Key<Duration> = &Key { path: "cluster.cpu_per_packet", write: duration };

pub const SYNC: &Key<&str> = &Key { path: "node.sync", write: plain };

pub const UPLINK_RATE: &Key<Rate> = &Key { path: "network.rate", write: Rate::write };

pub const VALUES: &Key<Values> = &Key { path: "workload.values", write: Values::write };

pub const WRITES_PER_SECOND: &Key<f64> = &Key { path: "workload.writes_per_second", write: plain };

pub const MEASURED_NODES: &Key<MeasuredNodes> = &Key { path: "workload.measured_nodes", write: plain };

pub const WARM_UP: &Key<Duration> = &Key { path: "phases.warm_up", write: duration };

pub const MEASURE: &Key<Duration> = &Key { path: "phases.measure", write: duration };

pub const COOL_DOWN: &Key<Duration> = &Key { path: "phases.cool_down", write: duration };

pub const CRASH_ROUND: &Key<bool> = &Key { path: "phases.crash_round", write: plain };

fn plain(value: impl Serialize) -> Value {
    Value::try_from(value).expect("the value fits in TOML")
}

fn duration(value: Duration) -> Value {
    humantime::format_duration(value).to_string().into()
}

impl ScenarioBuilder {
    /// Sets a key.
    ///
    /// # Errors
    /// If the value is out of range.
    pub fn assign<T>(&mut self, key: &Key<T>, value: T) -> Result<(), Error> {
        self.set_value(key.path, (key.write)(value))
    }

    /// Sets a key that is neither set nor swept, so that a command can have its own defaults.
    ///
    /// # Errors
    /// If the value is out of range.
    pub fn default_to<T>(&mut self, key: &Key<T>, value: T) -> Result<(), Error> {
        if self.values_of(key.path).is_empty() { self.assign(key, value) } else { Ok(()) }
    }

    /// Whether a layer gives the key this value, in any case of the matrix.
    pub fn includes<T>(&self, key: &Key<T>, value: T) -> bool {
        self.values_of(key.path).contains(&paths::unquoted(&(key.write)(value)))
    }
}
