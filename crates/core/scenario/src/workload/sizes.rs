//! The sizes of values and of the state: how their keys follow each other, and what the protocols accept.

use rumormill_protocol::{MAX_VALUE_BYTES, ProtocolTraits, Range, units};
use toml::{Table, Value};

use super::{WorkloadKey, values};
use crate::{
    Scenario, ScenarioBuilder, ScenarioError, ScenarioKey,
    builder::value_at,
    settings::KEYS_PER_NODE_MAX,
    values::{expected_text, read, to_toml_value},
};

pub(crate) const VALUE_BYTES: &str = "cluster.value_bytes";
pub(crate) const WRITE_BYTES: &str = "workload.write_bytes";
pub(crate) const KEYS_PER_NODE: &str = "cluster.keys_per_node";

const STATE_BYTES: Range = Range::integer(0, 1 << 30);

/// A state must have room for this share of one value.
const FIRST_VALUE_FRACTION: f64 = 0.75;

pub(crate) const STATE_KEY: WorkloadKey = WorkloadKey {
    path: "cluster.state_bytes",
    accept: |value| read(&STATE_BYTES, value).map(to_toml_value),
    describe: || ScenarioKey {
        description: "Size of all values that one node owns, in bytes. \
            It sets `keys_per_node` from the mean size of the values."
            .to_owned(),
        takes: expected_text(&STATE_BYTES),
        ..ScenarioKey::default()
    },
};

/// The longest value that a protocol accepts.
struct SizeLimit {
    protocol: String,
    bytes: usize,
    /// The end of the sentence about the limit.
    cause: &'static str,
}

impl ScenarioBuilder {
    /// Sets the size of all values in bytes, as a preset does: it becomes smaller if a protocol accepts only shorter ones.
    ///
    /// # Errors
    /// If no value can have this size.
    pub fn set_default_size(&mut self, bytes: usize) -> Result<(), ScenarioError> {
        self.set(&format!("{WRITE_BYTES}={bytes}"))?;
        self.has_default_size = true;
        Ok(())
    }

    /// Whether a layer sets the size of values, or takes them from a file.
    pub fn has_value_size(&self) -> bool {
        self.size(VALUE_BYTES).or(self.size(WRITE_BYTES)).is_some() || self.values().file().is_some()
    }

    /// Whether a layer sets the number of keys, or the size of the state.
    pub fn has_state_size(&self) -> bool {
        self.size(KEYS_PER_NODE).or(self.size(STATE_KEY.path)).is_some()
    }

    fn size(&self, path: &str) -> Option<usize> {
        usize::try_from(self.get(path)?.as_integer()?).ok()
    }

    /// Removes the sizes of earlier layers that a new layer replaces.
    pub(crate) fn remove_replaced_sizes(&mut self, layer: &Table) -> Result<(), ScenarioError> {
        let has = |path| value_at(layer, path).is_some();
        let has_file = value_at(layer, values::KEY.path).is_some_and(Value::is_table);
        if has_file || self.has_default_size && (has(VALUE_BYTES) || has(WRITE_BYTES)) {
            self.remove(VALUE_BYTES);
            self.remove(WRITE_BYTES);
            self.has_default_size = false;
        }
        match (has(STATE_KEY.path), has(KEYS_PER_NODE)) {
            (true, true) => {
                let problem = format!("sets {KEYS_PER_NODE}, which has a value too");
                return Err(ScenarioError::conflict(STATE_KEY.path, problem, "leave one of them out"));
            }
            (true, false) => self.remove(KEYS_PER_NODE),
            (false, true) => self.remove(STATE_KEY.path),
            (false, false) => {}
        }
        Ok(())
    }

    /// Shortens the values of a preset or a named workload, so that all protocols of the builder accept them.
    pub(crate) fn clamp_default_size(&mut self) -> Result<(), ScenarioError> {
        self.default_size_limit().map_or(Ok(()), |limit| self.set_default_size(limit.bytes))
    }

    /// The warning that [`clamp_default_size`](Self::clamp_default_size) will change the size.
    pub(crate) fn size_warning(&self) -> Option<String> {
        let SizeLimit { protocol, bytes, .. } = self.default_size_limit()?;
        let usual = self.size(WRITE_BYTES)?;
        Some(format!(
            "Values have {bytes} B instead of {usual} B, because {protocol} accepts no longer ones."
        ))
    }

    /// The limit that the size of a preset or a named workload exceeds.
    fn default_size_limit(&self) -> Option<SizeLimit> {
        if !self.has_default_size {
            return None;
        }
        let bytes = self.size(WRITE_BYTES)?;
        self.size_limit(|_| true).filter(|limit| limit.bytes < bytes)
    }

    /// Gives a scenario the sizes that follow from others, and checks them.
    pub(crate) fn complete_sizes(&self, scenario: &mut Scenario) -> Result<(), ScenarioError> {
        let value_bytes = self.size(VALUE_BYTES);
        let write_bytes = self.size(WRITE_BYTES);
        let mean_bytes = if let Some(file) = scenario.values.file() {
            self.reject_sizes_beside_file(scenario)?;
            file.mean_bytes()
        } else {
            value_bytes.or(write_bytes).unwrap_or(scenario.cluster.value_bytes) as f64
        };
        scenario.cluster.value_bytes = mean_bytes.round() as usize;
        scenario.workload.write_bytes = write_bytes.unwrap_or(scenario.cluster.value_bytes);
        if let Some(state_bytes) = self.size(STATE_KEY.path) {
            scenario.cluster.keys_per_node = keys(state_bytes, scenario.cluster.constant_bytes, mean_bytes)?;
        }
        self.reject_long_values(scenario)
    }

    fn reject_sizes_beside_file(&self, scenario: &Scenario) -> Result<(), ScenarioError> {
        let common = [WRITE_BYTES, VALUE_BYTES].into_iter().find_map(|path| Some((path, self.size(path)?)));
        let fixed = scenario.writes.iter().find_map(|write| Some(("write.bytes", write.bytes?)));
        let Some((key, bytes)) = common.or(fixed) else { return Ok(()) };
        let problem = format!("is {bytes}, but the values of a file keep their own sizes");
        Err(ScenarioError::conflict(key, problem, "leave it out, or use --values json or random"))
    }

    /// Refuses values that are too long for a protocol of the builder.
    fn reject_long_values(&self, scenario: &Scenario) -> Result<(), ScenarioError> {
        let cluster = &scenario.cluster;
        let mut sizes = Vec::new();
        sizes.extend(scenario.longest_write().zip(self.size_limit(|_| true)));
        let keeps_state = |traits: &ProtocolTraits| !traits.writes_are_events;
        if cluster.keys_per_node > 0 {
            let longest = scenario.longest_value(VALUE_BYTES, cluster.value_bytes);
            sizes.extend(self.size_limit(keeps_state).map(|limit| (longest, limit)));
        }
        let too_long = sizes.into_iter().find(|((_, bytes), limit)| *bytes > limit.bytes);
        let Some(((key, bytes), SizeLimit { protocol, bytes: most, cause })) = too_long else {
            return Ok(());
        };
        let limit = format!("{protocol} accepts at most {most}{cause}");
        Err(match scenario.values.file() {
            Some(_) => {
                let problem = format!("have up to {bytes} bytes, but {limit}");
                ScenarioError::conflict(key, problem, "remove the longer ones from the file")
            }
            None => ScenarioError::conflict(key, format!("is {bytes}, but {limit}"), "lower it"),
        })
    }

    /// The lowest limit among the protocols with these traits. Skips protocols with invalid settings, which have
    /// errors of their own.
    fn size_limit(&self, counts: fn(&ProtocolTraits) -> bool) -> Option<SizeLimit> {
        let mut names = self.protocol_names();
        if !self.explicit.contains_key("protocol") {
            names.push(crate::RUMORMILL.to_owned());
        }
        let empty = Table::new();
        let node = self.explicit.get("node").and_then(Value::as_table).unwrap_or(&empty);
        let mut limits = Vec::new();
        for protocol in names {
            let settings = self.protocols.find(&protocol).and_then(|declared| declared.settings(node));
            let Some(traits) = settings.ok().map(|settings| settings.traits).filter(counts) else { continue };
            let bytes = traits.write_bytes_max.unwrap_or(MAX_VALUE_BYTES);
            limits.push(SizeLimit { protocol, bytes, cause: traits.write_limit });
        }
        limits.into_iter().min_by_key(|limit| limit.bytes)
    }
}

/// The number of keys with which a node comes closest to a state of `state_bytes`.
fn keys(state_bytes: usize, constant_bytes: usize, mean_bytes: f64) -> Result<usize, ScenarioError> {
    let keys = (state_bytes.saturating_sub(constant_bytes) as f64 / mean_bytes).round() as usize;
    let size = units::bytes(mean_bytes);
    let (problem, fix) = if keys > KEYS_PER_NODE_MAX {
        (
            format!("which needs {keys} values of {size}, over the limit of {KEYS_PER_NODE_MAX} keys"),
            "lower it, or use larger values",
        )
    } else if state_bytes < constant_bytes {
        (format!("but cluster.constant_bytes is {constant_bytes}"), "raise it")
    } else if state_bytes > constant_bytes
        && ((state_bytes - constant_bytes) as f64) < FIRST_VALUE_FRACTION * mean_bytes
    {
        (format!("which has no room for a value of {size}"), "raise it, or use smaller values")
    } else {
        return Ok(keys);
    };
    Err(ScenarioError::conflict(STATE_KEY.path, format!("is {state_bytes}, {problem}"), fix))
}

/// The keys and values with which all nodes start together, including those that join later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InitialData {
    /// The number of keys.
    pub keys: usize,
    /// The size of all values. With a file, this assumes values of the mean size.
    pub bytes: usize,
}

impl Scenario {
    /// The data with which the nodes start. It is empty if writes are events.
    pub fn initial_data(&self) -> InitialData {
        let cluster = &self.cluster;
        let keys = cluster.keys_per_node + usize::from(cluster.constant_bytes > 0);
        let bytes = cluster.keys_per_node * cluster.value_bytes + cluster.constant_bytes;
        InitialData { keys: self.owners() * keys, bytes: self.owners() * bytes }
    }

    /// The key and the size of the longest value, among those whose size `key` sets to `bytes`.
    pub(crate) fn longest_value(&self, key: &'static str, bytes: usize) -> (&'static str, usize) {
        self.values.file().map_or((key, bytes), |file| (values::KEY.path, file.longest_bytes()))
    }
}
