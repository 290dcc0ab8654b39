//! Simulates a kept result again.

use std::path::Path;

use rumormill_harness::{Error, Registry};
use rumormill_metrics::{RunResult, VariantResult};
use rumormill_scenario::Scenario;
use rumormill_sweep::files::{read_text, result::SCENARIO};

/// The ways to share state. A comparison of them names its variants so.
const STATES: [&str; 3] = ["full", "delta", "digest"];

/// The settings, apart from the common scenario, with which a variant was measured.
pub(crate) fn own_setting(result: &RunResult, variant: &VariantResult) -> Option<String> {
    let others = || result.variants.iter().filter(|other| other.name != variant.name);
    if others().any(|other| other.protocol != variant.protocol) {
        Some(format!("protocol={}", variant.protocol))
    } else if others().count() > 0 && STATES.contains(&&*variant.name) {
        Some(format!("node.state={}", variant.name))
    } else {
        None
    }
}

/// The scenario of a variant, in virtual time.
///
/// # Errors
/// If the directory has no valid scenario.
pub(crate) fn scenario(
    directory: &Path,
    result: &RunResult,
    variant: &VariantResult,
    registry: &Registry,
) -> Result<Scenario, Error> {
    if variant.is_library() && registry.protocols().find(&variant.protocol).is_err() {
        // Never run a command from a result file, because the file may come from somebody else.
        let command = variant.follows.as_deref().unwrap_or("COMMAND");
        let problem = format!(
            "this command started the nodes of this run: add --library {command:?} to start it again"
        );
        return Err(Error::BadInput(problem));
    }
    let mut builder = registry.builder();
    builder.overlay(
        &read_text(&directory.join(SCENARIO)).map_err(|error| Error::BadInput(error.to_string()))?,
    )?;
    if let Some(own) = own_setting(result, variant) {
        builder.set(&own)?;
    }
    builder.set("on=sim")?;
    Ok(builder.finish()?)
}
