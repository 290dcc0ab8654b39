//! Simulates a saved run again.

use std::path::Path;

use rumormill_harness::{Error, Registry};
use rumormill_metrics::VariantResult;
use rumormill_scenario::Scenario;
use rumormill_sweep::files::{read_text_inside, result::SCENARIO};

/// The scenario of a variant, in virtual time.
///
/// # Errors
/// If the directory has no valid scenario.
pub(crate) fn scenario(
    directory: &Path,
    variant: &VariantResult,
    registry: &Registry,
) -> Result<Scenario, Error> {
    if variant.is_library() && registry.protocols().find(&variant.protocol).is_err() {
        // Never run a command from a result file, because the file may come from somebody else.
        let command = variant.model_of.as_deref().unwrap_or("COMMAND");
        let problem = format!(
            "the result names the command that started its nodes. If you trust it, add --library {command:?} to start it again"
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
