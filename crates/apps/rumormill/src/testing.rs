//! Help for unit tests.

use rumormill_scenario::ScenarioBuilder;

/// A builder with the keys of a preset.
pub(crate) fn builder(preset: &str) -> ScenarioBuilder {
    let mut builder = crate::standard_registry().builder();
    builder.lay_preset(preset).expect("a preset");
    builder
}
