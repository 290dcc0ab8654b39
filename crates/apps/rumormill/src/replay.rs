//! Loads a saved run's scenario for replay in the simulator.

use std::path::Path;

use rumormill_harness::{Error, Registry};
use rumormill_metrics::VariantResult;
use rumormill_scenario::Scenario;
use rumormill_sweep::files::{read_text_inside, result::SCENARIO};

/// Reads the scenario in `directory` and switches it to the `sim` backend.
///
/// # Errors
/// If the directory has no valid scenario.
pub(crate) fn scenario(
    directory: &Path,
    variant: &VariantResult,
    registry: &Registry,
) -> Result<Scenario, Error> {
    if variant.is_library() && registry.protocols().find(&variant.protocol).is_err() {
        // Result files are untrusted, so never run a command that comes from one.
        let command = variant.model_of.as_deref().unwrap_or("COMMAND");
        let problem = format!(
            "replaying this result requires its library\n\
             hint: if you trust the recorded command, add `--library {command:?}`"
        );
        return Err(Error::BadInput(problem));
    }

    let mut builder = registry.builder();
    builder
        .overlay(&read_text_inside(directory, SCENARIO).map_err(|error| {
            Error::BadInput(format!("{}: {error}", directory.join(SCENARIO).display()))
        })?)?;
    builder.set("on=sim")?;
    Ok(builder.finish()?)
}
