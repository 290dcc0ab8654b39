//! The clock of real nodes.

use rumormill_protocol::choices;
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use crate::{Scenario, ScenarioError};

/// Kept scenarios of earlier versions have this key. It chose real TLS in a simulation, and changed no result.
pub(crate) const REMOVED_KEY: &str = "crypto";

choices! {
    /// The clock of real nodes.
    #[derive(Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    #[serde(rename_all = "lowercase")]
    pub enum Clock {
        /// The clock of the machine. All times include its delays.
        Real = "real",
        /// Time moves only when all nodes have finished their work. The times come from the network model.
        Stepped = "stepped",
    }
}

impl Scenario {
    /// The clock of the nodes. `None` in a simulation.
    pub fn clock(&self) -> Option<Clock> {
        (self.epidemic.is_none() && !self.run.on.has_virtual_time()).then_some(self.run.clock)
    }

    /// Checks that the nodes can have the clock of the scenario.
    ///
    /// # Errors
    /// If the clock is stepped, and the nodes run in other processes or a path has no latency.
    pub fn check_clock(&self) -> Result<(), ScenarioError> {
        if self.clock() != Some(Clock::Stepped) {
            return Ok(());
        }
        if self.run.on.needs_real_time() {
            let problem = "is \"stepped\", but programs and hosts always use real time".to_owned();
            return Err(ScenarioError::conflict("clock", problem, "use --clock real"));
        }
        if self.latency_min().is_zero() {
            let key =
                if self.network.latency.is_zero() { "network.latency" } else { "network.between.latency" };
            let problem = "is 0, but a step of the stepped clock lasts one latency".to_owned();
            return Err(ScenarioError::conflict(key, problem, "raise it, or use --clock real"));
        }
        Ok(())
    }
}

/// Returns an error if `clock` has a value of the key `calls` of epidemics.
pub(crate) fn reject_calls(layer: &Table) -> Result<(), ScenarioError> {
    match layer.get("clock").and_then(Value::as_str) {
        Some(calls @ ("rounds" | "poisson" | "periodic")) => {
            let problem = format!("is \"{calls}\", which tells when the nodes of an epidemic call");
            Err(ScenarioError::conflict("clock", problem, "use the key calls"))
        }
        _ => Ok(()),
    }
}
