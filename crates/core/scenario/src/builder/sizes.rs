//! Derives value and state sizes from each other, and checks them against protocol limits.

use rumormill_protocol::{Error, MAX_VALUE_BYTES, Subject, format_count};
use toml::{Table, Value};

use crate::{
    Scenario, ScenarioBuilder,
    settings::{
        limits::MAX_KEYS_PER_NODE,
        sizes::{KEYS_PER_NODE, STATE_BYTES, VALUE_BYTES, WRITE_BYTES},
        syntax::{paths, values},
        trace,
    },
};

/// The requested state size must cover at least this fraction of one value.
const FIRST_VALUE_FRACTION: f64 = 0.75;

/// The largest value that a protocol accepts.
struct SizeLimit {
    protocol: String,
    bytes: usize,
    /// A message suffix that explains the limit.
    cause: &'static str,
}

impl ScenarioBuilder {
    /// Sets a default value size in bytes. Unlike an explicit size, it is clamped to what the protocols
    /// accept.
    ///
    /// # Errors
    /// If `bytes` is out of range.
    pub fn set_default_size(&mut self, bytes: usize) -> Result<(), Error> {
        self.set_value(WRITE_BYTES, (bytes as i64).into())?;
        self.has_default_size = true;
        Ok(())
    }

    /// Whether the value size is set, either directly or by a values file.
    pub fn has_value_size(&self) -> bool {
        self.size(VALUE_BYTES).or(self.size(WRITE_BYTES)).is_some() || self.values().file().is_some()
    }

    /// Whether the key count or state size is set.
    pub fn has_state_size(&self) -> bool {
        self.size(KEYS_PER_NODE).or(self.size(STATE_BYTES)).is_some()
    }

    fn size(&self, path: &str) -> Option<usize> {
        usize::try_from(self.get(path)?.as_integer()?).ok()
    }

    /// Removes earlier size settings that `layer` supersedes.
    pub(crate) fn remove_replaced_sizes(&mut self, layer: &Table) -> Result<(), Error> {
        let has = |path| paths::get(layer, path).is_some();
        let has_file = paths::get(layer, values::KEY).is_some_and(Value::is_table);
        if has_file || self.has_default_size && (has(VALUE_BYTES) || has(WRITE_BYTES)) {
            self.remove(VALUE_BYTES);
            self.remove(WRITE_BYTES);
            self.has_default_size = false;
        }

        let replaced = match (has(STATE_BYTES), has(KEYS_PER_NODE)) {
            (true, true) => return Err(two_state_sizes_error()),
            (true, false) => KEYS_PER_NODE,
            (false, true) => STATE_BYTES,
            (false, false) => return Ok(()),
        };
        self.remove(replaced);
        self.axes.retain(|axis| !axis.has_key(replaced));
        Ok(())
    }

    /// Clamps a preset's or built-in workload's value size to what all selected protocols accept.
    pub(crate) fn clamp_default_size(&mut self) -> Result<(), Error> {
        self.default_size_limit().map_or(Ok(()), |limit| self.set_default_size(limit.bytes))
    }

    /// The warning that [`clamp_default_size`](Self::clamp_default_size) will change the size.
    pub(crate) fn size_warning(&self) -> Option<String> {
        let SizeLimit { protocol, bytes, .. } = self.default_size_limit()?;
        let default = self.size(WRITE_BYTES)?;
        Some(format!(
            "The value size was reduced from {default} B to {bytes} B, the largest that {protocol} accepts."
        ))
    }

    /// The protocol limit that the default size exceeds, if any.
    fn default_size_limit(&self) -> Option<SizeLimit> {
        if !self.has_default_size {
            return None;
        }
        let bytes = self.size(WRITE_BYTES)?;
        self.size_limit(|_| true).filter(|limit| limit.bytes < bytes)
    }

    /// Fills in the derived sizes and validates them.
    pub(crate) fn complete_sizes(&self, scenario: &mut Scenario) -> Result<(), Error> {
        if scenario.traced_workload().is_some() {
            return self.reject_long_values(scenario);
        }

        let value_bytes = self.size(VALUE_BYTES);
        let write_bytes = self.size(WRITE_BYTES);
        let mean_bytes = if let Some(file) = scenario.workload.values.file() {
            self.reject_sizes_with_file(scenario)?;
            file.mean_bytes()
        } else {
            value_bytes.or(write_bytes).unwrap_or(scenario.cluster.value_bytes) as f64
        };

        scenario.cluster.value_bytes = mean_bytes.round() as usize;
        scenario.workload.write_bytes = write_bytes.unwrap_or(scenario.cluster.value_bytes);
        if let Some(state_bytes) = scenario.cluster.state_bytes.take() {
            scenario.cluster.keys_per_node = keys(state_bytes, scenario.cluster.constant_bytes, mean_bytes)?;
        }

        self.reject_long_values(scenario)
    }

    fn reject_sizes_with_file(&self, scenario: &Scenario) -> Result<(), Error> {
        let common = [WRITE_BYTES, VALUE_BYTES].into_iter().find_map(|path| Some((path, self.size(path)?)));
        let fixed = scenario.writes.iter().find_map(|write| Some(("write.bytes", write.bytes?)));
        let Some((key, bytes)) = common.or(fixed) else { return Ok(()) };
        let problem = format!("is {bytes}, but value sizes come from the `--values` file");
        Err(Error::conflict(key, problem, "remove it, or use `--values json` or `--values random`"))
    }

    /// Rejects values that are too large for any selected protocol.
    fn reject_long_values(&self, scenario: &Scenario) -> Result<(), Error> {
        let cluster = &scenario.cluster;
        let mut sizes = Vec::new();
        sizes.extend(scenario.longest_write().zip(self.size_limit(|_| true)));
        let keeps_state = |subject: &Subject| !subject.state.writes_are_events;
        if cluster.keys_per_node > 0 {
            let longest = scenario.longest_value(VALUE_BYTES, cluster.value_bytes);
            sizes.extend(self.size_limit(keeps_state).map(|limit| (longest, limit)));
        }

        let too_long = sizes.into_iter().find(|((_, bytes), limit)| *bytes > limit.bytes);
        let Some(((key, bytes), SizeLimit { protocol, bytes: most, cause })) = too_long else {
            return Ok(());
        };

        let limit = format!("{protocol} accepts at most {most} bytes{cause}");
        let contains = format!("contains values of up to {bytes} bytes, but {limit}");
        Err(match key {
            trace::KEY => Error::conflict(key, contains, "remove the oversized values"),
            values::KEY => {
                let hint =
                    "remove the oversized values, or split them into records with `jq -c '.NAME[]' FILE`";
                Error::conflict(key, contains, hint)
            }
            _ => {
                Error::conflict(key, format!("is {bytes}, but {limit}"), format!("set it to {most} or less"))
            }
        })
    }

    /// The lowest limit among the protocols that match `counts`.
    fn size_limit(&self, counts: fn(&Subject) -> bool) -> Option<SizeLimit> {
        let mut limits = Vec::new();
        for subject in self.subjects().into_iter().filter(counts) {
            let bytes = subject.state.write_bytes_max.unwrap_or(MAX_VALUE_BYTES);
            limits.push(SizeLimit { protocol: subject.name, bytes, cause: subject.state.write_limit_reason });
        }

        limits.into_iter().min_by_key(|limit| limit.bytes)
    }
}

pub(crate) fn two_state_sizes_error() -> Error {
    Error::conflict(STATE_BYTES, format!("cannot be used with `{KEYS_PER_NODE}`"), "remove one of them")
}

/// The key count that best approximates `state_bytes` per node.
fn keys(state_bytes: usize, constant_bytes: usize, mean_bytes: f64) -> Result<usize, Error> {
    let keys = (state_bytes.saturating_sub(constant_bytes) as f64 / mean_bytes).round() as usize;
    let size = format!("{} B", format_count(mean_bytes.round() as u64));

    let (problem, hint) = if keys > MAX_KEYS_PER_NODE {
        (
            format!("which requires {keys} values of {size} per node (the maximum is {MAX_KEYS_PER_NODE})"),
            "lower it, or use larger values",
        )
    } else if state_bytes < constant_bytes {
        (
            format!("which is less than `cluster.constant_bytes` ({constant_bytes})"),
            "raise it, or lower `cluster.constant_bytes`",
        )
    } else if state_bytes > constant_bytes
        && ((state_bytes - constant_bytes) as f64) < FIRST_VALUE_FRACTION * mean_bytes
    {
        (format!("which is too small for one value of {size}"), "raise it, or use smaller values")
    } else {
        return Ok(keys);
    };

    Err(Error::conflict(STATE_BYTES, format!("is {state_bytes}, {problem}"), hint))
}

#[cfg(test)]
mod tests;
