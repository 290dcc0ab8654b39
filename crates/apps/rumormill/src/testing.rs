//! Help for unit tests.

use rumormill_scenario::Draft;

/// A draft with the keys of a preset.
pub(crate) fn draft(preset: &str) -> Draft {
    let mut draft = crate::standard_registry().draft();
    draft.lay_preset(preset).expect("a preset");
    draft
}
