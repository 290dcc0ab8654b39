//! The heartbeats that rumormill's node could send in earlier versions. Kept results list all settings, so their scenarios still have the
//! settings of this failure detector.

use toml::{Table, Value};

use crate::{Protocols, ScenarioError, protocols::PRESET};

const DETECTOR: &str = "detector";
const SETTINGS: [&str; 4] = ["phi", "phi_suspect", "phi_threshold", "fail_after"];
const PRESETS: [&str; 4] = ["heartbeat-to-1", "heartbeat-to-3", "cassandra", "chitchat"];

/// The error for a preset that chose heartbeats. `None` for all others.
pub(crate) fn refused_preset(key: &str, value: &Value) -> Option<ScenarioError> {
    let is_former =
        key == format!("node.{PRESET}") && value.as_str().is_some_and(|name| PRESETS.contains(&name));
    is_former.then(|| refusal(key, value))
}

/// Removes the settings of the detector from a layer that does not use it.
///
/// # Errors
/// If the layer chooses heartbeats.
pub(crate) fn remove(layer: &mut Table, protocols: &Protocols) -> Result<(), ScenarioError> {
    let Some(Value::Table(node)) = layer.get_mut("node") else { return Ok(()) };
    // The nodes of a library can have a setting with this name.
    if protocols.declares(DETECTOR) {
        return Ok(());
    }
    let Some(detector) = node.remove(DETECTOR) else { return Ok(()) };
    if detector.as_str() != Some("swim") {
        return Err(refusal(&format!("node.{DETECTOR}"), &detector));
    }
    for setting in SETTINGS {
        node.remove(setting);
    }
    Ok(())
}

fn refusal(key: &str, value: &Value) -> ScenarioError {
    let problem = format!("is {value}, but rumormill's node detects failures by probes");
    ScenarioError::conflict(key, problem, "use --protocol chitchat, whose nodes send heartbeats")
}
