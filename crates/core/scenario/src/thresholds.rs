//! The `thresholds` key. Thresholds are stored as strings, because parsing them requires the metric catalog.

use toml::{Table, Value};

use crate::{ScenarioBuilder, ScenarioError};

pub(crate) const KEY: &str = "thresholds";
pub(crate) const DESCRIPTION: &str = "Pass/fail criteria. Each one applies to every row of the summary, \
    unless it selects rows as in `bandwidth{variant=delta} < 2kB/s`. `--threshold` adds to this list.";
pub(crate) const EXPECTED: &str = "a list of up to 100 strings, such as [\"convergence-p99 < 2s\"]";

const COUNT_MAX: usize = 100;

pub(crate) fn validate(value: &Value) -> Option<Value> {
    let list = value.as_array()?;
    (list.len() <= COUNT_MAX && list.iter().all(Value::is_str)).then(|| value.clone())
}

pub(crate) fn read(scenario: &Table) -> Vec<String> {
    let list = scenario.get(KEY).and_then(Value::as_array).into_iter().flatten();
    list.filter_map(Value::as_str).map(str::to_owned).collect()
}

impl ScenarioBuilder {
    /// The thresholds that the configuration layers have set so far.
    pub fn thresholds(&self) -> Vec<String> {
        read(&self.explicit)
    }

    /// Appends a threshold, unless the scenario already has it.
    ///
    /// # Errors
    /// If the list becomes too long.
    pub fn add_threshold(&mut self, text: &str) -> Result<(), ScenarioError> {
        let mut all = self.thresholds();
        if !all.iter().any(|known| known == text) {
            all.push(text.to_owned());
        }
        self.set_value(KEY, all.into())
    }
}
